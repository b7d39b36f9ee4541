//! Plans the rollback of a committed run, and the restore of one server. `restored_servers.rs` plans the restore of several servers.

use std::collections::BTreeMap;

use belay_facts::{DatastoreKind, Destination, Facts, K3sVersion, KubeNode, NodeFacts, NodeRole, RollbackMode, Span};
use belay_steps::{Earlier, Restorable};

use crate::cluster_planner::leads_etcd;
use crate::member::rollback_mode_of;
use crate::present::{changed_address_note, ensure_database_takes, ensure_same_name_and_addresses};
use crate::shared_data::{chart_obstacle, has_etcd, why_versions_differ};
use crate::{
    BinaryRestoreRequest, NodePlan, Part, Plan, Refusal, RestoreRequest, RestoreSource, Server, StepKind, Unread,
    binary_restore_plan, datastore_damage, earlier_node, plan_rollback, restore_plan, why_unreadable,
    with_earlier_cluster,
};

/// The earlier state of a server that is to be restored.
#[derive(Clone, Debug)]
pub struct EarlierState {
    pub copy: Restorable,
    /// The server as the copy's own metadata describes it.
    pub server: Earlier,
    /// The facts of the run that made the copy, since the cluster's API may no longer answer.
    pub facts: Option<Facts>,
}

/// A cluster to roll back or restore, and what its nodes have available for that.
#[derive(Clone, Debug)]
pub struct RollbackPlanner {
    /// The first node is the server through which Belay reaches the cluster. Planning a restore of earlier data updates these facts to
    /// those that its run will use.
    pub facts: Facts,
    /// How Belay reaches the nodes that are not this machine.
    pub ssh: BTreeMap<String, Destination>,
    /// The previous binary of each node on which only the binary is rolled back. If it has no path, it is in the coordinator's cache.
    pub binaries: BTreeMap<String, Restorable>,
    pub backup_to: Option<String>,
    pub soak: Span,
    pub date: jiff::civil::Date,
    /// Warnings from planning that must be shown to the user.
    pub warnings: Vec<String>,
}

/// The nodes on which only the binary is rolled back: agents, and each server of a multi-server cluster. `committed` holds the plans of
/// the nodes on which the run has committed, and `before` holds the run's facts. Without an API, no health check could verify these
/// nodes, so none are returned.
///
/// # Errors
/// If the servers of a multi-server cluster cannot be rolled back.
pub fn nodes_to_roll_back<'a>(
    committed: &[&'a NodePlan],
    before: Option<&Facts>,
    now: &Facts,
    without: &[String],
) -> Result<Vec<&'a str>, Refusal> {
    let member = committed.iter().find(|plan| plan.way_back.class.has_shared_datastore());
    let Some(cluster) = &now.cluster else {
        let Some(server) = member else { return Ok(Vec::new()) };
        return Err(match server.preconditions.touched.first() {
            Some(node) if server.way_back.class == RollbackMode::External && server.backs_up() => {
                Refusal::NoApiOnDatabase { run: server.id.clone(), binary: node.binary.clone() }
            }
            _ => Refusal::NoServerAnswers,
        });
    };
    if let Some(server) = member {
        // Check the running etcd, because the plan may not have known the etcd version of its release.
        let has_upgraded_last_member = committed.iter().any(|plan| plan.way_back.class == RollbackMode::LastMember);
        let etcd = before.map(|before| Part::etcd_between(before, now, has_upgraded_last_member));
        let is_sure = etcd.as_ref().is_some_and(|etcd| etcd.moved().is_some());
        if is_sure || has_upgraded_last_member && etcd.as_ref().is_none_or(Part::may_move) {
            let (run, old, new) = (server.id.clone(), server.from.clone(), server.to.clone());
            return Err(Refusal::EtcdMoved { run, old, new, is_sure });
        }
    }
    let runs_new_version =
        |plan: &NodePlan| cluster.nodes.iter().any(|it| it.name == plan.node() && it.kubelet != plan.from.tag());
    let plans_to_roll_back =
        committed.iter().filter(|plan| !plan.way_back.class.keeps_copy() && runs_new_version(plan));
    Ok(plans_to_roll_back.map(|plan| plan.node()).filter(|node| !without.contains(&node.to_lowercase())).collect())
}

/// The agents that were not part of the cluster during `run`, and are newer than the version before it.
#[must_use]
pub fn joined_agents<'a>(run: &Plan, now: &'a Facts, without: &[String]) -> Vec<&'a KubeNode> {
    let Some(first) = run.nodes.iter().min_by_key(|plan| &plan.from).filter(|plan| plan.from < plan.to) else {
        return Vec::new();
    };
    let has_joined = |node: &&KubeNode| {
        !node.is_server()
            && !first.preconditions.nodes.contains(&node.name)
            && !without.contains(&node.name.to_lowercase())
            && node.kubelet.parse::<K3sVersion>().is_ok_and(|version| version > first.from)
    };
    now.cluster.iter().flat_map(|cluster| &cluster.nodes).filter(has_joined).collect()
}

/// Whether K3s is running steadily. systemd's restart count includes restarts from long ago, so the age of the process counts too.
fn runs_steadily(node: &NodeFacts) -> bool {
    let has_lasted = node.process.as_ref().and_then(|process| process.age).is_some_and(|age| age >= Span::seconds(300));
    node.unit.as_ref().is_some_and(|unit| unit.active_state == "active" && (unit.restarts == 0 || has_lasted))
}

impl RollbackPlanner {
    /// The risk of a chart reinstall that Belay cannot prevent if the server keeps its data. `run` is the server's plan in the upgrade.
    #[must_use]
    pub fn chart_risk(&self, run: &NodePlan) -> Option<String> {
        chart_obstacle(&self.facts, self.facts.asked_node()?, run.add_ons.as_ref())
    }

    /// Verifies that the only server can start its earlier binary on the current data. `run` is its plan in the run that is rolled
    /// back, and `before` has the facts of that run.
    ///
    /// # Errors
    /// Why it cannot.
    pub fn ensure_data_can_stay(&self, run: &NodePlan, before: Option<&Facts>) -> Result<(), Refusal> {
        let server = self.server()?;
        let version = server.binary.as_ref().and_then(|binary| binary.version.as_ref());
        let keeps_etcd = run.way_back.class == RollbackMode::Binary
            || !has_etcd(server)
            || before.is_some_and(|before| !Part::etcd_between(before, &self.facts, true).may_move());
        let why = match version {
            None => Some("the k3s binary is missing or does not start".to_owned()),
            Some(_) if !run.has_step(StepKind::Swap) => Some("that run has replaced the datastore".to_owned()),
            Some(version) if *version != run.to => Some(format!("{} now runs {version}", server.name)),
            Some(_) if !keeps_etcd => Some("etcd may have migrated it to a new minor version".to_owned()),
            Some(_) => why_versions_differ(&run.from, &run.to)
                .or_else(|| datastore_damage(server).map(|damage| format!("the datastore {damage}"))),
        };
        why.map_or(Ok(()), |why| Err(Refusal::DataCannotStay { run: run.id.clone(), why }))
    }

    /// Whether a rollback replaces the server's data. A server that already runs its previous version again keeps all later writes.
    #[must_use]
    pub fn restores_datastore_by_default(&self, committed: &[&NodePlan]) -> bool {
        let now = self.facts.asked_node().and_then(|node| node.binary.as_ref()?.version.as_ref());
        committed.iter().any(|plan| plan.way_back.class.keeps_copy() && now != Some(&plan.from))
    }

    /// Fills in facts that could not be read, using those of the run that is rolled back.
    pub fn fill_unread_from(&mut self, then: Option<Facts>) {
        if let (Some(now), Some(then)) = (&mut self.facts.cluster, then.and_then(|then| then.cluster)) {
            *now = crate::present::fill_unread(std::mem::take(now), then, &self.facts.unread);
        }
    }

    /// Plans a rollback that leaves all data as they are. If the API is down, the cluster is taken from `before`, the facts of
    /// the run that is rolled back.
    ///
    /// # Errors
    /// If the facts of a node are incomplete.
    pub fn plan_binaries(&mut self, before: Option<Facts>) -> Result<Plan, Refusal> {
        let server = self.server()?;
        let is_stable = self.facts.cluster.is_some() && runs_steadily(server);
        let is_only_server = rollback_mode_of(&self.facts, server, RollbackMode::Binary) == RollbackMode::Binary;
        if is_only_server && let Some(earlier) = self.binaries.get(&server.name) {
            self.ensure_no_newer_agents(&server.name, &earlier.version)?;
        }
        self.facts.cluster = self.facts.cluster.take().or_else(|| before?.cluster);
        let (mut servers, agents): (Vec<NodePlan>, _) = self.binary_plans()?.into_iter().partition(NodePlan::is_server);
        for server in servers.iter_mut().filter(|plan| plan.way_back.class == RollbackMode::Binary && !is_stable) {
            server.drop_baseline();
            server.sign(self.date);
        }
        plan_rollback(self.servers(), servers, agents, 1, self.date)
    }

    /// Plans to restore the data of the only server, and to roll back the binaries of its agents.
    ///
    /// # Errors
    /// If the earlier server cannot run on this machine.
    pub fn plan_server(&mut self, earlier: &EarlierState) -> Result<Plan, Refusal> {
        if self.has_several_servers(earlier) {
            return Err(Refusal::OneOfSeveral { run: earlier.copy.run.clone() });
        }
        let server = self.server()?.clone();
        self.ensure_no_newer_agents(&server.name, &earlier.copy.version)?;
        if let Some(why) = why_unreadable(&server, &earlier.copy) {
            ensure_same_name_and_addresses(&server, &earlier.server)?;
            self.warnings.push(format!("{why}; Belay moves the remaining files aside and keeps them"));
            self.warnings.extend(changed_address_note(&server, &earlier.server));
        }
        let agents = self.binary_plans()?;
        self.facts = with_earlier_cluster(self.facts.clone(), &earlier.server, earlier.facts.clone());
        let plan = self.data_plan(&server, &earlier.copy, (&earlier.copy).into(), true)?;
        plan_rollback(self.servers(), vec![plan], agents, 1, self.date)
    }

    /// Verifies that the server can restore this state, as far as external datastores are concerned.
    ///
    /// # Errors
    /// If the earlier or the current state is in an external datastore, and Belay cannot restore the earlier state to the current
    /// datastore.
    pub fn ensure_database_takes(&self, earlier: &EarlierState) -> Result<(), Refusal> {
        ensure_database_takes(self.server()?, &earlier.copy)
    }

    /// Whether the earlier or the current state belongs to several servers. An external database always counts, because it may be
    /// shared.
    #[must_use]
    pub fn has_several_servers(&self, earlier: &EarlierState) -> bool {
        let etcd = self.facts.asked_node().and_then(|node| node.datastore.as_ref()?.etcd.as_ref());
        let is_split = earlier.copy.datastore == DatastoreKind::Etcd
            && earlier.server.machines.iter().any(|node| node.roles == ["control-plane"]);
        earlier.server.members.len().max(etcd.map_or(0, |etcd| etcd.members.len())) > 1
            || is_split
            || earlier.copy.datastore.is_sql_server()
    }

    /// Whether restoring the copy discards writes that someone may need. It does not if K3s is down and its data cannot be read: Belay
    /// then keeps the remaining files. An unreadable database may only be busy, and other servers may be writing to it.
    #[must_use]
    pub fn loses_writes(&self, copy: &Restorable) -> bool {
        let is_running = |node: &NodeFacts| node.unit.as_ref().is_some_and(|unit| unit.active_state == "active");
        copy.datastore.is_sql_server()
            || self.facts.asked_node().is_none_or(|node| why_unreadable(node, copy).is_none() || is_running(node))
    }

    fn ensure_no_newer_agents(&self, server: &str, to: &K3sVersion) -> Result<(), Refusal> {
        let nodes = self.facts.cluster.iter().flat_map(|cluster| &cluster.nodes);
        let unchanged_nodes = nodes.filter(|node| node.name != server && !self.binaries.contains_key(&node.name));
        let is_newer = |node: &&KubeNode| node.kubelet.parse::<K3sVersion>().is_ok_and(|it| it.minor > to.minor);
        let agents: Vec<String> = unchanged_nodes.filter(is_newer).map(|node| node.name.clone()).collect();
        if agents.is_empty() { Ok(()) } else { Err(Refusal::NewerAgents { agents, to: to.clone() }) }
    }

    pub(crate) fn server(&self) -> Result<&NodeFacts, Refusal> {
        self.facts.asked_node().ok_or(Refusal::Facts)
    }

    /// The servers in the facts. The first node counts as one even if nothing is left of its K3s installation.
    pub(crate) fn servers(&self) -> Vec<Server> {
        let servers =
            self.facts.nodes.iter().enumerate().filter(|(index, it)| *index == 0 || it.role != NodeRole::Agent);
        servers.map(|(_, it)| Server { name: it.name.clone(), ssh: self.ssh.get(&it.name).cloned() }).collect()
    }

    /// The plans that roll back only a binary. The etcd leader goes last, so that leadership is transferred only once.
    pub(crate) fn binary_plans(&self) -> Result<Vec<NodePlan>, Refusal> {
        let with_previous_binary =
            |node: &'_ NodeFacts| Some((leads_etcd(node), self.binaries.get_key_value(&node.name)?));
        let mut nodes: Vec<_> = self.facts.nodes.iter().filter_map(with_previous_binary).collect();
        nodes.sort_by_key(|(is_leader, (name, _))| (*is_leader, *name));
        let plan = |(_, (name, copy)): (bool, (&String, &Restorable))| {
            let (to, ssh) = (copy.version.clone(), self.ssh.get(name).cloned());
            let request = BinaryRestoreRequest { to, source: copy.into(), ssh, soak: self.soak, date: self.date };
            binary_restore_plan(&self.facts.of_node(name).ok_or(Refusal::Facts)?, request)
        };
        nodes.into_iter().map(plan).collect()
    }

    /// The plan that restores the data and the binary of one server from `copy`.
    pub(crate) fn data_plan(
        &self,
        node: &NodeFacts,
        copy: &Restorable,
        source: RestoreSource,
        backs_up: bool,
    ) -> Result<NodePlan, Refusal> {
        let request = RestoreRequest {
            to: copy.version.clone(),
            datastore: copy.datastore,
            source,
            ssh: self.ssh.get(&node.name).cloned(),
            backs_up,
            backup_to: self.backup_to.clone(),
            soak: self.soak,
            date: self.date,
            unread: why_unreadable(node, copy).and_then(|why| Some(Unread { why, earlier_k3s: earlier_node(copy)? })),
        };
        restore_plan(&self.facts.of_node(&node.name).ok_or(Refusal::Facts)?, request)
    }
}
