use std::time::Duration;

use belay_cluster::VolumeFailure;
use belay_steps::{Evidence, LeftOpen, OpenKind};
use serde_json::json;
use tokio::task::JoinSet;

use super::{Expectation, GateResult, unchecked};
use crate::session::{ClusterAccess, NodeInfo};

/// If provisioning takes longer than this before K3s stops, it is not tested afterwards.
const BEFORE_STOP: Duration = Duration::from_secs(30);
const AFTER_START: Duration = Duration::from_secs(90);
/// The add-on with which a user accepts that volumes cannot be provisioned.
pub(super) const PROVISIONER: &str = "local-storage";

#[derive(Default)]
pub struct State {
    /// The running attempt. It stops when this is dropped.
    attempt: JoinSet<Result<(), VolumeFailure>>,
    /// The result of the last attempt.
    result: Option<Result<(), VolumeFailure>>,
}

impl State {
    /// Cancels the running attempt, and waits until it has stopped.
    pub async fn cancel(&mut self) {
        self.attempt.shutdown().await;
    }
}

/// Checks that a new pod gets a volume. It passes only after the volume is deleted again, so that no rollback copy contains it.
pub async fn ask(
    cluster: &mut ClusterAccess,
    node: &NodeInfo,
    state: &mut State,
    expected: &Expectation,
) -> GateResult {
    let Some(class) = &expected.volume_class else {
        return GateResult::Yes {
            says: "No volume was provisioned before the stop either".to_owned(),
            evidence: json!({}),
        };
    };
    let is_baseline = expected.start_begun.is_none();
    if let Some(Ok(result)) = state.attempt.try_join_next() {
        state.result = Some(result);
    }
    let passes = |says, provisioned| GateResult::Yes {
        says,
        evidence: json!(Evidence { provisioned: Some(provisioned), ..Evidence::default() }),
    };
    let answer = match &state.result {
        Some(Ok(())) => return passes(format!("A canary pod mounted a new volume of the storage class {class}"), true),
        Some(Err(VolumeFailure { why, is_of_provisioner })) => {
            let says = format!("A canary pod got no volume of the storage class {class}: {why}");
            if is_baseline {
                return passes(format!("{says}. This is not tested after the upgrade"), false);
            } else if !is_of_provisioner || expected.lets_stay(PROVISIONER) {
                let next = format!("check the provisioner: k3s kubectl describe storageclass {class}");
                let open = LeftOpen { what: OpenKind::AddOn, name: PROVISIONER.to_owned(), says: says.clone(), next };
                return GateResult::yes_except(&says, &[open]);
            }
            GateResult::NotYet { says, evidence: json!({ "class": class }) }
        }
        None => GateResult::Working { says: "a canary pod is waiting for its volume".to_owned() },
    };
    if state.attempt.is_empty() {
        match begin(cluster, node, class.clone(), if is_baseline { BEFORE_STOP } else { AFTER_START }).await {
            Ok(attempt) => state.attempt = attempt,
            Err(why) => return unchecked("Volume provisioning", why),
        }
    }
    answer
}

async fn begin(
    cluster: &mut ClusterAccess,
    node: &NodeInfo,
    class: String,
    within: Duration,
) -> Result<JoinSet<Result<(), VolumeFailure>>, String> {
    let image =
        cluster.canary_image(node).await.map_err(|error| error.to_string())?.ok_or("the node has no suitable image")?;
    let api = cluster.api().await.map_err(|error| error.to_string())?;
    let (run, node) = (node.run.clone(), node.name.clone());
    Ok(JoinSet::from_iter([async move { api.canary_volume(&run, (&node, &image), &class, within).await }]))
}
