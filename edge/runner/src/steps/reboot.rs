//! The step `reboot`: asks the node for it, and waits until the node is back.

use std::time::Duration;

use belay_engine::{Fault, FaultKind, first_intent};
use belay_facts::Span;
use belay_plan::Step;
use belay_steps::{Drain, Op, Reboot, RebootProof, Rebooted, SparePods};
use belay_wire::{Reply, StepMode, StepProbe};
use tokio::time::Instant;

use crate::gates::{GateStates, SinceStart};
use crate::records::recorder::Recorder;
use crate::records::step_error::{StepError, StepResult};
use crate::session::short_deadlines::shortened_in_tests;
use crate::session::{Session, link_fault};
use crate::steps::Take;
use crate::steps::absence::wait_until_node_can_go;
use crate::steps::drain::ensure_still_drained;
use crate::steps::on_node::read_answer;
use crate::steps::quorum::ensure_fresh_quorum;

const POLL: Duration = Duration::from_secs(2);
pub const NEEDLESS: &str = "skipped, because the node requires no reboot";
/// The timeout for one response. A machine that is shutting down may leave its connection open.
const ANSWER_TIME: Span = Span::seconds(30);

/// How far the reboot of a node is.
enum RebootPhase {
    NotRequested,
    ShuttingDown,
    StartingK3s,
    Finished,
}

/// Only a `Refused` fault means that the node was not touched. If Belay runs on the node itself, the shutdown ends this wait.
impl Take for Reboot {
    async fn take(
        session: &mut Session,
        gate_states: &mut GateStates,
        step: &Step,
        recorder: &mut Recorder,
    ) -> StepResult<Rebooted> {
        let mut begun = Instant::now();
        let deadline = shortened_in_tests(step.deadline);
        let step_with_short_deadline = Step { deadline: ANSWER_TIME, ..step.clone() };
        let node = session.node().to_owned();
        // Why the last reboot request failed. It counts only if the next poll shows that the node has not received it.
        let mut refusal: Option<Fault> = None;
        loop {
            let is_late = begun.elapsed() >= deadline.duration();
            let status = match (read_phase(session, &step_with_short_deadline).await, refusal.take()) {
                (Err(fault), _) if fault.kind == FaultKind::Fenced => return Err(fault.into()),
                (Err(fault), _) => format!("{node} is not responding: {}", fault.message),
                (Ok(RebootPhase::NotRequested), Some(fault)) if is_late || !fault.kind.leaves_outcome_unknown() => {
                    return Err(Fault { kind: FaultKind::Refused, ..fault }.into());
                }
                (Ok(RebootPhase::NotRequested), _) => {
                    refusal = match is_reboot_needless(session, recorder).await {
                        Ok(true) => return Ok(Rebooted { says: NEEDLESS.to_owned(), needless: true, boot_id: None }),
                        Ok(false) => {
                            let waits_since = Instant::now();
                            Box::pin(ensure_prepared(session, step, recorder)).await?;
                            // The deadline applies only to the boot, so the time spent waiting is excluded.
                            begun += waits_since.elapsed();
                            match ask_for_reboot(session, &step_with_short_deadline, recorder).await {
                                Err(StepError::Failed(fault)) => Some(fault),
                                Err(error) => return Err(error),
                                Ok(()) => None,
                            }
                        }
                        Err(fault) => Some(fault),
                    };
                    continue;
                }
                (Ok(RebootPhase::ShuttingDown), _) => format!("{node} has not shut down yet"),
                // The health checks give the best explanation of why K3s does not start.
                (Ok(RebootPhase::StartingK3s), _) if !is_late => format!("{node} has booted, and K3s is starting"),
                (Ok(RebootPhase::StartingK3s | RebootPhase::Finished), _) => {
                    return Ok(finish_reboot(session, gate_states, step, recorder).await);
                }
            };
            if is_late {
                let hint = format!("check the console of {node}; its boot menu may offer the previous kernel");
                let message = format!("{node} did not finish rebooting within {deadline} ({status})");
                return Err(Fault::new(FaultKind::Human, message).with_hint(hint).into());
            }
            recorder.set_activity(&status);
            tokio::time::sleep(POLL).await;
        }
    }
}

/// Whether the reboot can be skipped.
///
/// The node is queried just before its reboot, because the system update determines whether it needs a reboot, and
/// someone else may have rebooted it in the meantime.
pub async fn is_reboot_needless(session: &mut Session, recorder: &Recorder) -> Result<bool, Fault> {
    if recorder.plan().host.reboot.as_ref().is_none_or(|reboot| reboot.always) {
        return Ok(false);
    }
    // A node whose drain was skipped must not reboot, even if it has requested a reboot since.
    let was_needless =
        [recorder.proof::<Drain>()?, recorder.proof::<SparePods>()?].iter().flatten().any(|it| it.needless);
    Ok(was_needless || !session.asks_for_reboot().await.map_err(|error| link_fault(&error))?)
}

async fn ensure_prepared(session: &mut Session, step: &Step, recorder: &Recorder) -> Result<(), Fault> {
    let unreadable = recorder.proofs_for_gates().err().map(|it| it.to_string());
    if let Some(why) = recorder.state().reason_against_reboot().or(unreadable.as_deref()) {
        return Err(Fault::refused(format!("{} was not rebooted: {why}", session.node())));
    }
    ensure_still_drained(session, step, recorder).await?;
    wait_until_node_can_go(session, recorder).await
}

async fn read_phase(session: &mut Session, step: &Step) -> Result<RebootPhase, Fault> {
    let reply = session.request_step(step, StepMode::Probe, Op::Reboot(Reboot), |_| {}).await;
    let Reply::Probe(StepProbe::Done { proof }) = reply.map_err(|error| link_fault(&error))? else {
        return Ok(RebootPhase::NotRequested);
    };
    let unit = session.observe().await.map_err(|error| link_fault(&error))?;
    Ok(match read_answer::<RebootProof>(step, proof)? {
        proof if proof.ending_boot == unit.boot_id => RebootPhase::ShuttingDown,
        _ if unit.queued || unit.active_state == "activating" => RebootPhase::StartingK3s,
        _ => RebootPhase::Finished,
    })
}

async fn ask_for_reboot(session: &mut Session, step: &Step, recorder: &mut Recorder) -> StepResult<()> {
    if let Some(halt) = recorder.halt_reason().or_else(|| recorder.closed_window()) {
        return Err(halt.fault(&format!("{} was not rebooted", session.node())).into());
    }
    if session.is_member() {
        ensure_fresh_quorum(session, step, recorder).await?;
    }
    if !session.is_remote() {
        // The shutdown may terminate this process before it can print anything else.
        let run = &recorder.plan().id;
        let says = format!(
            "this machine is rebooting now. The run continues automatically after the boot; to follow it: belay \
             watch {run}"
        );
        recorder.note(says)?;
    }
    let reply = session.request_step(step, StepMode::Do, Op::Reboot(Reboot), |_| {}).await;
    reply.map(drop).map_err(|error| link_fault(&error).into())
}

async fn finish_reboot(
    session: &mut Session,
    gate_states: &mut GateStates,
    step: &Step,
    recorder: &Recorder,
) -> Rebooted {
    gate_states.since_start = SinceStart::default();
    // K3s may have renewed its certificates. If they cannot be read now, the health checks report that error.
    let _ = session.renew_credentials().await;
    if session.is_member() {
        gate_states.peers.note_leases(&mut session.cluster).await;
    }
    let since = first_intent(recorder.records(), &step.id).map(|intent| session.clock.wall().duration_since(intent.at));
    let downtime = Span::seconds(since.and_then(|since| since.as_secs().try_into().ok()).unwrap_or(0));
    let boot_id = Some(session.helper.link.identity().boot_id.clone());
    Rebooted { says: format!("up again {downtime} after this step started"), needless: false, boot_id }
}
