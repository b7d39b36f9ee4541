//! Finds the agents that the user has chosen as canaries.

use belay_facts::{ErrorCode, Facts};
use belay_runner::nodes_with_labels;

use crate::context::Context;
use crate::error::Error;

/// Each entry of `wanted` is an agent's name, or a label selector with `=`. A typo must not make another node the canary.
pub async fn find_canaries(context: &Context, wanted: &[String], facts: &Facts) -> Result<Vec<String>, Error> {
    let nodes = facts.cluster.iter().flat_map(|cluster| &cluster.nodes);
    let is_server = |role: &String| role == "control-plane" || role == "etcd";
    let agents: Vec<String> =
        nodes.filter(|node| !node.roles.iter().any(is_server)).map(|node| node.name.clone()).collect();
    let mut canaries = Vec::new();
    for entry in wanted.iter().map(|entry| entry.trim()) {
        let mut found = if entry.contains('=') {
            nodes_with_labels(context.node(), entry).await?.ok_or_else(|| {
                Error::refused(ErrorCode::PermissionDenied, "your SSH key is not permitted to read node labels")
                    .with_hint("specify the canary by name: --canary NODE")
            })?
        } else {
            entry.split(',').map(|name| name.trim().to_lowercase()).collect()
        };
        let requested_count = found.len();
        found.retain(|name| agents.contains(name));
        if found.is_empty() || !entry.contains('=') && found.len() < requested_count {
            let available = if agents.is_empty() {
                "it has no agents".to_owned()
            } else {
                format!("its agents are {}", belay_report_model::names(&agents))
            };
            return Err(Error::refused(
                ErrorCode::InvalidInput,
                format!("the canary `{entry}` is not an agent in this upgrade; {available}"),
            )
            .with_hint("list the nodes: k3s kubectl get nodes --show-labels"));
        }
        canaries.extend(found);
    }
    Ok(canaries)
}
