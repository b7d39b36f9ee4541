//! The health checks (gates) of the node and the cluster, which must pass before the next step.
//!
//! Each file in `gates/` runs one check once, and returns pass, fail or "not yet". This module repeats the check until
//! it has a final result, for as long as the node makes progress, and records the verdict in the journal. A lack of
//! response makes the verdict inconclusive, never a failure.
//!
//! In names, to *ask* a gate is to run the check, and the *invocation* is one start of the K3s unit, as systemd counts
//! it.

use std::future::Future;
use std::pin::Pin;
use std::time::Duration;

use belay_cluster::ClusterError;
use belay_engine::{Event, Expectation, Fault, FaultKind, GateAnswer, GateResult, StallReason, Verdict};
use belay_facts::Span;
use belay_plan::{GateName, Step};
use serde_json::Value;
use tokio::time::Instant;

use self::cause::record_failed_gate;
use self::waiting::Waiting;
use crate::records::recorder::Recorder;
use crate::records::step_error::StepResult;
use crate::session::{ClusterAccess, NodeHelper, Session};

mod cause;
mod earlier_version;
mod restarted;
mod restored_workloads;
mod servers;
mod soak;
mod states;
mod waiting;

pub use earlier_version::wait_for_applications;
pub use restarted::accept_stable_restart;
pub use soak::soak;
pub use states::{GateStates, SinceStart};

/// The retry interval during the first seconds. Most checks pass in that period, and the run waits for the slowest.
const FIRST_INTERVAL: Duration = Duration::from_millis(100);
/// How long the short interval is used.
const FIRST_PERIOD: Duration = Duration::from_secs(5);
/// The retry interval after that. It is longer, so that the checks do not slow down a small server.
const LATER_INTERVAL: Duration = Duration::from_millis(500);

type PendingAnswer<'a> = Pin<Box<dyn Future<Output = GateResult> + Send + 'a>>;

/// Declares a module for each health check in the table. Each module has a function `ask`.
macro_rules! gate_files {
    ($($(#[$doc:meta])* $gate:ident $name:literal $file:ident $asked:tt,)*) => {
        $(pub(crate) mod $file;)*
    };
}

belay_steps::with_gates!(gate_files);

/// Runs a health check once. Each gets only the parts of the session that it uses, and its own state.
fn ask_once<'a>(
    gate: GateName,
    session: &'a mut Session,
    gate_states: &'a mut GateStates,
    expected: &'a Expectation,
) -> PendingAnswer<'a> {
    let Session { helper, cluster, peers: servers, info: node, clock, rehearsing, .. } = session;
    let GateStates { canary_pod, checks, network, objects, peers, user_objects, since_start } = gate_states;
    let SinceStart { add_ons, canary_volume, charts, object_health, operators, routes, connections } = since_start;
    match gate {
        GateName::Identity => Box::pin(identity::ask(helper, cluster, node, expected)),
        GateName::Invocation => Box::pin(invocation::ask(helper, cluster, expected)),
        GateName::Readyz => Box::pin(readyz::ask(cluster)),
        GateName::Kubelet => Box::pin(kubelet::ask(helper, cluster, &node.name, clock, expected)),
        GateName::Peers => Box::pin(peers::ask(helper, cluster, servers, node, peers)),
        GateName::Datastore => Box::pin(datastore::ask(helper, cluster, node, &mut rehearsing.webhooks)),
        GateName::Objects => Box::pin(objects::ask(cluster, rehearsing, objects)),
        GateName::Posture => Box::pin(posture::ask(helper, cluster, node, expected)),
        GateName::UserObjects => {
            Box::pin(user_objects::ask(helper, cluster, (&node.run, servers.all()), user_objects, expected))
        }
        GateName::Dns => Box::pin(dns::ask(helper, cluster)),
        GateName::Network => Box::pin(network::ask(helper, cluster, node, network, connections, expected)),
        GateName::Workloads => Box::pin(workloads::ask(cluster, node, expected)),
        GateName::CanaryPod => Box::pin(canary_pod::ask(cluster, node, canary_pod, expected)),
        GateName::AddOns => Box::pin(add_ons::ask(cluster, node, clock, add_ons, charts, expected)),
        GateName::Charts => Box::pin(charts::ask(cluster, node, clock, charts, add_ons, expected)),
        GateName::Routes => Box::pin(routes::ask(&helper.link, cluster, &node.name, routes, expected)),
        GateName::Checks => Box::pin(checks::ask(cluster, rehearsing.kubeconfig(), checks, expected)),
        GateName::ObjectHealth => Box::pin(object_health::ask(cluster, clock, object_health, expected)),
        GateName::CanaryVolume => Box::pin(canary_volume::ask(cluster, node, canary_volume, expected)),
        GateName::Operators => Box::pin(operators::ask(cluster, operators.as_mut(), expected)),
        GateName::Probe => Box::pin(std::future::ready(probe::ask(cluster))),
    }
}

/// Runs the health checks of a step in order, each until it passes.
pub async fn ask_all(
    session: &mut Session,
    gate_states: &mut GateStates,
    step: &Step,
    expected: &Expectation,
    recorder: &mut Recorder,
) -> StepResult<Vec<GateAnswer>> {
    let mut waiting = Waiting::begin(&session.clock, step.deadline);
    let mut answers = Vec::new();
    for &gate in &step.gates {
        let answer = ask_until_yes(session, gate_states, (step, gate), expected, recorder, &mut waiting).await?;
        recorder.record(Event::Gate { step: step.id.clone(), answer: answer.clone() })?;
        answers.push(answer);
        // The cluster's identity is confirmed, so the canary pod can start while the next health checks run.
        if gate == GateName::Identity && step.gates.contains(&GateName::CanaryPod) {
            let _ =
                gate_states.canary_pod.begin(&mut session.cluster, &session.info, expected.start_begun.is_some()).await;
        }
    }
    Ok(answers)
}

/// Runs one health check until it passes. Any other verdict is recorded in the journal, and fails the step.
async fn ask_until_yes(
    session: &mut Session,
    gate_states: &mut GateStates,
    (step, gate): (&Step, GateName),
    expected: &Expectation,
    recorder: &mut Recorder,
    waiting: &mut Waiting,
) -> StepResult<GateAnswer> {
    let answer = ask_until_settled(session, gate_states, (step, gate), expected, recorder, waiting).await?;
    if answer.verdict != Verdict::Yes {
        return Err(record_failed_gate(session, (step, expected), answer, recorder).await?.into());
    }
    Ok(answer)
}

/// In every step, a health check that returns "not yet" keeps waiting for as long as there is progress. Returns the
/// verdict and its reason once further waiting is pointless.
/// `None` means that it should keep waiting.
async fn verdict_if_stalled(
    session: &mut Session,
    gate: GateName,
    waiting: &mut Waiting,
    (says, evidence): (&str, &Value),
) -> Result<Option<(Verdict, String)>, Fault> {
    waiting.observe_progress(session, gate).await;
    let Some(why) = waiting.stall_reason(&session.clock, gate) else { return Ok(None) };
    // This process may have been paused for so long that the rollback watchdog has taken over. The run then no longer
    // owns the node, and must not record a verdict for it.
    session.renew_lease().await?;
    ensure_node_stays_up(session, gate).await?;
    let got_no_response = evidence.is_null() && matches!(why, StallReason::Still { .. });
    let verdict = if got_no_response { Verdict::Inconclusive } else { Verdict::No };
    Ok(Some((verdict, format!("{}; {why}", says.trim_end_matches('.')))))
}

/// Repeats one health check until it has a final result or the node stops making progress. Returns a fault if there is
/// no verdict: the node is unreachable, another Belay process has taken it over, or a user halted the run.
async fn ask_until_settled(
    session: &mut Session,
    gate_states: &mut GateStates,
    (step, gate): (&Step, GateName),
    expected: &Expectation,
    recorder: &mut Recorder,
    waiting: &mut Waiting,
) -> Result<GateAnswer, Fault> {
    let first_attempt_at = Instant::now();
    // The first health check is `identity`. It runs before anything else, because its failure stops K3s before it can
    // do harm. Before every other attempt, check that the K3s that the run started is still running.
    let mut checks_invocation = step.gates.first() != Some(&gate);
    loop {
        session.renew_lease().await?;
        let invocation_failure = if checks_invocation {
            ended_invocation(&mut session.helper, &mut session.cluster, step, expected).await
        } else {
            None
        };
        checks_invocation = true;
        // The later health checks wait for pods that may have no other node to run on. An unavailable API must not
        // delay the first ones.
        let is_early_check = matches!(gate, GateName::Identity | GateName::Invocation | GateName::Readyz);
        if session.must_lift_cordon && !is_early_check && invocation_failure.is_none() {
            let _ = session.lift_cordon().await;
        }
        let name = if invocation_failure.is_some() { GateName::Invocation } else { gate };
        let answer = match invocation_failure {
            Some(answer) => answer,
            None => ask_once(gate, session, gate_states, expected).await,
        };
        charts::repeat_skipped_job(&mut session.cluster, &session.clock, &mut gate_states.since_start.charts, recorder)
            .await;
        let final_answer = |verdict, says, evidence| GateAnswer {
            name,
            verdict,
            says,
            evidence,
            after: Span::from(first_attempt_at.elapsed()),
        };
        match answer {
            GateResult::Yes { says, evidence } => {
                waiting.note_pass(&session.clock, gate);
                return Ok(final_answer(Verdict::Yes, says, evidence));
            }
            GateResult::No { says, evidence } => {
                ensure_node_stays_up(session, gate).await?;
                return Ok(final_answer(Verdict::No, says, evidence));
            }
            GateResult::Working { says } => recorder.set_activity(&says),
            GateResult::NotYet { .. } if session.is_connection_lost().await => {
                return Err(connection_lost(session, gate));
            }
            GateResult::NotYet { says, evidence } => {
                if let Some((verdict, says)) = verdict_if_stalled(session, gate, waiting, (&says, &evidence)).await? {
                    return Ok(final_answer(verdict, says, evidence));
                }
                let (doing, done, total) = waiting.activity(gate, &says);
                recorder.set_progress(&doing, done, total);
            }
        }
        if let Some(halt) = recorder.forward_halt_reason() {
            return Err(halt.fault(&format!("stopped waiting for health check {gate}")));
        }
        tokio::time::sleep(retry_delay(first_attempt_at.elapsed())).await;
    }
}

/// Returns a fault if the node is shutting down. Any K3s version fails its health checks then, so a failure would be misleading.
async fn ensure_node_stays_up(session: &mut Session, gate: GateName) -> Result<(), Fault> {
    match session.startup_work().await {
        Ok(status) if status.shuts_down => {
            let message =
                format!("{} is shutting down; health check {gate} is repeated after it boots", session.node());
            Err(Fault::new(FaultKind::Channel, message))
        }
        Err(_) if session.helper.link.is_broken() => Err(connection_lost(session, gate)),
        _ => Ok(()),
    }
}

/// The "not yet" result of a health check that could not read `what`. Reports show this text without the name of the check.
fn unchecked(what: &str, error: impl std::fmt::Display) -> GateResult {
    GateResult::not_yet(format!("{what} could not be checked: {error}"))
}

/// The "not yet" result of the first health checks, for which a failed request usually means that the API is down.
fn api_failure(error: &ClusterError) -> GateResult {
    let what = match error {
        ClusterError::Unreachable { .. } | ClusterError::Timeout { .. } => "The Kubernetes API is not responding",
        _ => "A request to the Kubernetes API failed",
    };
    GateResult::not_yet(format!("{what}: {error}"))
}

/// The delay before the next attempt, given the time since the first one.
fn retry_delay(since_first: Duration) -> Duration {
    if since_first < FIRST_PERIOD { FIRST_INTERVAL } else { LATER_INTERVAL }
}

/// The fault for a health check that could not reach the node. It is not a verdict: the check is repeated over a new connection.
fn connection_lost(session: &Session, gate: GateName) -> Fault {
    let message = format!("the connection to {} was lost during health check {gate}", session.lost_node());
    Fault::new(FaultKind::Channel, message)
}

/// Returns the failure of the health check `invocation`, if the step includes it and the K3s that the run started is no
/// longer running. That failure replaces the result of any other health check.
async fn ended_invocation(
    helper: &mut NodeHelper,
    cluster: &mut ClusterAccess,
    step: &Step,
    expected: &Expectation,
) -> Option<GateResult> {
    if !step.gates.contains(&GateName::Invocation) {
        return None;
    }
    match invocation::ask(helper, cluster, expected).await {
        GateResult::No { says, evidence } => Some(GateResult::No { says, evidence }),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_question_is_repeated_often_during_the_first_five_seconds_only() {
        let often = Duration::from_millis(100);
        assert_eq!(retry_delay(Duration::ZERO), often);
        assert_eq!(retry_delay(Duration::from_millis(4999)), often);
        assert_eq!(retry_delay(Duration::from_secs(5)), Duration::from_millis(500));
        assert_eq!(retry_delay(Duration::from_secs(170)), Duration::from_millis(500));
    }
}
