//! Makes the plan for all nodes of a cluster: a plan for each node from `planner.rs`, and the order of the nodes.

use std::collections::BTreeMap;

use belay_checks::Finding;
use belay_facts::{Destination, Facts, K3sVersion, Mutant, NodeFacts, NodeRole, mutated};

use crate::member::{count_etcd_members, count_servers_sharing_data};
use crate::waves::groups_of_upgrade;
use crate::{Group, NodePlan, Plan, PlanRequest, Refusal, RollbackMode, Server, plan};

/// What the user asked for, for all nodes.
#[derive(Clone, Debug)]
pub struct ClusterRequest {
    /// The part that is the same for every node. Its `ssh` is ignored.
    pub each: PlanRequest,
    /// How Belay reaches the nodes that are not this machine.
    pub ssh: BTreeMap<String, Destination>,
    /// The agents that the user wants to upgrade first.
    pub canaries: Vec<String>,
    /// How many agents may be stopped at the same time, after the canaries.
    pub at_once: usize,
    /// The nodes that the user left out.
    pub without: Vec<String>,
}

/// Makes the plan for upgrading all nodes. It omits nodes that already have the version, so the same request completes an upgrade that
/// an earlier run or another tool started.
///
/// # Errors
/// The refusal says what prevents the plan.
pub fn plan_cluster(facts: &Facts, findings: &[Finding], request: &ClusterRequest) -> Result<Plan, Refusal> {
    let mut included: Vec<&NodeFacts> =
        facts.nodes.iter().filter(|node| !request.without.contains(&node.name)).collect();
    // K3s transfers etcd's leadership when the leader stops. If the leader is upgraded last, that happens only once.
    included.sort_by_key(|node| (node.has_only_etcd(), leads_etcd(node), &node.name));
    let of_role = |role: NodeRole| included.iter().copied().filter(move |node| node.role == role);
    let servers = of_role(NodeRole::Server).count();
    if servers > 1 && of_role(NodeRole::Server).any(|node| count_servers_sharing_data(facts, node) < servers) {
        return Err(Refusal::Servers(servers));
    }
    let to = &request.each.to;
    // Another tool may have upgraded some nodes beyond this target. They stay unchanged.
    let is_upgrade = facts.oldest_version().is_some_and(|oldest| oldest < *to);
    let is_newer_than_target = |node: &NodeFacts| is_upgrade && version_of(node).is_some_and(|version| version > to);
    let last_with_old_etcd = last_with_old_etcd(facts, of_role(NodeRole::Server), &request.each);
    let mut plans: Vec<NodePlan> = Vec::new();
    let mut nothing_to_do = None;
    for node in of_role(NodeRole::Server).chain(of_role(NodeRole::Agent)).filter(|node| !is_newer_than_target(node)) {
        let facts = facts.of_node(&node.name).ok_or(Refusal::Facts)?;
        let is_last = last_with_old_etcd == Some(&node.name);
        let class = if is_last { RollbackMode::LastMember } else { request.each.class };
        let each = PlanRequest { ssh: request.ssh.get(&node.name).cloned(), class, ..request.each.clone() };
        match plan(&facts, findings, &each) {
            Ok(plan) => plans.push(plan),
            Err(refusal @ Refusal::NothingToDo { .. }) => nothing_to_do = nothing_to_do.or(Some(refusal)),
            Err(refusal) => return Err(refusal),
        }
    }
    // The first node in the facts is the server through which Belay reached the cluster.
    let servers: Vec<Server> = facts
        .nodes
        .iter()
        .filter(|node| node.role == NodeRole::Server)
        .map(|node| Server { name: node.name.clone(), ssh: request.ssh.get(&node.name).cloned() })
        .collect();
    let is_planned = |node: &&NodeFacts| plans.iter().any(|plan| plan.node() == node.name);
    let agents: Vec<&NodeFacts> = of_role(NodeRole::Agent).filter(is_planned).collect();
    let mut order = groups_of_servers(servers.len(), plans.iter().filter(|plan| plan.is_server()));
    order.extend(groups_of_upgrade(&agents, &request.canaries, request.at_once));
    for plan in plans.iter_mut().filter(|plan| order.iter().any(|group| group.overlaps_with_next(plan.node()))) {
        plan.soak_only_own_node();
        plan.sign(request.each.date);
    }
    match (plans.len(), nothing_to_do) {
        (0, Some(refusal)) => Err(refusal),
        (0, None) => Err(Refusal::Facts),
        (1, _) if agents.is_empty() && plans.iter().all(|plan| !plan.way_back.class.has_shared_datastore()) => {
            plans.pop().map(Plan::of_one).ok_or(Refusal::Facts)
        }

        _ => Plan::of_nodes(to.clone(), servers, plans, order, request.without.clone(), request.each.date),
    }
}

fn version_of(node: &NodeFacts) -> Option<&K3sVersion> {
    node.binary.as_ref()?.version.as_ref()
}

pub(crate) fn leads_etcd(node: &NodeFacts) -> bool {
    let etcd = node.datastore.as_ref().and_then(|datastore| datastore.etcd.as_ref());
    etcd.is_some_and(|etcd| etcd.leads == Some(true))
}

/// The server after whose start all etcd members may have a new minor version. `None` if etcd is known to keep its minor version, or if
/// a server that the user left out keeps the old one.
fn last_with_old_etcd<'a>(
    facts: &Facts,
    servers: impl Iterator<Item = &'a NodeFacts>,
    request: &PlanRequest,
) -> Option<&'a String> {
    let may_change_minor = request.parts.iter().any(|part| part.name == "etcd" && part.may_move());
    let mut servers: Vec<&NodeFacts> = servers.filter(|node| count_etcd_members(node) > 0).collect();
    servers.sort_by_key(|node| node.has_api());
    let members = facts.nodes.iter().map(count_etcd_members).max().unwrap_or(0);
    let last = servers.iter().rfind(|node| version_of(node).is_none_or(|version| *version < request.to))?;
    (may_change_minor && count_servers_sharing_data(facts, last) > 1 && servers.len() == members).then_some(&last.name)
}

/// Makes the plan that rolls a cluster back to its previous version. No agent may be newer than its server, so the agents go first,
/// unless the previous version is the newer one. `servers` starts with the server whose API reports on the agents, and `of_servers`
/// holds the plans of the servers to roll back.
///
/// # Errors
/// If there is no node to roll back.
pub fn plan_rollback(
    servers: Vec<Server>,
    of_servers: Vec<NodePlan>,
    agents: Vec<NodePlan>,
    at_once: usize,
    date: jiff::civil::Date,
) -> Result<Plan, Refusal> {
    if let ([plan], []) = (of_servers.as_slice(), agents.as_slice())
        && !plan.way_back.class.has_shared_datastore()
    {
        return Ok(Plan::of_one(plan.clone()));
    }
    let names: Vec<&str> = agents.iter().map(NodePlan::node).collect();
    let mut order: Vec<Group> = groups_of_agents(&names, at_once).collect();
    if let Some(plan) = of_servers.first() {
        let is_downgrade = plan.to < plan.from;
        let index = if is_downgrade && !mutated(Mutant::RollBackServersFirst) { order.len() } else { 0 };
        order.splice(index..index, groups_of_servers(servers.len(), of_servers.iter()));
    }
    // A run stores its cluster-wide data under the first node of its plan.
    let nodes: Vec<NodePlan> = of_servers.into_iter().chain(agents).collect();
    let to = nodes.first().map(|plan| plan.to.clone()).ok_or(Refusal::Facts)?;
    Plan::of_nodes(to, servers, nodes, order, Vec::new(), date)
}

/// Makes the plan that restores several servers at the same time. Agents with a newer version follow.
///
/// # Errors
/// If there is no server to restore.
pub fn plan_whole_restore(
    servers: Vec<Server>,
    of_servers: Vec<NodePlan>,
    agents: Vec<NodePlan>,
    without: Vec<String>,
    date: jiff::civil::Date,
) -> Result<Plan, Refusal> {
    let to = of_servers.first().map(|plan| plan.to.clone()).ok_or(Refusal::Facts)?;
    let names: Vec<&str> = of_servers.iter().map(NodePlan::node).collect();
    let of_agents: Vec<&str> = agents.iter().map(NodePlan::node).collect();
    let together = group(group_of_servers(names.len()), &names, names.len());
    let order = together.into_iter().chain(groups_of_agents(&of_agents, 1)).collect();
    let nodes = of_servers.into_iter().chain(agents).collect();
    Plan::of_nodes(to, servers, nodes, order, without, date)
}

const fn group_of_servers(count: usize) -> &'static str {
    if count > 1 { "servers" } else { "server" }
}

/// Orders etcd-only servers first. In an upgrade, an API server may need the newer etcd. In a rollback, their kubelets must not stay
/// newer than the API server.
fn groups_of_servers<'a>(count: usize, plans: impl Iterator<Item = &'a NodePlan> + Clone) -> Vec<Group> {
    let node_names = |only_etcd: bool| -> Vec<&str> {
        plans.clone().filter(|plan| plan.has_only_etcd() == only_etcd).map(NodePlan::node).collect()
    };
    group("etcd", &node_names(true), 1)
        .into_iter()
        .chain(group(group_of_servers(count), &node_names(false), 1))
        .collect()
}

/// One agent as the canary, followed by the others.
fn groups_of_agents(agents: &[&str], at_once: usize) -> impl Iterator<Item = Group> + use<> {
    let (canary, others) = agents.split_at(agents.len().min(1));
    group("canary", canary, 1).into_iter().chain(group("agents", others, at_once.max(1)))
}

/// `None` if there are no such nodes.
fn group(name: &str, nodes: &[&str], at_once: usize) -> Option<Group> {
    let node_names = || nodes.iter().map(|node| (*node).to_owned()).collect();
    (!nodes.is_empty()).then(|| Group { name: name.to_owned(), nodes: node_names(), at_once, overlaps: false })
}
