//! The connections from servers to kubelets that an upgrade of this node breaks, and that K3s must open again.

use std::collections::{BTreeMap, BTreeSet};

use belay_cluster::Api;
use belay_facts::KubeNode;
use belay_node::Link;

use crate::facts::admin_api::open_api;
use crate::session::{ClusterAccess, NodeInfo};

/// The maximum number of kubelets that a server contacts. This is enough to show whether it has lost its tunnels.
const MAX_KUBELETS: usize = 50;

/// The API of each server, for the run of an agent; `None` if Belay could not log in there. Belay tries each login
/// once, because a firewall may treat repeated logins as an attack.
pub(super) type ServerApis = BTreeMap<String, Option<(Link, Api)>>;

/// On a server, tests its connections to the kubelets of the other nodes. On an agent, tests the connection from each
/// server to its kubelet. Returns the name of each connection, with the reason if it is broken. A server that Belay
/// cannot reach is skipped.
///
/// `before` has the connections that worked before the stop, if K3s has been started since.
pub(super) async fn reach_kubelets(
    cluster: &mut ClusterAccess,
    node: &NodeInfo,
    server_apis: &mut ServerApis,
    before: Option<&BTreeSet<String>>,
) -> Result<Vec<(String, Option<String>)>, String> {
    let mut connections = Vec::new();
    if node.lacks_api {
        // With only one server, the canary pod tests this connection.
        let servers = if cluster.api_servers().len() > 1 { cluster.api_servers() } else { &[] };
        for server in servers {
            if !server_apis.contains_key(&server.name) {
                let opened = open_api(&server.name, server.destination.as_ref()).await.ok();
                server_apis.insert(server.name.clone(), opened);
            }
            let Some(Some((_, api))) = server_apis.get(&server.name) else { continue };
            let why = api.reach_kubelets(vec![node.name.clone()]).await.into_iter().find_map(|(_, why)| why);
            // If the server does not respond at all, the failure says nothing about this agent.
            if why.is_some() && api.kube_nodes().await.is_err() {
                server_apis.remove(&server.name);
            } else {
                connections.push((format!("the tunnel from {}", server.name), why));
            }
        }
    } else if cluster.before.cluster.as_ref().is_some_and(|cluster| cluster.nodes.len() > 1) {
        let api = cluster.api().await.map_err(|error| error.to_string())?;
        let nodes = api.kube_nodes().await.map_err(|error| error.to_string())?;
        let answers = api.reach_kubelets(nodes_to_ask(nodes, &node.name, before)).await.into_iter();
        connections.extend(answers.map(|(node, why)| (connection_name(&node), why)));
    }
    Ok(connections)
}

fn connection_name(node: &str) -> String {
    format!("the kubelet of {node}")
}

/// After the start, readiness is ignored, because a node that the new version has cut off soon becomes unready.
fn nodes_to_ask(nodes: Vec<KubeNode>, this_node: &str, before: Option<&BTreeSet<String>>) -> Vec<String> {
    let is_wanted = |node: &KubeNode| before.map_or(node.ready, |before| before.contains(&connection_name(&node.name)));
    nodes
        .into_iter()
        .filter(|node| node.name != this_node && is_wanted(node))
        .map(|node| node.name)
        .take(MAX_KUBELETS)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_that_was_reached_is_asked_although_it_is_not_ready_any_more() {
        let node = |(name, ready): (&str, bool)| {
            let node = serde_json::json!({ "name": name, "uid": name, "roles": [], "kubelet": "", "ready": ready,
                "unschedulable": false, "pressure": [] });
            serde_json::from_value(node).unwrap()
        };
        let nodes = || Vec::from([("own", true), ("up", true), ("cut-off", false)].map(node));
        assert_eq!(nodes_to_ask(nodes(), "own", None), ["up"]);
        assert_eq!(
            nodes_to_ask(nodes(), "own", Some(&[connection_name("cut-off"), connection_name("deleted")].into())),
            ["cut-off"]
        );
    }
}
