//! The health check `peers`: checks that a restarted server still shares its datastore with the other servers.

use std::collections::BTreeMap;

use belay_engine::Peer;
use belay_facts::{EtcdFacts, KubeNode};
use jiff::Timestamp;
use serde_json::json;

use super::{GateResult, unchecked};
use crate::session::{ClusterAccess, NodeHelper, NodeInfo, Peers};

#[derive(Default)]
pub struct State {
    /// When each kubelet had last renewed its lease, read just after K3s started on this node.
    leases: Option<BTreeMap<String, Timestamp>>,
}

impl State {
    /// Records the node leases, so that the health check can see which are renewed afterwards. If the API does not respond
    /// yet, the health check records them itself.
    pub async fn note_leases(&mut self, cluster: &mut ClusterAccess) {
        self.leases = None;
        if let Ok(api) = cluster.api().await {
            self.leases = api.leases_renewed().await.ok();
        }
    }
}

/// Checks that this server is still part of the same cluster as the others. A server can start ready and healthy in a
/// cluster of its own. In that case the others belong to a different etcd cluster, or the heartbeats of other nodes no
/// longer arrive.
pub async fn ask(
    helper: &mut NodeHelper,
    cluster: &mut ClusterAccess,
    servers: &mut Peers,
    node: &NodeInfo,
    state: &mut State,
) -> GateResult {
    if !node.has_etcd {
        return ask_without_etcd(cluster, &node.name, state).await;
    }
    let local_etcd = match helper.etcd_status(cluster).await {
        Ok(local_etcd) => local_etcd,
        Err(why) => return unchecked("Cluster membership", why),
    };
    let peers = servers.ask_members(&cluster.before).await;
    let names: Vec<&String> = peers.iter().map(|(name, _)| name).collect();
    let evidence = json!({ "etcd": local_etcd.cluster, "servers": names });
    match other_cluster(&local_etcd, &peers) {
        Some(says) => return GateResult::No { says, evidence },
        None if local_etcd.healthy != Some(true) => return GateResult::not_yet("etcd on this server is not healthy"),
        None => {}
    }
    // Another server that is unreachable or down is no reason to roll this one back. No other server is stopped in the meantime.
    let (unresponsive, responsive): (Vec<&Peer>, Vec<&Peer>) = peers.iter().partition(|(_, etcd)| etcd.is_err());
    if let ([(name, Err(why)), ..], []) = (unresponsive.as_slice(), responsive.as_slice()) {
        return GateResult::not_yet(format!("No other etcd member is reachable; {name} is not responding: {why}"));
    }
    let unresponsive: Vec<&str> = unresponsive.iter().map(|(name, _)| name.as_str()).collect();
    match unheard_nodes(cluster, &node.name, state, &unresponsive).await {
        Ok(unheard) if unheard.is_empty() => {}
        Ok(unheard) => {
            return GateResult::not_yet(format!(
                "This server has seen no heartbeat from {} since K3s started",
                unheard.join(", ")
            ));
        }
        Err(why) => return unchecked("Cluster membership", why),
    }
    let others = if unresponsive.is_empty() {
        String::new()
    } else {
        format!(", but {} did not respond", unresponsive.join(", "))
    };
    GateResult::Yes {
        says: format!(
            "{} servers are in the same etcd cluster, and the other nodes send heartbeats{others}",
            responsive.len() + 1
        ),
        evidence,
    }
}

/// This server sees the writes of other servers only if it shares their datastore. One such server is enough, because a
/// node that is down is no reason to roll this one back.
async fn ask_without_etcd(cluster: &mut ClusterAccess, this_node: &str, state: &mut State) -> GateResult {
    let nodes = cluster.before.cluster.iter().flat_map(|cluster| &cluster.nodes);
    let others: Vec<String> =
        nodes.filter(|it| it.ready && it.is_server() && it.name != this_node).map(|it| it.name.clone()).collect();
    match unheard_nodes(cluster, this_node, state, &[]).await {
        Ok(unheard) => match others.iter().find(|name| !unheard.contains(name)) {
            Some(name) => GateResult::Yes { says: format!("This server sees writes from {name}"), evidence: json!({}) },
            None if others.is_empty() => {
                GateResult::Yes { says: "No other server is up".to_owned(), evidence: json!({}) }
            }
            None => GateResult::not_yet(format!(
                "This server has seen no heartbeat from {} since K3s started",
                others.join(", ")
            )),
        },
        Err(why) => unchecked("Cluster membership", why),
    }
}

/// Describes which servers belong to a different etcd cluster than this one.
fn other_cluster(own: &EtcdFacts, peers: &[Peer]) -> Option<String> {
    let others: Vec<&str> = peers
        .iter()
        .filter(|(_, etcd)| etcd.as_ref().is_ok_and(|etcd| etcd.cluster.is_some() && etcd.cluster != own.cluster))
        .map(|(name, _)| name.as_str())
        .collect();
    let own = own.cluster.as_ref()?;
    (!others.is_empty()).then(|| {
        format!("This server is not in the same etcd cluster as {} (its etcd cluster ID is {own})", others.join(", "))
    })
}

/// The nodes that were ready before the run, and whose kubelets have not renewed their leases since K3s started here.
/// Servers that do not respond to Belay are ignored.
async fn unheard_nodes(
    cluster: &mut ClusterAccess,
    this_node: &str,
    state: &mut State,
    unresponsive: &[&str],
) -> Result<Vec<String>, String> {
    let api = cluster.api().await.map_err(|error| error.to_string())?;
    let current_leases = api.leases_renewed().await.map_err(|error| error.to_string())?;
    let Some(leases_at_start) = &state.leases else {
        state.leases = Some(current_leases);
        return Err("waiting for heartbeats from the other nodes".to_owned());
    };
    let known = cluster.before.cluster.iter().flat_map(|cluster| &cluster.nodes);
    let others =
        known.filter(|node| node.ready && node.name != this_node && !unresponsive.contains(&node.name.as_str()));
    let mut unheard: Vec<&KubeNode> =
        others.filter(|node| current_leases.get(&node.name) == leases_at_start.get(&node.name)).collect();
    // An agent may have left the cluster. A missing server may mean that this one has another datastore.
    if unheard.iter().any(|node| !node.is_server()) {
        let present = api.kube_nodes().await.map_err(|error| error.to_string())?;
        unheard.retain(|node| node.is_server() || present.iter().any(|it| it.name == node.name));
    }
    Ok(unheard.into_iter().map(|node| node.name.clone()).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn etcd(cluster: &str) -> EtcdFacts {
        let text = json!({
            "cluster": cluster, "server": null, "cluster_version": null, "storage": null, "members": [], "alarms": [],
            "healthy": true, "leader": true, "quota": null, "in_use": null,
        });
        serde_json::from_value(text).unwrap()
    }

    #[test]
    fn a_server_that_came_up_alone_is_told_from_one_that_is_silent() {
        let peers = |cluster| vec![("n2".to_owned(), Ok(etcd(cluster))), ("n3".to_owned(), Err("away".to_owned()))];
        assert_eq!(other_cluster(&etcd("c1"), &peers("c1")), None);
        let says = other_cluster(&etcd("c9"), &peers("c1")).unwrap();
        assert_eq!(says, "This server is not in the same etcd cluster as n2 (its etcd cluster ID is c9)");
    }
}
