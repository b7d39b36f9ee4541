use belay_cluster::ClusterError;
use belay_facts::{Facts, KubeNode};

use super::Expectation;
use crate::session::{ClusterAccess, NodeInfo};

/// Whether every server runs the expected version or is past it. Only then do all servers have that version's charts.
pub async fn all_have_version(
    cluster: &mut ClusterAccess,
    node: &NodeInfo,
    expected: &Expectation,
) -> Result<bool, ClusterError> {
    if !node.is_member {
        return Ok(true);
    }
    let nodes = cluster.api().await?.kube_nodes().await?;
    Ok(behind(&nodes, &node.name, expected).next().is_none())
}

/// The other servers that do not run the expected version yet.
pub fn behind<'a>(
    nodes: &'a [KubeNode],
    this_node: &'a str,
    expected: &'a Expectation,
) -> impl Iterator<Item = &'a KubeNode> {
    servers(nodes).filter(move |server| server.name != this_node && !has_version(server, expected))
}

/// Whether a server had the expected version before this run, because an earlier one stopped halfway.
pub fn one_had_version(before: &Facts, expected: &Expectation) -> bool {
    let nodes = before.cluster.as_ref().map(|cluster| cluster.nodes.as_slice());
    servers(nodes.unwrap_or_default()).any(|server| has_version(server, expected))
}

fn servers(nodes: &[KubeNode]) -> impl Iterator<Item = &KubeNode> {
    nodes.iter().filter(|node| node.roles.iter().any(|role| role == "control-plane"))
}

fn has_version(server: &KubeNode, expected: &Expectation) -> bool {
    server.kubelet.parse::<belay_facts::K3sVersion>().is_ok_and(|version| {
        if expected.is_earlier { version <= expected.version } else { version >= expected.version }
    })
}
