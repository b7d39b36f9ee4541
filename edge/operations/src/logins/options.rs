//! The options `--host`, `--inventory` and `--without`, before Belay knows the cluster.

use std::collections::{BTreeMap, BTreeSet};

use belay_facts::{Destination, KubeNode};
use belay_plan::Plan;

use super::inventory::Inventory;
use super::own_key::{OwnKey, is_by_own_key};
use crate::context::Context;
use crate::error::{Detail, Error};
use crate::request::Nodes;
use crate::root::is_root;

/// The user's options for the nodes of the cluster. Names are in lower case, as in Kubernetes.
#[derive(Clone, Debug, Default)]
pub struct NodeOptions {
    pub(super) hosts: BTreeMap<String, Destination>,
    pub(super) inventory: Option<Inventory>,
    /// The nodes that accept Belay's own key from this server.
    pub(super) enrolled: BTreeMap<String, Destination>,
    without: BTreeSet<String>,
}

impl NodeOptions {
    /// Reads the options, the inventory and the enrolment. Commands call this first, since it needs no node.
    pub fn with_enrolment(context: &Context, nodes: &Nodes) -> Result<Self, Error> {
        let mut options = Self::read(nodes)?;
        if is_root() {
            let key = OwnKey::of(&context.state);
            // A damaged file must not prevent a restore that uses the user's own logins.
            let enrolment = key.enrolment().inspect_err(|error| log::warn!("{}", error.message)).unwrap_or_default();
            for node in enrolment.nodes.keys().filter(|node| enrolment.is_on && enrolment.reaches(node)) {
                options.enrolled.insert(node.clone(), key.destination(node)?);
            }
        }
        Ok(options)
    }

    /// Reads only the user's options, without the enrolment.
    pub fn read(nodes: &Nodes) -> Result<Self, Error> {
        let mut hosts = BTreeMap::new();
        for (node, to) in &nodes.hosts {
            let node = node.to_lowercase();
            if let Some(first) = hosts.insert(node.clone(), to.clone()).filter(|first| first != to) {
                return Err(Error::usage(format!("--host specifies two addresses for {node}: {first} and {to}"))
                    .with_hint(format!("specify only one: --host {node}={first}")));
            }
        }
        let inventory = nodes.inventory.as_deref().map(Inventory::read).transpose()?;
        Ok(Self {
            hosts,
            inventory,
            without: nodes.without.iter().map(|node| node.to_lowercase()).collect(),
            ..Self::default()
        })
    }

    /// Options that reach the nodes of a plan as the plan specifies. All other nodes are left out.
    pub fn of_plan(plan: &Plan) -> Self {
        let servers = plan.servers.iter().filter_map(|server| Some((server.name.to_lowercase(), server.ssh.clone()?)));
        let nodes = plan.nodes.iter().filter_map(|node| Some((node.node().to_lowercase(), node.ssh.clone()?)));
        Self {
            hosts: servers.chain(nodes).collect(),
            without: plan.without.iter().cloned().collect(),
            ..Self::default()
        }
    }

    /// Restricts the options to these nodes. The plan supplies any login that the options do not specify.
    #[must_use]
    pub fn for_nodes(mut self, names: &[&str], plan: &Plan, cluster: &[KubeNode]) -> Self {
        let is_selected = |name: &str| names.iter().any(|one| one.eq_ignore_ascii_case(name));
        // Belay also queries the other servers.
        let needs_login =
            |name: &str| is_selected(name) || plan.servers.iter().any(|it| it.name.eq_ignore_ascii_case(name));
        for (node, to) in Self::of_plan(plan).hosts.into_iter().filter(|(node, _)| needs_login(node)) {
            // Belay's own key may have been removed since planning. If it still exists, the enrolment provides the same login.
            if self.inventory.is_none() && !is_by_own_key(&to) {
                self.hosts.entry(node).or_insert(to);
            }
        }
        self.hosts.retain(|node, _| needs_login(node) && cluster.iter().any(|it| it.name.eq_ignore_ascii_case(node)));
        self.without.extend(cluster.iter().map(|node| node.name.to_lowercase()).filter(|node| !is_selected(node)));
        self
    }

    /// Adds each server that the user left out but that is up. Before another server is stopped, it must confirm that the cluster
    /// stays available without that one.
    #[must_use]
    pub fn with_all_servers(&self, cluster: &[KubeNode]) -> Self {
        let servers = || cluster.iter().filter(|node| node.is_server());
        let mut options = self.clone();
        if servers().count() > 1 {
            for node in servers().filter(|node| node.ready) {
                options.without.remove(&node.name.to_lowercase());
            }
        }
        options
    }

    /// Drops the options for all nodes other than these.
    #[must_use]
    pub fn only_for(mut self, nodes: &[KubeNode]) -> Self {
        let is_listed = |name: &str| nodes.iter().any(|node| node.name.eq_ignore_ascii_case(name));
        self.hosts.retain(|node, _| is_listed(node));
        self.without.retain(|node| is_listed(node));
        self
    }

    /// Restricts the options to these nodes, even if the user has left them out.
    #[must_use]
    pub fn reaching_only(&self, names: &[String], cluster: &[KubeNode]) -> Self {
        let others = cluster.iter().filter(|node| !names.contains(&node.name));
        Self { without: others.map(|node| node.name.to_lowercase()).collect(), ..self.clone() }.only_for(cluster)
    }

    pub fn is_left_out(&self, node: &str) -> bool {
        self.without.contains(&node.to_lowercase())
    }

    /// The nodes that the user left out.
    pub fn left_out(&self) -> Vec<String> {
        self.without.iter().cloned().collect()
    }

    /// Fails if an option names a node that the cluster does not have.
    pub fn ensure_in_cluster(&self, nodes: &[KubeNode]) -> Result<(), Error> {
        let named =
            self.hosts.keys().map(|node| ("--host", node)).chain(self.without.iter().map(|node| ("--without", node)));
        for (option, name) in named {
            if !nodes.iter().any(|node| node.name.to_lowercase() == *name) {
                let node_names: Vec<&str> = nodes.iter().map(|node| node.name.as_str()).collect();
                return Err(Error::usage(format!("{option} {name}: the cluster has no such node"))
                    .with_hint(format!("specify one of its nodes: {}", node_names.join(", ")))
                    .with_detail(Detail::UnknownNode));
            }
        }
        Ok(())
    }
}
