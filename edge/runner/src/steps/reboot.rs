//! The step `reboot`: asks the node for it, and waits until the node is back.

use std::time::{Duration, Instant};

use belay_engine::{Event, Fault, FaultKind, NEEDLESS};
use belay_facts::Span;
use belay_plan::{Step, StepKind};
use belay_steps::{Op, Reboot, RebootProof};
use belay_wire::{Reply, StepProbe, Way};
use serde_json::{Value, json};

use crate::records::book::Book;
use crate::records::error::RunError;
use crate::session::short_deadlines::shortened_in_tests;
use crate::session::since_start::SinceStart;
use crate::session::{Session, link_fault};
use crate::steps::absence::wait_until_node_can_go;
use crate::steps::drain::ensure_still_drained;
use crate::steps::gate::first_intent;
use crate::steps::quorum::ensure_fresh_quorum;

const POLL: Duration = Duration::from_secs(2);
/// For one answer. A machine that goes down may leave its connection open.
const ANSWER_TIME: Span = Span::seconds(30);

/// How far the reboot of a node is.
enum Stand {
    NotAsked,
    GoesDown,
    StartsK3s,
    Back,
}

/// Only a fault of the kind `Refused` says that the node was left alone. On its own machine, the shutdown ends this wait.
pub async fn take_reboot(
    session: &mut Session,
    step: &Step,
    book: &mut Book,
) -> Result<Result<Value, Fault>, RunError> {
    let (mut begun, deadline) = (Instant::now(), shortened_in_tests(step.deadline));
    let (short, node) = (Step { deadline: ANSWER_TIME, ..step.clone() }, session.node().to_owned());
    let mut refusal: Option<Fault> = None;
    loop {
        let is_late = begun.elapsed() >= deadline.duration();
        let waits = match (find_stand(session, &short).await, refusal.take()) {
            (Err(fault), _) if fault.kind == FaultKind::Fenced => return Ok(Err(fault)),
            (Err(fault), _) => format!("{node} does not answer: {}", fault.message),
            (Ok(Stand::NotAsked), Some(fault)) if is_late || !fault.kind.leaves_outcome_unknown() => {
                return Ok(Err(Fault { kind: FaultKind::Refused, ..fault }));
            }
            (Ok(Stand::NotAsked), _) => {
                refusal = match skip_if_needless(session, book).await {
                    Ok(Some(proof)) => return Ok(Ok(proof)),
                    Ok(None) => {
                        let waits_since = Instant::now();
                        if let Err(fault) = Box::pin(ensure_prepared(session, step, book)).await {
                            return Ok(Err(fault));
                        }
                        // The deadline is for the boot.
                        begun += waits_since.elapsed();
                        ask_for_reboot(session, &short, book).await?.err()
                    }
                    Err(fault) => Some(fault),
                };
                continue;
            }
            (Ok(Stand::GoesDown), _) => format!("{node} has not gone down yet"),
            // The gates tell best why K3s does not start.
            (Ok(Stand::StartsK3s), _) if !is_late => format!("{node} has booted, and K3s starts"),
            (Ok(Stand::StartsK3s | Stand::Back), _) => return Ok(Ok(prove(session, step, book).await)),
        };
        if is_late {
            return Ok(Err(Fault {
                kind: FaultKind::Human,
                message: format!("{node} is not back after {deadline} ({waits})"),
                hint: Some(format!(
                    "look at the screen or the console of {node}; its boot menu may offer the earlier kernel"
                )),
            }));
        }
        book.set_activity(&waits);
        tokio::time::sleep(POLL).await;
    }
}

/// The proof for `drain` or `reboot` if the node needs no reboot. It is asked at its turn, because the update decides that, and
/// somebody else may have rebooted it meanwhile.
pub async fn skip_if_needless(session: &mut Session, book: &Book) -> Result<Option<Value>, Fault> {
    if book.plan().host.reboot.as_ref().is_none_or(|reboot| reboot.always) {
        return Ok(None);
    }
    // A node that was not drained must not reboot because it has begun to ask since.
    let earlier =
        [StepKind::Drain, StepKind::SparePods].map(|kind| book.state().proof(&format!("{}.{kind}", session.node())));
    let is_needless = earlier.iter().flatten().any(|proof| proof.get(NEEDLESS).is_some())
        || !session.asks_for_reboot().await.map_err(|error| link_fault(&error))?;
    Ok(is_needless.then(|| json!({ NEEDLESS: true, "says": "left out, because the node asks for no reboot" })))
}

async fn ensure_prepared(session: &mut Session, step: &Step, book: &Book) -> Result<(), Fault> {
    if let Some(why) = book.state().reason_against_reboot() {
        return Err(Fault {
            kind: FaultKind::Refused,
            message: format!("{} was not rebooted: {why}", session.node()),
            hint: None,
        });
    }
    ensure_still_drained(session, step, book).await?;
    wait_until_node_can_go(session, book).await
}

async fn find_stand(session: &mut Session, step: &Step) -> Result<Stand, Fault> {
    let reply = session.request_step(step, Way::Probe, Op::Reboot(Reboot), |_| {}).await;
    let Reply::Probe(StepProbe::Done { proof }) = reply.map_err(|error| link_fault(&error))? else {
        return Ok(Stand::NotAsked);
    };
    let seen = session.observe().await.map_err(|error| link_fault(&error))?;
    Ok(match serde_json::from_value::<RebootProof>(proof) {
        Ok(proof) if proof.ending_boot == seen.boot_id => Stand::GoesDown,
        _ if seen.queued || seen.active_state == "activating" => Stand::StartsK3s,
        _ => Stand::Back,
    })
}

async fn ask_for_reboot(session: &mut Session, step: &Step, book: &mut Book) -> Result<Result<(), Fault>, RunError> {
    if let Some(why) = book.halt_reason().or_else(|| book.closed_window()) {
        return Ok(Err(Fault {
            kind: FaultKind::Refused,
            message: format!("{} was not rebooted: {why}", session.node()),
            hint: None,
        }));
    }
    if session.is_member()
        && let Err(fault) = ensure_fresh_quorum(session, step, book).await?
    {
        return Ok(Err(fault));
    }
    if !session.is_remote() {
        // The shutdown may end this process before it can say another word.
        let run = &book.plan().id;
        let says = format!(
            "this machine reboots now. After the boot, the run goes on by itself; to follow it: belay watch {run}"
        );
        book.record(Event::Note { says })?;
    }
    let reply = session.request_step(step, Way::Do, Op::Reboot(Reboot), |_| {}).await;
    Ok(reply.map(drop).map_err(|error| link_fault(&error)))
}

async fn prove(session: &mut Session, step: &Step, book: &Book) -> Value {
    session.cluster.since_start = SinceStart::default();
    // K3s may have renewed its certificates. If they cannot be read now, the gates meet that error.
    let _ = session.renew_credentials().await;
    if session.is_member() {
        session.note_leases().await;
    }
    let since = first_intent(book.records(), &step.id).map(|intent| session.clock.wall().duration_since(intent.at));
    let away = Span::seconds(since.and_then(|since| since.as_secs().try_into().ok()).unwrap_or(0));
    json!({ "boot-id": session.helper.link.identity().boot_id, "says": format!("back {away} after this step began") })
}
