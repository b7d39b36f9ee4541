//! The soak: repeats the health checks for the planned duration, to verify that the new version stays healthy.
//!
//! It also waits for work that the new version has started, such as the installation of its charts. `gates.rs` defines
//! how a single health check runs and what its verdict means.

use std::collections::BTreeSet;
use std::time::Duration;

use belay_engine::{Fault, FaultKind, GateAnswer, LeftOpen, Verdict};
use belay_facts::Span;
use belay_plan::{GateName, Step};
use belay_posture::Comparison;
use belay_steps::{Evidence, Impact, SoakProof};
use tokio::time::Instant;

use super::waiting::Waiting;
use super::{
    Expectation, GateResult, GateStates, SinceStart, ask_once, ask_until_yes, connection_lost, ensure_node_stays_up,
    record_failed_gate, verdict_if_stalled,
};
use crate::records::recorder::Recorder;
use crate::records::step_error::StepResult;
use crate::session::Session;

/// How long a health check that has not passed may wait without progress. The step `gate` uses the same limit.
pub(super) const PROGRESS_LIMIT: Span = Span::seconds(180);
/// How many attempts to remove the spare DNS pod from its Service may fail.
const MAX_FAILED_REMOVALS: u32 = 30;

/// Repeats the health checks for the duration of the soak, and until the work that the new version started has
/// finished. A single failure ends the soak; a single slow response does not.
pub async fn soak(
    session: &mut Session,
    gate_states: &mut GateStates,
    step: &Step,
    expected: &Expectation,
    recorder: &mut Recorder,
) -> StepResult<SoakProof> {
    let length = step.length.unwrap_or(Span::ZERO);
    let mut expected = expected.clone();
    wait_for_first_pass(session, gate_states, step, &expected, recorder).await?;
    // If the node has rebooted since the start, K3s has a new invocation ID. From now on, that invocation must keep running.
    if expected.invocation.is_none()
        && let Ok(unit) = session.observe().await
    {
        expected.invocation = Some(unit.invocation);
    }
    let began = Instant::now();
    let mut rounds: u64 = 0;
    let mut pending = Pending::default();
    let mut failed_removals = 0;
    loop {
        let ongoing_work = ask_round(session, gate_states, (step, began), &expected, recorder, &mut pending).await?;
        rounds += 1;
        let elapsed = Span::from(began.elapsed());
        if elapsed >= length && ongoing_work.is_none() {
            // The spare pod may have hidden that the new CoreDNS does not respond, so one more round runs without it.
            match session.retire_spare_pods().await {
                // No spare pod was serving, so the soak is complete.
                Ok(false) => {
                    ask_rare_probes(session, gate_states, step, &expected, recorder).await?;
                    let mut impact = Impact { left_open: pending.left_open, ..Impact::default() };
                    if expected.is_earlier {
                        super::wait_for_applications(session, gate_states, (step, &expected), recorder, &mut impact)
                            .await?;
                        compare_objects(session, gate_states, step, &expected, recorder).await?;
                    }
                    impact.posture = compare_posture(session, gate_states, step, &expected, recorder).await?;
                    let restarts =
                        gate_states.since_start.operators.iter().flat_map(|it| it.restarts.clone()).collect();
                    return Ok(SoakProof { rounds, restarts, soaked: elapsed, impact, ..SoakProof::default() });
                }
                Ok(true) => {}
                Err(_) if failed_removals < MAX_FAILED_REMOVALS => failed_removals += 1,
                Err(error) => {
                    let message = format!("the new add-ons could not be tested without the spare pods: {error}");
                    return Err(Fault::new(FaultKind::Inconclusive, message).into());
                }
            }
        }
        if let Some(halt) = recorder.forward_halt_reason() {
            return Err(halt.fault("the soak was not finished").into());
        }
        let doing = match ongoing_work {
            Some(ongoing_work) if elapsed >= length => format!("soaking: {ongoing_work}"),
            _ => "soaking: repeating all health checks".to_owned(),
        };
        recorder.set_progress(&doing, elapsed.as_millis().min(length.as_millis()), length.as_millis());
        let remaining = length.duration().saturating_sub(began.elapsed());
        tokio::time::sleep(Duration::from_secs(1).min(remaining.max(Duration::from_millis(100)))).await;
    }
}

/// Repeats the probes that would be harmful if they ran in every round.
async fn ask_rare_probes(
    session: &mut Session,
    gate_states: &mut GateStates,
    step: &Step,
    expected: &Expectation,
    recorder: &mut Recorder,
) -> StepResult<()> {
    gate_states.since_start.connections.unanswered = None;
    gate_states.since_start.routes.includes_protected = true;
    let mut waiting = Waiting::begin(&session.clock, PROGRESS_LIMIT);
    for gate in [GateName::Network, GateName::Routes].into_iter().filter(|gate| step.gates.contains(gate)) {
        ask_until_yes(session, gate_states, (step, gate), expected, recorder, &mut waiting).await?;
    }
    Ok(())
}

/// In a rollback, the rounds do not wait for the charts, whose downgrade may delete a CRD.
async fn compare_objects(
    session: &mut Session,
    gate_states: &mut GateStates,
    step: &Step,
    expected: &Expectation,
    recorder: &mut Recorder,
) -> StepResult<()> {
    if step.gates.contains(&GateName::UserObjects) {
        let mut waiting = Waiting::begin(&session.clock, PROGRESS_LIMIT);
        ask_until_yes(session, gate_states, (step, GateName::UserObjects), expected, recorder, &mut waiting).await?;
    }
    Ok(())
}

/// Runs the health check `posture` at the end, because K3s may open a port late. It is too expensive to run in every round.
async fn compare_posture(
    session: &mut Session,
    gate_states: &mut GateStates,
    step: &Step,
    expected: &Expectation,
    recorder: &mut Recorder,
) -> StepResult<Option<Comparison>> {
    if !step.gates.contains(&GateName::Posture) {
        return Ok(None);
    }
    let mut waiting = Waiting::begin(&session.clock, PROGRESS_LIMIT);
    let answer =
        ask_until_yes(session, gate_states, (step, GateName::Posture), expected, recorder, &mut waiting).await?;
    // K3s may have exited while the posture was read.
    ask_until_yes(session, gate_states, (step, GateName::Invocation), expected, recorder, &mut waiting).await?;
    Ok(Evidence::shown_in(&answer.evidence).posture)
}

/// The health checks that have returned "not yet", and the progress since the first of them did.
#[derive(Default)]
struct Pending {
    gates: BTreeSet<GateName>,
    waiting: Option<Waiting>,
    /// The unresolved problems that the last round reported. `None` if none of its health checks covers add-ons.
    left_open: Option<Vec<LeftOpen>>,
}

/// Waits until each health check has passed once, except `posture` and the slow ones. The soak waits for the slow ones
/// while it runs.
async fn wait_for_first_pass(
    session: &mut Session,
    gate_states: &mut GateStates,
    step: &Step,
    expected: &Expectation,
    recorder: &mut Recorder,
) -> StepResult<()> {
    let mut waiting = Waiting::begin(&session.clock, PROGRESS_LIMIT);
    for &gate in step.gates.iter().filter(|gate| !gate.is_slow() && **gate != GateName::Posture) {
        ask_until_yes(session, gate_states, (step, gate), expected, recorder, &mut waiting).await?;
    }
    Ok(())
}

/// Runs each health check once. The soak ends if one fails, or waits too long without progress. Returns a description of
/// work that is still in progress.
async fn ask_round(
    session: &mut Session,
    gate_states: &mut GateStates,
    (step, began): (&Step, Instant),
    expected: &Expectation,
    recorder: &mut Recorder,
    pending: &mut Pending,
) -> StepResult<Option<String>> {
    let mut ongoing_work = None;
    pending.left_open = None;
    // A private Service must not stay exposed until the end of the soak. If this read fails, the check at the end of
    // the soak decides.
    let is_exposed =
        super::posture::wider_services(&mut session.cluster, expected).await.is_ok_and(|wider| !wider.is_empty());
    let mut gates = gates_of_round(&step.gates);
    if is_exposed {
        gates.insert(0, GateName::Posture);
    }
    for gate in gates {
        session.renew_lease().await?;
        if gate.needs_settled_cluster() && ongoing_work.is_some() && !pending.gates.contains(&gate) {
            continue;
        } else if gate == GateName::Operators {
            let Session { helper, cluster, info, .. } = session;
            let SinceStart { operators, object_health, .. } = &mut gate_states.since_start;
            super::operators::restart(helper, cluster, info, operators, object_health, (step, expected), recorder)
                .await?;
        }
        let answer = ask_once(gate, session, gate_states, expected).await;
        super::charts::repeat_skipped_job(
            &mut session.cluster,
            &session.clock,
            &mut gate_states.since_start.charts,
            recorder,
        )
        .await;
        if !matches!(answer, GateResult::NotYet { .. })
            && pending.gates.remove(&gate)
            && let Some(waiting) = &mut pending.waiting
        {
            waiting.note_pass(&session.clock, gate);
        }
        let (verdict, says, evidence) = match answer {
            GateResult::Yes { evidence, .. } => {
                if let Some(open) = Evidence::shown_in(&evidence).left_open {
                    pending.left_open.get_or_insert_default().extend(open);
                }
                continue;
            }
            GateResult::Working { says } => {
                ongoing_work.get_or_insert(says);
                continue;
            }
            GateResult::No { says, evidence } => {
                ensure_node_stays_up(session, gate).await?;
                (Verdict::No, says, evidence)
            }
            GateResult::NotYet { .. } if session.is_connection_lost().await => {
                return Err(connection_lost(session, gate).into());
            }
            GateResult::NotYet { says, evidence } => {
                pending.gates.insert(gate);
                let waiting = pending.waiting.get_or_insert_with(|| Waiting::begin(&session.clock, PROGRESS_LIMIT));
                let Some((verdict, says)) = verdict_if_stalled(session, gate, waiting, (&says, &evidence)).await?
                else {
                    ongoing_work = Some(says);
                    continue;
                };
                (verdict, says, evidence)
            }
        };
        let answer = GateAnswer { name: gate, verdict, says, evidence, after: Span::from(began.elapsed()) };
        return Err(record_failed_gate(session, (step, expected), answer, recorder).await?.into());
    }
    if pending.gates.is_empty() {
        pending.waiting = None;
    }
    Ok(ongoing_work)
}

/// The health checks of one round. `invocation` is repeated at the end, because K3s may have exited during another
/// check, and after the last round nothing would detect that.
fn gates_of_round(gates: &[GateName]) -> Vec<GateName> {
    let last = gates.contains(&GateName::Invocation).then_some(GateName::Invocation);
    gates.iter().copied().filter(|gate| *gate != GateName::Posture).chain(last).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_round_ends_with_the_question_whether_k3s_still_runs() {
        let gates = [GateName::Identity, GateName::Invocation, GateName::Readyz, GateName::Probe];
        assert_eq!(gates_of_round(&gates).last(), Some(&GateName::Invocation));
        assert_eq!(gates_of_round(&gates)[..gates.len()], gates);
        assert_eq!(gates_of_round(&[GateName::Readyz]), [GateName::Readyz], "only gates of the plan are asked");
    }
}
