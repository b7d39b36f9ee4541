//! Adds the facts of a cluster's other nodes to those of its server.

use std::collections::BTreeMap;

use belay_facts::{DatastoreFacts, DatastoreKind, Destination, Facts, KubeNode, NodeFacts};
use belay_runner::gather_passwords;

use super::link::open_link;
use super::options::NodeOptions;
use super::problem::refusal;
use super::reach::reach_each;
use crate::error::Error;

/// The facts without the nodes that the user left out, which may be switched off. The facts of the first server are kept, because
/// they also describe the cluster.
#[must_use]
pub fn without_left_out(facts: &Facts, options: &NodeOptions) -> Facts {
    let mut participants = facts.clone();
    let first = facts.asked_node().map(|node| node.name.clone());
    participants.nodes.retain(|node| Some(&node.name) == first.as_ref() || !options.is_left_out(&node.name));
    if let Some(cluster) = &mut participants.cluster {
        let login_options = options.with_all_servers(&cluster.nodes);
        cluster.nodes.retain(|node| Some(&node.name) == first.as_ref() || !login_options.is_left_out(&node.name));
    }
    participants
}

/// Logs in to all nodes of the cluster, and adds their facts. Returns how to reach each remote node. A single-node cluster needs no login.
pub async fn add_other_nodes(
    options: &NodeOptions,
    facts: &mut Facts,
    server: Option<&Destination>,
) -> Result<BTreeMap<String, Destination>, Error> {
    let nodes = || facts.cluster.iter().flat_map(|cluster| &cluster.nodes);
    let login_options =
        facts.cluster.as_ref().map_or_else(|| options.clone(), |it| options.with_all_servers(&it.nodes));
    // Count the queried server even if it is left out. Otherwise Belay would never log in to a cluster's only agent.
    let is_queried_server = |node: &KubeNode| facts.asked_node().is_some_and(|first| first.name == node.name);
    let has_other_nodes =
        nodes().filter(|node| is_queried_server(node) || !login_options.is_left_out(&node.name)).count() > 1;
    let mut ssh: BTreeMap<String, Destination> =
        facts.asked_node().zip(server).map(|(node, to)| (node.name.clone(), to.clone())).into_iter().collect();
    // If the servers share no datastore that Belay supports, a rule refuses them and explains why. Logging in would not help.
    let has_unsupported_datastore = |node: &NodeFacts| match node.datastore.as_ref().map(DatastoreFacts::exact_kind) {
        Some(DatastoreKind::Sqlite) => true,
        Some(DatastoreKind::External) => !node.has_only_control_plane(),
        _ => false,
    };
    let is_refused =
        nodes().filter(|node| node.has_api()).count() > 1 && facts.asked_node().is_some_and(has_unsupported_datastore);
    if !has_other_nodes || is_refused {
        if let Some(cluster) = facts.cluster.as_ref().filter(|cluster| !cluster.nodes.is_empty()) {
            options.ensure_in_cluster(&cluster.nodes)?;
        }
        return Ok(ssh);
    }
    let (reached, problems) = reach_each(&login_options, facts, server).await?;
    let (excluded_problems, problems): (Vec<_>, Vec<_>) =
        problems.into_iter().partition(|problem| options.is_left_out(&problem.node));
    if !problems.is_empty() {
        let count = reached.len() + problems.len();
        return Err(refusal(problems, count));
    }
    for problem in excluded_problems {
        log::info!(
            "{} cannot confirm that another server can be stopped safely, so it counts as down: {}",
            problem.node,
            problem.why
        );
    }
    for node in reached {
        if let Some(to) = node.to {
            ssh.insert(node.name, to);
        }
        facts.nodes.extend(node.inspected.map(|inspected| inspected.node));
    }
    ask_for_lost_passwords(facts, server).await?;
    Ok(ssh)
}

/// A node that has lost its password can rejoin only if the cluster no longer stores that password either.
pub async fn ask_for_lost_passwords(facts: &mut Facts, server: Option<&Destination>) -> Result<(), Error> {
    let others = facts.nodes.iter().skip(1);
    let lost = others.filter(|node| node.around.as_ref().is_some_and(|around| around.node_password == Some(false)));
    let lost: Vec<String> = lost.map(|node| node.name.clone()).collect();
    if !lost.is_empty()
        && let Some(cluster) = facts.cluster.as_mut()
    {
        gather_passwords(&mut open_link(server).await?, &lost, cluster).await;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::request::Nodes;

    /// The nodes by which Belay judges if all but `n1` are left out. `servers` says whether each other server is up.
    fn judged(servers: &[(&str, bool)]) -> Vec<String> {
        let base = include_str!("../../../../core/checks/fixtures/base.json");
        let mut facts = serde_json::from_str::<serde_json::Value>(base).unwrap()["facts"].take();
        let node = |name: &str, roles: &[&str], ready: bool| {
            json!({ "name": name, "uid": "", "roles": roles, "address": null, "kubelet": "v1.35.4+k3s1",
                "ready": ready, "unschedulable": false, "pressure": [] })
        };
        let roles = ["control-plane", "etcd"];
        let others = servers.iter().map(|(name, ready)| node(name, &roles, *ready));
        facts["cluster"]["nodes"] =
            [node("n1", &roles, true), node("agent-1", &[], true)].into_iter().chain(others).collect();
        let without = servers.iter().map(|(name, _)| (*name).to_owned()).chain(["Agent-1".to_owned()]).collect();
        let options = NodeOptions::read(&Nodes { without, ..Nodes::default() }).unwrap();
        let judged = without_left_out(&Facts::from_json(&facts.to_string()).unwrap(), &options);
        assert_eq!(judged.nodes.len(), 1);
        judged.cluster.unwrap().nodes.into_iter().map(|node| node.name).collect()
    }

    #[test]
    fn a_server_that_is_left_out_still_counts_for_etcd_while_it_is_up() {
        assert_eq!(judged(&[]), ["n1"]);
        assert_eq!(judged(&[("n2", true), ("n3", false)]), ["n1", "n2"]);
    }
}
