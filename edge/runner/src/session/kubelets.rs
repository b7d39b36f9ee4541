//! The ways from servers to kubelets that an upgrade of this node breaks, and that K3s must open again.

use super::Session;
use crate::facts::admin_api::open_api;

/// A server asks this many kubelets. If it has lost its tunnels, they show it as well as a thousand.
const MAX_KUBELETS: usize = 50;

impl Session {
    /// Has a server ask the kubelets of the other nodes that are ready, and each server that of an agent. Returns the name
    /// of each way, with the reason if it is broken. A server that Belay does not reach is left out.
    pub async fn reach_kubelets(&mut self) -> Result<Vec<(String, Option<String>)>, String> {
        let own = self.node().to_owned();
        let mut ways = Vec::new();
        if self.is_agent() {
            // The canary pod proves the way from the only server.
            let servers = self.cluster.server.as_ref().map(|link| link.servers.clone()).filter(|all| all.len() > 1);
            for server in servers.unwrap_or_default() {
                let Ok((_link, api)) = open_api(&server.name, server.destination.as_ref()).await else { continue };
                let answers = api.reach_kubelets(vec![own.clone()]).await.into_iter();
                ways.extend(answers.map(|(_, why)| (format!("the tunnel from {}", server.name), why)));
            }
        } else if self.cluster.before.cluster.as_ref().is_some_and(|cluster| cluster.nodes.len() > 1) {
            let api = self.cluster.api().await.map_err(|error| error.to_string())?;
            let nodes = api.kube_nodes().await.map_err(|error| error.to_string())?.into_iter();
            let others = nodes.filter(|node| node.ready && node.name != own).map(|node| node.name).take(MAX_KUBELETS);
            let answers = api.reach_kubelets(others.collect()).await.into_iter();
            ways.extend(answers.map(|(node, why)| (format!("the kubelet of {node}"), why)));
        }
        Ok(ways)
    }
}
