use belay_facts::EtcdFacts;
use serde_json::json;

use super::{Expectation, GateResult, api_failure};
use crate::session::{ClusterAccess, NodeHelper, NodeInfo};

/// Checks that this is still the same cluster. This check runs first, because after an interrupted restore K3s starts
/// an empty cluster that is ready and healthy in every other respect.
pub async fn ask(
    helper: &mut NodeHelper,
    cluster: &mut ClusterAccess,
    node: &NodeInfo,
    expected: &Expectation,
) -> GateResult {
    let Some(before) = cluster.before.cluster.clone() else {
        return GateResult::not_yet(
            "The cluster's identity cannot be verified, because it was not recorded before the run",
        );
    };
    let api = match cluster.api().await {
        Ok(api) => api,
        Err(error) => return api_failure(&error),
    };
    let now = match api.identity().await {
        Ok(now) => now,
        Err(error) => return api_failure(&error),
    };
    let mut nodes_before: Vec<String> = before.nodes.iter().map(|node| node.name.clone()).collect();
    nodes_before.sort();
    let etcd_id = |etcd: Option<&EtcdFacts>| etcd.and_then(|etcd| etcd.cluster.clone());
    let datastore_before = cluster.before.asked_node().and_then(|node| node.datastore.as_ref());
    let etcd_before = etcd_id(datastore_before.and_then(|datastore| datastore.etcd.as_ref()));
    let etcd_now = match etcd_before {
        Some(_) if node.has_etcd => match helper.observe(cluster).await {
            Ok(observation) => etcd_id(observation.etcd.as_ref())
                .ok_or_else(|| "The etcd cluster ID could not be read".to_owned())
                .map(Some),
            Err(error) => Err(format!("The etcd cluster ID could not be read: {error}")),
        },
        _ => Ok(None),
    };
    let evidence = json!({
        "etcd": { "was": etcd_before, "is": etcd_now.as_ref().ok() },
        "kube-system": { "was": before.id, "is": now.id },
        "ca": { "was": before.ca, "is": cluster.ca_digest() },
        "nodes": { "were": nodes_before, "are": now.nodes },
    });
    if cluster.ca_digest() != before.ca {
        let says = "K3s is running a different cluster than before: the cluster CA has changed".to_owned();
        return GateResult::No { says, evidence };
    }
    if now.id != before.id {
        let says = format!(
            "K3s is running a different cluster than before: the UID of kube-system changed from {} to {}",
            before.id, now.id
        );
        return GateResult::No { says, evidence };
    }
    // An etcd read error is handled after the CA and the UID are compared, because a different cluster must be stopped
    // immediately.
    let etcd_now = match etcd_now {
        Ok(id) => id,
        Err(why) => return GateResult::not_yet(why),
    };
    if let (Some(was), Some(is)) = (&etcd_before, &etcd_now)
        && was != is
    {
        let says =
            format!("K3s is running a different cluster than before: the etcd cluster ID changed from {was} to {is}");
        return GateResult::No { says, evidence };
    }
    let is_missing = |name: &&String| nodes_before.binary_search(name).is_ok() && !now.nodes.contains(name);
    let missing: Vec<&str> = expected.required_nodes.iter().filter(is_missing).map(String::as_str).collect();
    if !missing.is_empty() {
        let says = format!("The cluster no longer has these nodes of the run: {}", missing.join(", "));
        return GateResult::NotYet { says, evidence };
    }
    GateResult::Yes { says: "The kube-system UID and the CA are unchanged".to_owned(), evidence }
}
