use belay_cluster::{CanaryTime, ClusterError};
use serde_json::json;

use self::ahead::BackgroundCanary;
use super::{Expectation, GateResult, unchecked};
use crate::session::{ClusterAccess, NodeInfo};

mod ahead;

#[derive(Default)]
pub struct State {
    /// The last canary pod that was started.
    pod: Option<BackgroundCanary>,
    /// Whether the run has tried to start a canary pod before the step `baseline`.
    pub was_started_early: bool,
}

impl State {
    /// Starts a canary pod, or reuses a recent one whose result no check has read. `after_start` is whether this run has started K3s.
    /// The pods from before and after that start have different names, because both may exist.
    ///
    /// Returns `None` if the node has no image for it.
    ///
    /// # Errors
    /// If the API cannot be reached now.
    pub async fn begin(
        &mut self,
        cluster: &mut ClusterAccess,
        node: &NodeInfo,
        after_start: bool,
    ) -> Result<Option<&mut BackgroundCanary>, ClusterError> {
        if !self.pod.as_ref().is_some_and(BackgroundCanary::is_usable)
            && let Some(image) = cluster.canary_image(node).await?
        {
            let api = cluster.api().await?;
            let when = if after_start { CanaryTime::AfterStart } else { CanaryTime::BeforeStop };
            self.pod = Some(BackgroundCanary::begin(api, (node.name_in_cluster(), when), node.name.clone(), image));
        }
        Ok(self.pod.as_mut())
    }

    /// Stops watching the pod. If its result was used, it is already being deleted, and this waits until it is gone. The
    /// caller must delete any other pod.
    pub async fn finish(&mut self) {
        if let Some(mut pod) = self.pod.take().filter(BackgroundCanary::is_result_used) {
            pod.ended().await;
        }
    }
}

/// Checks that a new pod is scheduled, becomes ready and responds. No other check shows that the node can still run workloads.
///
/// The check does not wait for the pod to be deleted. That takes longer than its start and verifies nothing more, and
/// the run removes any leftovers when it ends.
pub async fn ask(
    cluster: &mut ClusterAccess,
    node: &NodeInfo,
    state: &mut State,
    expected: &Expectation,
) -> GateResult {
    let canary = match state.begin(cluster, node, expected.start_begun.is_some()).await {
        Ok(Some(canary)) => canary,
        Ok(None) => {
            return GateResult::not_yet("No canary pod could be started, because the node has no suitable image");
        }
        Err(error) => return unchecked("Pod startup", error),
    };
    let outcome = canary.started().await;
    let evidence = json!({ "image": canary.image, "outcome": outcome });
    if outcome.answered {
        return GateResult::Yes { says: "A canary pod was scheduled, became ready and responded".to_owned(), evidence };
    }
    let reached = match (outcome.scheduled, outcome.running, outcome.ready) {
        (false, _, _) => "was not scheduled",
        (_, false, _) => "was scheduled but did not start",
        (_, _, false) => "started but did not become ready",
        _ => "became ready but did not respond",
    };
    GateResult::NotYet { says: format!("A new pod (the canary) {reached}: {}", outcome.message), evidence }
}
