//! Tests during the soak that the operators can start on the new version. Belay either starts a copy of an operator's
//! pod, or replaces the pod. A replacement, called a *successor*, is watched until the soak ends.

use std::time::Duration;

use belay_cluster::{ClusterError, Ending, SecondPod};
use belay_facts::KubeNode;
use belay_plan::Step;
use belay_steps::{LeftOpen, Restart, RestartOutcome};
use serde_json::json;

use super::{Expectation, GateResult, ended_invocation, object_health, servers, unchecked};
use crate::facts::retry::retry;
use crate::records::recorder::Recorder;
use crate::records::step_error::StepResult;
use crate::restarts::{Method, Round, Successor, Version};
use crate::session::{ClusterAccess, NodeHelper, NodeInfo};

/// A rollback must not wait for an API that does not respond.
const UNDO_TIMEOUT: Duration = Duration::from_secs(10);

/// The results of the operator restarts in the soak.
#[derive(Default)]
pub struct Restarted {
    pub(super) restarts: Vec<Restart>,
    successors: Vec<Successor>,
    /// Whether no later server restarts the operators again.
    is_final: bool,
    /// Whether no other health check has run since the restarts.
    needs_another_round: bool,
}

/// Evaluates the results of [`restart`].
pub async fn ask(cluster: &mut ClusterAccess, state: Option<&mut Restarted>, expected: &Expectation) -> GateResult {
    let api = cluster.api().await;
    let Some(restarted) = state else {
        return GateResult::not_yet("The operators have not been tested yet");
    };
    let api = match api {
        Ok(api) => api,
        Err(error) => return unchecked("The operators", error),
    };
    let mut unready_pod = None;
    for mut successor in std::mem::take(&mut restarted.successors) {
        match successor.works(&api).await {
            Ok(works) => {
                if !works && unready_pod.is_none() {
                    unready_pod = Some(successor.pod.clone());
                }
                restarted.successors.push(successor);
            }
            Err(outcome) => {
                for restart in restarted.restarts.iter_mut().filter(|it| it.workload == successor.workload) {
                    restart.outcome = outcome.clone();
                }
            }
        }
    }
    excuse_failures(cluster, expected, &mut restarted.restarts).await;
    let evidence = json!({ "restarts": restarted.restarts });
    if let Some((workload, why)) = first_failure(&restarted.restarts) {
        let says = format!("{workload} starts on the previous version, but not on {}: {why}", expected.version);
        return GateResult::No { says, evidence };
    }
    if let Some(pod) = unready_pod {
        return GateResult::Working { says: format!("pod {pod} has not stayed ready yet") };
    } else if std::mem::take(&mut restarted.needs_another_round) {
        return GateResult::Working { says: "repeating all health checks after the operator tests".to_owned() };
    }
    // A later server repeats the tests, so only the last one reports its unresolved results.
    let final_restarts: &[Restart] = if restarted.is_final { &restarted.restarts } else { &[] };
    let open: Vec<LeftOpen> = expected.restarts.iter().chain(final_restarts).filter_map(Restart::left_open).collect();
    if open.is_empty() {
        return GateResult::Yes { says: "The operators start on the new version".to_owned(), evidence };
    }
    GateResult::yes_except("No operator fails because of the new version", &open)
}

/// Tests the operators that started successfully on the previous version, unless this process has already done so. No
/// other health check runs during the test, because a Deployment has one ready pod fewer while its pod is replaced.
pub(super) async fn restart(
    helper: &mut NodeHelper,
    cluster: &mut ClusterAccess,
    node: &NodeInfo,
    state: &mut Option<Restarted>,
    object_health: &mut object_health::State,
    (step, expected): (&Step, &Expectation),
    recorder: &mut Recorder,
) -> StepResult<()> {
    if state.is_some() {
        return Ok(());
    }
    let started = expected.restarts.iter().filter(|it| it.outcome == RestartOutcome::Started);
    let workloads: Vec<String> = started.map(|it| it.workload.clone()).collect();
    let is_final = recorder.plan().restarts.as_ref().is_none_or(|it| it.last_server == node.name);
    let (mut round, is_copy) =
        match begin_round(cluster, &node.name, expected, workloads.clone(), Method::of_plan(recorder.plan())).await {
            Ok(begun) => begun,
            Err(why) => {
                let untested = |workload| Restart { workload, outcome: RestartOutcome::Untested(why.clone()) };
                let restarts = workloads.into_iter().map(untested).collect();
                *state = Some(Restarted { restarts, is_final, ..Restarted::default() });
                return Ok(());
            }
        };
    // `Ok(false)` means that K3s has exited, which the health check `invocation` reports.
    let is_completed = loop {
        // If another process has taken over the node, that process cleans up the pods.
        helper.renew_lease(cluster).await?;
        let doing = format!("testing operators: {} of {} done", round.done.len(), workloads.len());
        recorder.set_activity(&doing);
        if let Some(halt) = recorder.forward_halt_reason() {
            break Err(halt.fault("the soak was not finished"));
        } else if ended_invocation(helper, cluster, step, expected).await.is_some() {
            break Ok(false);
        }
        let is_running = round.advance().await;
        excuse_failures(cluster, expected, &mut round.done).await;
        if !is_running || first_failure(&round.done).is_some() {
            break Ok(true);
        }
    };
    // The health check `workloads` and the end of the run try again.
    let _ = tokio::time::timeout(UNDO_TIMEOUT, round.end()).await;
    if !is_completed? {
        return Ok(());
    }
    // A controller may report problems right after its restart, so the grace period starts again.
    object_health.restart_grace();
    let started = round.done.iter().filter(|it| it.outcome == RestartOutcome::Started);
    let started: Vec<&str> = started.map(|it| it.workload.trim_start_matches("Deployment ")).collect();
    if !started.is_empty() && first_failure(&round.done).is_none() {
        let what = if is_copy {
            "copies of these operators start on the new version"
        } else {
            "these operators were restarted, and stay ready"
        };
        recorder.note(format!("{what}: {}", started.join(", ")))?;
    }
    *state =
        Some(Restarted { restarts: round.done, successors: round.successors, is_final, needs_another_round: true });
    Ok(())
}

/// Creates the round of tests, and returns whether it only starts copies.
async fn begin_round(
    cluster: &mut ClusterAccess,
    node: &str,
    expected: &Expectation,
    workloads: Vec<String>,
    planned: Method,
) -> Result<(Round, bool), String> {
    let text = |error: ClusterError| error.to_string();
    let api = cluster.api().await.map_err(text)?;
    retry(|| api.end_restarts(Ending::All)).await.map_err(text)?;
    let nodes = retry(|| api.kube_nodes()).await.map_err(text)?;
    let behind: Vec<&KubeNode> = servers::behind(&nodes, node, expected).collect();
    if behind.is_empty() {
        let is_copy = planned.second_pod() == SecondPod::Copy;
        return Ok((Round::new(api, workloads, planned, Version::New), is_copy));
    }
    let endpoints = retry(|| api.api_endpoints()).await.map_err(text)?;
    let endpoint =
        |node: &KubeNode| endpoints.iter().find(|it| node.addresses().any(|address| *address == it.address)).cloned();
    let new = nodes.iter().find(|it| it.name == node).and_then(endpoint);
    let (new, old) =
        new.zip(behind.into_iter().find_map(endpoint)).ok_or("some API servers still run the previous version")?;
    Ok((Round::new(api, workloads, Method::PinnedCopy { new, old }, Version::New), true))
}

/// If an operator's owner has changed it since the test on the previous version, its failure says nothing about the release.
async fn excuse_failures(cluster: &mut ClusterAccess, expected: &Expectation, restarts: &mut [Restart]) {
    for restart in restarts {
        if let RestartOutcome::Failed(why) = &restart.outcome
            && let Some(excuse) = cluster.current_blame(expected).await.excuse(&restart.workload)
        {
            restart.outcome = if excuse.is_removal() {
                RestartOutcome::Gone
            } else {
                RestartOutcome::Untested(format!("{}, and {why}", excuse.describe(&restart.workload)))
            };
        }
    }
}

fn first_failure(restarts: &[Restart]) -> Option<(&str, &str)> {
    restarts.iter().find_map(|it| match &it.outcome {
        RestartOutcome::Failed(why) => Some((it.workload.as_str(), why.as_str())),
        RestartOutcome::Started | RestartOutcome::Untested(_) | RestartOutcome::Gone => None,
    })
}
