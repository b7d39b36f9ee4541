//! Runs the steps of a rehearsal or a drill. The helper's steps and the health checks are the same as in an upgrade.
//! This file also records how each version behaves, and adds that to the steps' results.

use std::time::Duration;

use belay_engine::{Fault, FaultKind, first_intent};
use belay_facts::Span;
use belay_plan::{CLONE, GateName, Step, StepKind};
use belay_rehearsal::{explain_lateness, new_warnings, refusals};
use belay_steps::{CloneProof, GateProof, PutBackProof, RollbackCopyProof, StartProof, Stay};
use belay_wire::{CLONE_UNIT, Reply, Request};
use serde_json::{Value, json};

use crate::application_checks::ask_each_until_yes;
use crate::gates::{self, GateStates};
use crate::records::recorder::Recorder;
use crate::records::step_error::{StepError, StepResult};
use crate::session::clone::Phase;
use crate::session::{Session, link_fault};
use crate::steps::Take;
use crate::steps::gate::expectation;
use crate::steps::on_node::{read_answer, take_on_node};
use crate::steps::wait::Wait;

/// How long the helper may take to add up the files of the clone.
const USAGE_TIME: Span = Span::seconds(60);
/// How often `stay` checks for Ctrl-C, and whether the clone still exists.
const STAY_INTERVAL: Duration = Duration::from_millis(500);

pub async fn take_on_clone(
    session: &mut Session,
    gate_states: &mut GateStates,
    step: &Step,
    recorder: &mut Recorder,
) -> StepResult<Value> {
    if step.kind == StepKind::Stop && session.rehearsing.phase == Phase::New {
        compare_logs(session, recorder).await;
    }
    let proof = match step.kind {
        StepKind::MakeClone => json!(make_clone(session, step, recorder).await?),
        StepKind::Baseline | StepKind::Gate | StepKind::Soak => {
            let taken = ask_gates(session, gate_states, step, recorder).await;
            gate_states.checks.stop();
            note_usage(session).await;
            taken?
        }
        StepKind::Start => json!(start(session, step, recorder).await?),
        _ => super::take(session, gate_states, step, recorder).await?,
    };
    let clone = &mut session.rehearsing;
    match step.kind {
        StepKind::SaveRollbackCopy => {
            clone.revisions.kept = read_answer::<RollbackCopyProof>(step, proof.clone())?.revision
        }
        StepKind::PutBack => clone.revisions.put_back = read_answer::<PutBackProof>(step, proof.clone())?.revision,
        _ => {}
    }
    if proof.is_null() || clone.seen == clone.journalled {
        return Ok(proof);
    }
    clone.journalled = clone.seen.clone();
    Ok(clone.seen.added_to(proof))
}

async fn make_clone(session: &mut Session, step: &Step, recorder: &Recorder) -> StepResult<CloneProof> {
    if let Some(copy) = session.rehearsing.copy.clone() {
        let progress = |done, total| recorder.set_progress("reading the copy of the backup", done, total);
        copy.send(&mut session.helper.link, progress).await.map_err(|error| link_fault(&error))?;
    }
    let proof: CloneProof = take_on_node(session, step, recorder).await?;
    session.rehearsing.revisions.backup = proof.revision;
    note_usage(session).await;
    reach_api(session, proof.took).await.map(|()| proof)
}

async fn start(session: &mut Session, step: &Step, recorder: &Recorder) -> StepResult<StartProof> {
    // A clone runs at a low priority, so its own first start predicts its speed better than the live K3s does.
    let first_start_millis = session.rehearsing.seen.old.as_ref().map_or(0, |old| old.ready_ms);
    let step = Step { deadline: step.deadline.max(Span::millis(first_start_millis.saturating_mul(4))), ..step.clone() };
    if recorder.is_rolling_back() {
        session.rehearsing.phase = Phase::Back;
    } else {
        session.rehearsing.old_log = log_since(session, recorder, StepKind::MakeClone).await;
        session.rehearsing.phase = Phase::New;
    }
    match take_on_node::<StartProof>(session, &step, recorder).await {
        Ok(proof) => reach_api(session, proof.took).await.map(|()| proof),
        Err(StepError::Failed(mut fault)) => {
            let readiness = async { session.cluster.api().await?.readyz().await }.await;
            if let Some(readiness) = readiness.ok().filter(|readiness| !readiness.failing.is_empty()) {
                fault.message = format!("failing /readyz checks: {}. {}", readiness.failing.join(", "), fault.message);
            }
            if fault.kind == FaultKind::Deadline
                && let Ok(Reply::Usage { ran, waited, .. }) =
                    session.ask_helper(&Request::Usage, "report its load", USAGE_TIME).await
            {
                fault = explain_lateness(fault, step.deadline, ran, waited);
            }
            Err(fault.into())
        }
        other_error => other_error,
    }
}

/// Notes how long K3s took to get ready, and connects to it.
async fn reach_api(session: &mut Session, took: Span) -> StepResult<()> {
    session.rehearsing.start().ready_ms = took.as_millis();
    session.renew_credentials().await.map_err(|error| Fault::refused(error.to_string()))?;
    // Without this file, a command of the user would talk to the live cluster.
    session
        .write_kubeconfig_of_clone()
        .map_err(|error| Fault::refused(format!("the clone's kubeconfig could not be written: {error}")))?;
    Ok(())
}

async fn ask_gates(
    session: &mut Session,
    gate_states: &mut GateStates,
    step: &Step,
    recorder: &mut Recorder,
) -> StepResult<Value> {
    let mut expected = expectation(session, step, recorder, recorder.proofs_for_gates()?);
    expected.own_checks.retain(|check| !session.rehearsing.failing_checks.contains(&check.name));
    if step.kind == StepKind::Soak {
        let proof = gates::soak(session, gate_states, step, &expected, recorder).await?;
        gate_states.checks.stop();
        // K3s applies its add-ons after it has reported READY, so the objects are compared once more.
        let again = Step { gates: vec![GateName::Objects, GateName::Invocation], ..step.clone() };
        return gates::ask_all(session, gate_states, &again, &expected, recorder).await.map(|_| json!(proof));
    }
    let answers = gates::ask_all(session, gate_states, step, &expected, recorder).await?;
    if step.kind == StepKind::Baseline {
        leave_out_failing_checks(session, recorder).await;
    }
    Ok(json!(GateProof { answers, ..GateProof::default() }))
}

/// Notes how much memory and disk the clone uses now.
async fn note_usage(session: &mut Session) {
    let usage = session.ask_helper(&Request::Usage, "report its memory and disk usage", USAGE_TIME).await;
    let Ok(Reply::Usage { memory, datastore, disk, .. }) = usage else { return };
    let is_old = session.rehearsing.phase == Phase::Old;
    let start = session.rehearsing.start();
    start.memory = memory;
    start.datastore = datastore;
    // What `stage` adds while the old version runs belongs to the new one.
    if !is_old || start.disk == 0 {
        start.disk = disk;
    }
}

/// A check that fails under the old version may need what a clone lacks. It says nothing about the new version.
async fn leave_out_failing_checks(session: &mut Session, recorder: &Recorder) {
    let (checks, old) = (&recorder.plan().checks, &recorder.plan().from);
    recorder.set_activity("running the application checks");
    let answers = ask_each_until_yes(checks, session.cluster.api().await.ok(), session.rehearsing.kubeconfig()).await;
    for (check, why) in checks.iter().zip(answers).filter_map(|(check, answer)| Some((check, answer.err()?))) {
        session.rehearsing.failing_checks.push(check.name.clone());
        session.rehearsing.seen.notes.push(format!("application check {} also fails on {old}: {why}", check.name));
    }
}

impl Take for Stay {
    async fn take(session: &mut Session, _: &mut GateStates, step: &Step, recorder: &mut Recorder) -> StepResult<()> {
        let kubeconfig = session.rehearsing.kubeconfig().unwrap_or_default();
        // sudo drops an exported variable, and the kubectl of K3s then talks to the live cluster.
        let sudo = if std::env::var_os("SUDO_USER").is_some() { "sudo " } else { "" };
        let says = format!(
            "{} stays up until Ctrl-C. In another terminal: `{sudo}KUBECONFIG={} kubectl get nodes`",
            recorder.plan().to,
            kubeconfig.display()
        );
        recorder.note(says)?;
        let wait = Wait::begin(step.deadline, STAY_INTERVAL).until_any_halt();
        while wait.pause(recorder, "waiting for Ctrl-C").await.is_ok() {
            session.claim_node().await?;
        }
        Ok(())
    }
}

async fn compare_logs(session: &mut Session, recorder: &Recorder) {
    let log = log_since(session, recorder, StepKind::Start).await;
    recorder.keep_log(&log);
    let clone = &mut session.rehearsing;
    clone.seen.refused = refusals(&clone.old_log, &log);
    clone.seen.warnings = new_warnings(&clone.old_log, &log);
}

/// What the clone has logged since a step began; empty if that cannot be read.
async fn log_since(session: &mut Session, recorder: &Recorder, kind: StepKind) -> String {
    let begun = first_intent(recorder.records(), &format!("{CLONE}.{kind}")).map_or(u64::MAX, |intent| intent.up);
    let since = Span::millis(session.clock.since_boot().as_millis().saturating_sub(begun));
    session.helper.link.recent_log(CLONE_UNIT, &session.helper.target.data_dir, since).await.unwrap_or_default()
}
