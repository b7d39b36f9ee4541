//! The plan for all nodes of a cluster: a [`NodePlan`] for each node, and the order of the nodes.
//!
//! A single server is treated as a cluster with one node. `file.rs` defines the file formats. `belay-engine` decides which node may
//! proceed at a given moment.

use std::collections::BTreeSet;

use belay_facts::{Destination, Digest, K3sVersion};
use serde::{Deserialize, Serialize};

use crate::{CLUSTER_FORMAT, FORMAT, Goal, Lint, NodePlan, Refusal};

/// What a run does on each node of a cluster, and in which order. It is immutable, like a [`NodePlan`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields, remote = "Self")]
pub struct Plan {
    pub belay: String,
    /// The date and the first 4 hex digits of the digest. The plan of each node and the run have the same id.
    pub id: String,
    pub to: K3sVersion,
    /// The server on which the user ran Belay, or which `--node` named. Belay reads the state of the agents from its API.
    pub server: Server,
    /// All servers, if the cluster has several. Before Belay stops one, it checks each of the others.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub servers: Vec<Server>,
    /// The groups in which the nodes are stopped. A group begins when every node of the one before has committed.
    pub order: Vec<Group>,
    pub nodes: Vec<NodePlan>,
    /// The nodes that the user left out.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub without: Vec<String>,
    /// SHA-256 of the canonical JSON of this plan without `digest` and without any `id`.
    pub digest: Digest,
}

/// The server of a cluster, and how Belay reaches it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct Server {
    pub name: String,
    /// `None` if it is the machine on which the plan was made.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ssh: Option<Destination>,
}

/// Nodes that are stopped one after another, or several at a time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct Group {
    /// The name of the group, such as `etcd`, `server`, `servers`, `canary` or `agents`.
    pub name: String,
    pub nodes: Vec<String>,
    /// How many of them may be stopped at the same time.
    pub at_once: usize,
    /// Whether the next node may begin while one soaks. Only agents do that, after their canaries.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub overlaps: bool,
}

/// A rule that the plan of a cluster breaks.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ClusterLint {
    /// The plan of this node breaks a rule of its own.
    #[error("{0}: {1}")]
    Node(String, Lint),
    /// The groups do not have every node exactly once.
    #[error("its order does not list every node exactly once")]
    Order,
    /// An agent would be newer than its server for a while, which Kubernetes does not allow.
    #[error("its order makes the agent {0} newer than a server")]
    NewerAgent(String),
    /// A group would stop several servers at once, or allows no node to be stopped at all.
    #[error("its group {0} must stop at least one node at a time, and at most one server")]
    ServersAtOnce(String),
    /// The plans of the nodes belong to different clusters, versions or runs.
    #[error("the plan of {0} is for another cluster, version or run")]
    Mixed(String),
    #[error("its id `{0}` does not match its digest")]
    Id(String),
}

impl Plan {
    /// The plan for several nodes. The groups must name each of them once.
    pub(crate) fn of_nodes(
        to: K3sVersion,
        servers: Vec<Server>,
        nodes: Vec<NodePlan>,
        order: Vec<Group>,
        without: Vec<String>,
        date: jiff::civil::Date,
    ) -> Result<Self, Refusal> {
        let belay = CLUSTER_FORMAT.to_owned();
        let id = String::new();
        let server = servers.first().cloned().ok_or(Refusal::Facts)?;
        let servers = if servers.len() > 1 { servers } else { Vec::new() };
        Ok(Self { belay, id, to, server, servers, order, nodes, without, digest: Digest::of(b"") }.signed(date))
    }

    /// The plan for a cluster that has one node, or in which the run touches only one.
    #[must_use]
    pub fn of_one(node: NodePlan) -> Self {
        let name = node.work.group.clone();
        let nodes = vec![node.work.node.clone()];
        Self {
            belay: node.belay.clone(),
            id: node.id.clone(),
            to: node.to.clone(),
            server: Server { name: node.work.node.clone(), ssh: node.ssh.clone() },
            servers: Vec::new(),
            order: vec![Group { name, nodes, at_once: 1, overlaps: false }],
            digest: node.digest,
            nodes: vec![node],
            without: Vec::new(),
        }
    }

    /// Encrypts every copy of a backup to these public keys. This changes the plan's digest and id.
    #[must_use]
    pub fn encrypted_to(mut self, keys: &[String], date: jiff::civil::Date) -> Self {
        if keys.is_empty() || !self.nodes.iter().any(NodePlan::backs_up) {
            return self;
        }
        for node in self.nodes.iter_mut().filter(|node| node.backs_up()) {
            node.encrypt_to = keys.to_vec();
        }
        self.signed_again(date)
    }

    /// Whether the run touches only the one server of its cluster.
    #[must_use]
    pub fn is_single_server(&self) -> bool {
        self.belay == FORMAT
    }

    /// The goal of the plan, which is the same for all its nodes.
    #[must_use]
    pub fn goal(&self) -> Goal {
        self.nodes.first().map(|node| node.goal).unwrap_or_default()
    }

    /// The plan of this node.
    #[must_use]
    pub fn node(&self, name: &str) -> Option<&NodePlan> {
        self.nodes.iter().find(|plan| plan.node() == name)
    }

    /// All rules that this plan breaks.
    #[must_use]
    pub fn lint(&self) -> Vec<ClusterLint> {
        let mut lints = Vec::new();
        if !self.id.ends_with(&format!("-{}", self.digest.short(4))) {
            lints.push(ClusterLint::Id(self.id.clone()));
        }
        for plan in &self.nodes {
            let node_lints = plan.lint().into_iter().filter(|lint| !matches!(lint, Lint::Id(_)));
            lints.extend(node_lints.map(|lint| ClusterLint::Node(plan.node().to_owned(), lint)));
            let same_cluster = self.nodes.first().is_some_and(|first| first.cluster == plan.cluster);
            // Nodes that are rolled back may have had different versions, and those that reboot keep theirs.
            let same_version = plan.to == self.to || matches!(plan.goal, Goal::Restore | Goal::Reboot);
            if !same_cluster || !same_version || plan.id != self.id || plan.content_digest() != plan.digest {
                lints.push(ClusterLint::Mixed(plan.node().to_owned()));
            }
        }
        let ordered: Vec<&str> = self.order.iter().flat_map(|group| &group.nodes).map(String::as_str).collect();
        let named: BTreeSet<&str> = ordered.iter().copied().collect();
        let planned: BTreeSet<&str> = self.nodes.iter().map(NodePlan::node).collect();
        if named != planned || ordered.len() != self.nodes.len() {
            lints.push(ClusterLint::Order);
        }
        let is_server = |node: &str| self.node(node).is_some_and(NodePlan::is_server);
        // Servers that are restored together go first, because in their current state they may not respond to any agent.
        let is_restored_together = |node: &str| self.node(node).is_some_and(NodePlan::is_restored_together);
        // A server gets a newer version before its agents, and an older one after them.
        let is_downgrade = !ordered.iter().any(|node| is_restored_together(node))
            && self.nodes.iter().any(|plan| is_server(plan.node()) && plan.to < plan.from);
        let newer_agent = ordered.iter().enumerate().find(|(index, node)| {
            let (before, after) = ordered.split_at(*index);
            let wrong_side = if is_downgrade { before } else { after };
            let keeps_version = self.node(node).is_some_and(|plan| plan.goal == Goal::Reboot);
            !is_server(node) && !keeps_version && wrong_side.iter().any(|other| is_server(other))
        });
        lints.extend(newer_agent.map(|(_, node)| ClusterLint::NewerAgent((*node).to_owned())));
        for group in &self.order {
            let must_be_stopped_alone = |node: &String| is_server(node) && !is_restored_together(node);
            if group.at_once == 0
                || (group.at_once > 1 || group.overlaps) && group.nodes.iter().any(must_be_stopped_alone)
            {
                lints.push(ClusterLint::ServersAtOnce(group.name.clone()));
            }
        }
        lints
    }
}
