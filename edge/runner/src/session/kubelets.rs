//! The ways from servers to kubelets that an upgrade of this node breaks, and that K3s must open again.

use std::collections::{BTreeMap, BTreeSet};

use belay_cluster::Api;
use belay_facts::KubeNode;
use belay_node::Link;

use super::Session;
use crate::facts::admin_api::open_api;

/// A server asks this many kubelets. If it has lost its tunnels, they show it as well as a thousand.
const MAX_KUBELETS: usize = 50;

/// The API of each server, for the run of an agent; `None` if Belay could not log in there. Belay tries each login once,
/// because a firewall may take many for an attack.
pub(super) type ServerApis = BTreeMap<String, Option<(Link, Api)>>;

impl Session {
    /// Has a server ask the kubelets of the other nodes, and each server that of an agent. Returns the name of each way,
    /// with the reason if it is broken. A server that Belay does not reach is left out.
    ///
    /// `before` are the ways that were open before the stop, if K3s has been started since.
    pub async fn reach_kubelets(
        &mut self,
        before: Option<&BTreeSet<String>>,
    ) -> Result<Vec<(String, Option<String>)>, String> {
        let own = self.node().to_owned();
        let mut ways = Vec::new();
        if self.lacks_api() {
            // The canary pod proves the way from the only server.
            let servers = self.cluster.server.as_ref().map(|link| link.servers.clone()).filter(|all| all.len() > 1);
            for server in servers.unwrap_or_default() {
                if !self.server_apis.contains_key(&server.name) {
                    let opened = open_api(&server.name, server.destination.as_ref()).await.ok();
                    self.server_apis.insert(server.name.clone(), opened);
                }
                let Some(Some((_, api))) = self.server_apis.get(&server.name) else { continue };
                let why = api.reach_kubelets(vec![own.clone()]).await.into_iter().find_map(|(_, why)| why);
                // A server that does not answer at all says nothing about this agent.
                if why.is_some() && api.kube_nodes().await.is_err() {
                    self.server_apis.remove(&server.name);
                } else {
                    ways.push((format!("the tunnel from {}", server.name), why));
                }
            }
        } else if self.cluster.before.cluster.as_ref().is_some_and(|cluster| cluster.nodes.len() > 1) {
            let api = self.cluster.api().await.map_err(|error| error.to_string())?;
            let nodes = api.kube_nodes().await.map_err(|error| error.to_string())?;
            let answers = api.reach_kubelets(nodes_to_ask(nodes, &own, before)).await.into_iter();
            ways.extend(answers.map(|(node, why)| (way_to(&node), why)));
        }
        Ok(ways)
    }
}

fn way_to(node: &str) -> String {
    format!("the kubelet of {node}")
}

/// After the start it does not count whether a node is ready: one that the new version has cut off is soon not.
fn nodes_to_ask(nodes: Vec<KubeNode>, own: &str, before: Option<&BTreeSet<String>>) -> Vec<String> {
    let is_wanted = |node: &KubeNode| before.map_or(node.ready, |before| before.contains(&way_to(&node.name)));
    nodes
        .into_iter()
        .filter(|node| node.name != own && is_wanted(node))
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
        assert_eq!(nodes_to_ask(nodes(), "own", Some(&[way_to("cut-off"), way_to("deleted")].into())), ["cut-off"]);
    }
}
