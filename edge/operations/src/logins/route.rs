//! Decides how each node of the cluster is reached.
//!
//! The first of these sources that applies is used: `--host`, Belay's existing link, the inventory, the enrolment, an entry for
//! the node's name in the OpenSSH configuration, and the node's address in the cluster.

use std::collections::{BTreeMap, BTreeSet};

use belay_facts::{ClusterFacts, Destination, ErrorCode, KubeNode, NodeRole, ensure_few_nodes};
use belay_node::{SshSettings, ssh_settings};

use super::inventory::key_file;
use super::options::NodeOptions;
use super::own_key::is_by_own_key;
use crate::error::Error;

/// The server from which Belay read the facts of the cluster.
#[derive(Clone, Copy, Debug)]
pub struct Known<'a> {
    pub name: &'a str,
    /// `None` for this machine.
    pub to: Option<&'a Destination>,
}

/// How a node is reached, and what the cluster says about it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Route {
    pub node: String,
    pub role: NodeRole,
    /// `None` for this machine.
    pub to: Option<Destination>,
    /// Belay has read the facts of this node by the same route already.
    pub is_known: bool,
    /// The kubelet has reported recently, so the machine is running.
    pub ready: bool,
    /// The version of K3s that the node has reported.
    pub version: String,
}

/// The routes to all nodes of the cluster that the user did not leave out.
pub async fn routes(options: &NodeOptions, cluster: &ClusterFacts, known: Known<'_>) -> Result<Vec<Route>, Error> {
    options.ensure_in_cluster(&cluster.nodes)?;
    ensure_few_nodes(cluster.nodes.len()).map_err(|error| Error::refused(ErrorCode::Unsupported, error))?;
    note_what_is_unused(options, cluster);
    let mut routes = Vec::new();
    for node in cluster.nodes.iter().filter(|node| !options.is_left_out(&node.name)) {
        let to = destination(options, node, known).await?;
        let is_server = node.roles.iter().any(|role| matches!(role.as_str(), "control-plane" | "master" | "etcd"));
        routes.push(Route {
            node: node.name.clone(),
            role: if is_server { NodeRole::Server } else { NodeRole::Agent },
            is_known: node.name == known.name && to.as_ref() == known.to,
            to,
            ready: node.ready,
            version: node.kubelet.clone(),
        });
    }
    ensure_different(&routes)?;
    Ok(routes)
}

/// Logs, once, the inventory's login settings for these nodes that Belay ignores.
fn note_what_is_unused(options: &NodeOptions, cluster: &ClusterFacts) {
    let Some(inventory) = &options.inventory else { return };
    let hosts = cluster.nodes.iter().filter_map(|node| inventory.host_of(node));
    let notes: BTreeSet<String> = hosts.flat_map(|host| host.unused()).chain(inventory.unread.clone()).collect();
    notes.iter().for_each(|note| log::info!("{inventory}: {note}"));
}

/// Returns the SSH destination of one node, in the order of precedence that the top of this file lists. `None` means this machine.
pub async fn destination(
    options: &NodeOptions,
    node: &KubeNode,
    known: Known<'_>,
) -> Result<Option<Destination>, Error> {
    let config = known.to.filter(|to| !is_by_own_key(to)).and_then(Destination::config);
    let with_config = |to: Destination| Some(to.with_config(config.map(str::to_owned)));
    if let Some(to) = options.hosts.get(&node.name.to_lowercase()) {
        return Ok(if is_by_own_key(to) { Some(to.clone()) } else { with_config(to.clone()) });
    }
    if node.name == known.name {
        return Ok(known.to.cloned());
    }
    let user = known.to.and_then(Destination::user);
    if let Some(inventory) = &options.inventory {
        if let Some(host) = inventory.host_of(node) {
            let to = host.destination(inventory, &format!("--host {}=", node.name))?;
            let wants_user =
                user.is_some() && to.user().is_none() && !Asked::about(to.host(), to.host(), config).await.names_user();
            return to
                .or_user(user.filter(|_| wants_user))
                .map(with_config)
                .map_err(|error| Error::refused(ErrorCode::InvalidInput, error));
        }
        if !options.enrolled.contains_key(&node.name) {
            log::info!("{inventory} has no host for {}; using its address", node.name);
        }
    }
    if let Some(to) = options.enrolled.get(&node.name).filter(|_| known.to.is_none_or(is_by_own_key)) {
        return Ok(Some(to.clone()));
    }
    let no_address = || {
        Error::refused(ErrorCode::PreconditionFailed, format!("the cluster reports no address for {}", node.name))
            .with_hint(format!("specify it: --host {}=[USER@]HOST", node.name))
    };
    let address = node.address.as_deref().ok_or_else(no_address)?;
    let to = Asked::about(&node.name, address, config).await.destination(&node.name, address, user);
    to.map(with_config).ok_or_else(no_address)
}

/// OpenSSH's effective settings for a node: by its name, by its address, and without any configuration.
struct Asked {
    by_name: Option<SshSettings>,
    by_address: Option<SshSettings>,
    by_default: Option<SshSettings>,
}

impl Asked {
    async fn about(name: &str, address: &str, config: Option<&str>) -> Self {
        let (by_name, by_address, by_default) = tokio::join!(
            ssh_settings(name, config),
            ssh_settings(address, config),
            ssh_settings(address, Some("none"))
        );
        Self { by_name, by_address, by_default }
    }

    /// Whether the configuration names a user for the address.
    fn names_user(&self) -> bool {
        self.by_address.as_ref().map(|it| &it.user) != self.by_default.as_ref().map(|it| &it.user)
    }

    /// Uses the name if the configuration maps it to a machine. Otherwise DNS may not resolve the name, so this uses the address,
    /// with the settings that are configured only for the name. `user` comes from `--node`, and has the lowest precedence.
    fn destination(&self, name: &str, address: &str, user: Option<&str>) -> Option<Destination> {
        let to: Destination = address.parse().ok()?;
        let user = user.filter(|_| !self.names_user());
        let (Some(by_name), Some(by_address), Some(defaults)) = (&self.by_name, &self.by_address, &self.by_default)
        else {
            return to.or_user(user).ok();
        };
        let has_own_proxy = by_name.proxy_command.is_some() && by_name.proxy_command != by_address.proxy_command;
        if has_own_proxy || !by_name.host.eq_ignore_ascii_case(name) {
            return name.parse().ok();
        }
        let own_user = Some(by_name.user.as_str()).filter(|own| *own != defaults.user && *own != by_address.user);
        let port = by_name.port.filter(|_| by_name.port != defaults.port && by_name.port != by_address.port);
        let own_keys =
            by_name.keys.iter().filter(|key| !by_address.keys.contains(key) && by_name.keys != defaults.keys);
        let jump = by_name.jump.clone().filter(|_| by_name.jump != by_address.jump);
        let key = own_keys.filter_map(|key| key_file(key)).next();
        to.with_port(port).with_key(key).with_jump(jump).ok()?.or_user(own_user.or(user)).ok()
    }
}

/// Fails if two nodes would be reached at the same address, since one of them would be upgraded twice.
fn ensure_different(routes: &[Route]) -> Result<(), Error> {
    let endpoint = |route: &Route| {
        route.to.as_ref().map(|to| (to.host().to_lowercase(), to.port().unwrap_or(22), to.jump().map(str::to_owned)))
    };
    let mut routes_by_endpoint = BTreeMap::new();
    for route in routes {
        if let Some(other) = routes_by_endpoint.insert(endpoint(route), route) {
            let at = route.to.as_ref().map_or_else(|| "this machine".to_owned(), ToString::to_string);
            return Err(Error::refused(
                ErrorCode::InvalidInput,
                format!("{} and {} cannot both be {at}", other.node, route.node),
            )
            .with_hint(format!("specify the correct address: --host {}=[USER@]HOST", route.node)));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests;
