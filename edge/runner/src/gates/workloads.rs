use belay_cluster::{Api, ClusterError, Ending, VOLUME, workloads_of_pods};
use belay_facts::{Facts, Workload};
use belay_steps::Evidence;
use belay_vitals::{find_gone, find_worse, full_name, worse_workloads};
use serde_json::json;

use super::{Expectation, GateResult, unchecked};
use crate::session::{ClusterAccess, NodeInfo};

/// Checks that every workload has as many ready replicas as before K3s stopped. For an agent only its own pods count,
/// because other nodes may be upgraded at the same time.
pub async fn ask(cluster: &mut ClusterAccess, node: &NodeInfo, expected: &Expectation) -> GateResult {
    let now = match list(cluster, node).await {
        Ok(now) => now,
        Err(error) => return unchecked("The workloads", error),
    };
    // A rollback must not fail because a volume is still being rebuilt.
    let is_compared = |workload: &&Workload| !expected.is_rolling_back || workload.kind != VOLUME;
    let before: Vec<Workload> = expected.workloads.iter().filter(is_compared).cloned().collect();
    let unhealthy = find_worse(node.lacks_api, &before, &now);
    let mut regressions = Vec::new();
    if !unhealthy.is_empty() {
        regressions = worse_workloads(node.lacks_api, &before, &now, &cluster.blame(expected).await);
    }
    if !regressions.is_empty() {
        if !expected.restarts.is_empty() && !node.lacks_api {
            // A killed process may have left an old pod outside its ReplicaSet, where it does not count as ready.
            let _ = async { cluster.api().await?.end_restarts(Ending::All).await }.await;
        }
        let (subjects, states): (Vec<_>, Vec<_>) =
            regressions.into_iter().map(|workload| (workload.name, workload.says)).unzip();
        let details = json!({ "before": expected.workloads, "now": now });
        return GateResult::NotYet {
            says: format!("Workloads are less healthy than before: {}", states.join("; ")),
            evidence: json!(Evidence { subjects, details, ..Evidence::default() }),
        };
    }
    let gone: Vec<String> = find_gone(&expected.workloads, &now).map(full_name).collect();
    let mut says = match now.len() {
        _ if !unhealthy.is_empty() => {
            format!("no workload is less healthy because of this run; for other reasons, {}", unhealthy.join("; "))
        }
        0 => "there are no workloads to compare".to_owned(),
        1 => "the only workload is as healthy as before".to_owned(),
        several => format!("{several} workloads are as healthy as before"),
    };
    if !gone.is_empty() {
        let what = if node.lacks_api { "no longer on this node" } else { "deleted since" };
        says.push_str(&format!("; {what}: {}", gone.join(", ")));
    }
    GateResult::Yes { says, evidence: json!({ "workloads": now.len(), "gone": gone }) }
}

/// Lists the workloads that the health check compares.
pub async fn list(cluster: &mut ClusterAccess, node: &NodeInfo) -> Result<Vec<Workload>, ClusterError> {
    let api = cluster.api().await?;
    list_from(api, node.name.clone(), node.lacks_api).await
}

/// Like `list`, but with owned arguments, for use in a spawned task.
pub async fn list_from(api: Api, node: String, is_agent: bool) -> Result<Vec<Workload>, ClusterError> {
    if is_agent {
        return api.node_workloads(&node).await;
    }
    let (usual, operated) = tokio::try_join!(api.workloads(), api.operated_workloads(&node))?;
    Ok([usual, operated].concat())
}

/// Returns the workloads from the facts before the run. The facts contain the pods of only one node. If that node is
/// not this agent, there is nothing to compare.
pub fn known_before(before: &Facts, node: &NodeInfo) -> Vec<Workload> {
    let Some(cluster) = &before.cluster else { return Vec::new() };
    if !node.lacks_api {
        return cluster.workloads.clone().unwrap_or_default();
    }
    let pods = cluster.pods.as_ref().filter(|pods| pods.node == node.name);
    pods.map(|pods| workloads_of_pods(&pods.pods)).unwrap_or_default()
}
