//! Takes the steps of a rehearsal or a drill. The helper's steps and the gates are those of an upgrade. This file notes what
//! each version does meanwhile, and adds that to the proofs.

use std::path::Path;
use std::time::{Duration, Instant};

use belay_engine::{Event, Fault, FaultKind};
use belay_facts::Span;
use belay_plan::{CLONE, GateName, Step, StepKind};
use belay_rehearsal::{Seen, explain_lateness, new_warnings, refusals};
use belay_wire::{CLONE_UNIT, Reply, Request};
use serde::Deserialize as _;
use serde_json::{Value, json};

use crate::gates;
use crate::own_checks::ask_each_until_yes;
use crate::records::book::Book;
use crate::records::error::RunError;
use crate::session::clone::Phase;
use crate::session::{Session, link_fault};
use crate::steps::gate::{expectation, first_intent};
use crate::steps::take::{take_on_node, take_step};

/// How long the helper may take to add up the files of the clone.
const USAGE_TIME: Span = Span::seconds(60);
/// How often `stay` looks for Ctrl-C, and whether the clone is still there.
const STAY_INTERVAL: Duration = Duration::from_millis(500);

type Taken = Result<Value, Fault>;

pub async fn take_on_clone(
    session: &mut Session,
    step: &Step,
    book: &mut Book,
    artifact: &Path,
) -> Result<Taken, RunError> {
    let mut taken = match step.kind {
        StepKind::MakeClone => make_clone(session, step, book, artifact).await,
        StepKind::Baseline | StepKind::Gate | StepKind::Soak => ask_gates(session, step, book).await?,
        StepKind::Start => start(session, step, book, artifact).await,
        StepKind::Stay => stay(session, step, book).await?,
        StepKind::Stop if session.rehearsing.phase == Phase::New => {
            compare_logs(session, book).await;
            take_step(session, step, book, artifact).await?
        }
        _ => take_step(session, step, book, artifact).await?,
    };
    if let Ok(Value::Object(proof)) = &mut taken {
        let clone = &mut session.rehearsing;
        let revision = proof.get("revision").and_then(Value::as_u64).unwrap_or(0);
        match step.kind {
            StepKind::MakeClone => clone.revisions.backup = revision,
            StepKind::Keep => clone.revisions.kept = revision,
            StepKind::PutBack => clone.revisions.put_back = revision,
            _ => {}
        }
        if clone.seen != clone.journalled {
            clone.journalled = clone.seen.clone();
            proof.insert(Seen::FIELD.to_owned(), json!(clone.seen));
        }
    }
    Ok(taken)
}

async fn make_clone(session: &mut Session, step: &Step, book: &Book, artifact: &Path) -> Taken {
    if let Some(copy) = session.rehearsing.copy.clone() {
        let progress = |done, total| book.set_progress("reading the copy of the backup", done, total);
        copy.send(&mut session.helper.link, progress).await.map_err(|error| link_fault(&error))?;
    }
    let proof = take_on_node(session, step, book, artifact).await?;
    note_usage(session).await;
    reach_api(session, proof).await
}

async fn start(session: &mut Session, step: &Step, book: &Book, artifact: &Path) -> Taken {
    // A clone gives way to everything else, so its first start says more about its speed than that of the live K3s.
    let first = session.rehearsing.seen.old.as_ref().map_or(0, |old| old.ready_ms);
    let step = Step { deadline: step.deadline.max(Span::millis(first.saturating_mul(4))), ..step.clone() };
    if book.state().turn().is_some() {
        session.rehearsing.phase = Phase::Back;
    } else {
        session.rehearsing.old_log = log_since(session, book, StepKind::MakeClone).await;
        session.rehearsing.phase = Phase::New;
    }
    match take_on_node(session, &step, book, artifact).await {
        Ok(proof) => reach_api(session, proof).await,
        Err(mut fault) => {
            let readiness = async { session.cluster.api().await?.readyz().await }.await;
            if let Some(readiness) = readiness.ok().filter(|readiness| !readiness.failing.is_empty()) {
                fault.message = format!("/readyz fails: {}. {}", readiness.failing.join(", "), fault.message);
            }
            if fault.kind == FaultKind::Deadline
                && let Ok(Reply::Usage { ran, waited, .. }) =
                    session.ask_helper(&Request::Usage, "tell its load", USAGE_TIME).await
            {
                fault = explain_lateness(fault, step.deadline, ran, waited);
            }
            Err(fault)
        }
    }
}

/// Notes how long K3s took to get ready, and connects to it.
async fn reach_api(session: &mut Session, proof: Value) -> Taken {
    let took = proof.get("took").and_then(|took| Span::deserialize(took).ok());
    session.rehearsing.start().ready_ms = took.unwrap_or_default().as_millis();
    session.renew_credentials().await.map_err(|error| refused(error.to_string()))?;
    // Without this file, a command of the user would talk to the live cluster.
    session.write_kubeconfig_of_clone().map_err(|error| refused(format!("the clone got no kubeconfig: {error}")))?;
    Ok(proof)
}

async fn ask_gates(session: &mut Session, step: &Step, book: &mut Book) -> Result<Taken, RunError> {
    let expected = expectation(session, step, book);
    let mut taken = match step.kind {
        StepKind::Soak => gates::soak(session, step, &expected, book).await?,
        _ => gates::ask_all(session, step, &expected, book).await?,
    };
    session.own_checks = None;
    if taken.is_ok() && step.kind == StepKind::Soak {
        // K3s applies its add-ons after it has reported READY, so the objects are compared once more.
        let again = Step { gates: vec![GateName::Objects, GateName::Invocation], ..step.clone() };
        taken = gates::ask_all(session, &again, &expected, book).await?.and(taken);
    }
    if taken.is_ok() && step.kind == StepKind::Baseline {
        leave_out_failing_checks(session, book).await;
    }
    note_usage(session).await;
    Ok(taken)
}

/// Notes how much memory and disk the clone uses now.
async fn note_usage(session: &mut Session) {
    let usage = session.ask_helper(&Request::Usage, "tell its size", USAGE_TIME).await;
    let Ok(Reply::Usage { memory, datastore, disk, .. }) = usage else { return };
    let is_old = session.rehearsing.phase == Phase::Old;
    let start = session.rehearsing.start();
    (start.memory, start.datastore) = (memory, datastore);
    // What `stage` adds while the old version runs belongs to the new one.
    if !is_old || start.disk == 0 {
        start.disk = disk;
    }
}

/// A check that fails under the old version may need what a clone lacks. It says nothing about the new version.
async fn leave_out_failing_checks(session: &mut Session, book: &Book) {
    let (checks, old) = (&book.plan().checks, &book.plan().from);
    book.set_activity("asking your own checks");
    let answers = ask_each_until_yes(checks, session.cluster.api().await.ok(), session.rehearsing.kubeconfig()).await;
    for (check, why) in checks.iter().zip(answers).filter_map(|(check, answer)| Some((check, answer.err()?))) {
        session.rehearsing.failing_checks.push(check.name.clone());
        session.rehearsing.seen.notes.push(format!("your check {} fails under {old} too: {why}", check.name));
    }
}

async fn stay(session: &mut Session, step: &Step, book: &mut Book) -> Result<Taken, RunError> {
    let kubeconfig = session.rehearsing.kubeconfig().unwrap_or_default();
    // sudo drops an exported variable, and the kubectl of K3s then talks to the live cluster.
    let sudo = if std::env::var_os("SUDO_USER").is_some() { "sudo " } else { "" };
    let says = format!(
        "{} stays up until Ctrl-C. In another terminal: `{sudo}KUBECONFIG={} kubectl get nodes`",
        book.plan().to,
        kubeconfig.display()
    );
    book.record(Event::Note { says })?;
    book.set_activity("waiting for Ctrl-C");
    let begun = Instant::now();
    while book.halt_reason().is_none() && begun.elapsed() < step.deadline.duration() {
        if let Err(fault) = session.claim_node().await {
            return Ok(Err(fault));
        }
        tokio::time::sleep(STAY_INTERVAL).await;
    }
    Ok(Ok(Value::Null))
}

async fn compare_logs(session: &mut Session, book: &Book) {
    let log = log_since(session, book, StepKind::Start).await;
    book.keep_log(&log);
    let clone = &mut session.rehearsing;
    clone.seen.refused = refusals(&clone.old_log, &log);
    clone.seen.warnings = new_warnings(&clone.old_log, &log);
}

/// What the clone has logged since a step began; empty if that cannot be read.
async fn log_since(session: &mut Session, book: &Book, kind: StepKind) -> String {
    let begun = first_intent(book.records(), &format!("{CLONE}.{kind}")).map_or(u64::MAX, |intent| intent.up);
    let since = Span::millis(session.clock.since_boot().as_millis().saturating_sub(begun));
    session.helper.link.recent_log(CLONE_UNIT, &session.helper.target.data_dir, since).await.unwrap_or_default()
}

const fn refused(message: String) -> Fault {
    Fault { kind: FaultKind::Refused, message, hint: None }
}
