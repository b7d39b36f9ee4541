//! The present state of a server to which an earlier state is restored. It may be broken or gone, or be another
//! machine.
//!
//! Decides what of the present can still be read, and whether the earlier server can start here.

use belay_facts::{
    CertificateFacts, ClusterFacts, DatastoreKind, Digest, EtcdFacts, Facts, K3sVersion, KubeNode, NodeFacts, NodeRole,
    Span,
};
use belay_node::{Earlier, Restorable};
use belay_plan::NodeMaterial;

use crate::error::CommandError;

/// Why the present state can neither be backed up nor be put back; `None` if it can.
pub fn why_unreadable(node: &NodeFacts, found: &Restorable) -> Option<String> {
    if node.unit.is_none() || node.role != NodeRole::Server {
        return Some("there is no K3s server on this machine".to_owned());
    }
    if node.binary.as_ref().is_none_or(|binary| binary.version.is_none()) {
        return Some("the k3s binary is missing or does not start".to_owned());
    }
    if node.helper.half_exchanged {
        return Some("a run was abandoned while it exchanged `server/`".to_owned());
    }
    let Some(datastore) = &node.datastore else {
        return Some("the present datastore is missing".to_owned());
    };
    if datastore.kind != found.datastore {
        return Some("the present datastore is of another kind than the one in the backup".to_owned());
    }
    let read = match datastore.kind {
        DatastoreKind::Sqlite => datastore.revision.is_some_and(|revision| revision > 0),
        DatastoreKind::Etcd => datastore.etcd.is_some(),
        DatastoreKind::External => false,
    };
    match &datastore.integrity {
        _ if !read => Some("the present datastore cannot be read".to_owned()),
        Some(result) if result != "ok" => {
            Some(format!("the present datastore is damaged: {}", result.lines().next().unwrap_or_default()))
        }
        _ => None,
    }
}

/// Whether K3s runs here. If it does, a restore loses writes, even if Belay cannot read the datastore.
pub fn k3s_is_active(node: &NodeFacts) -> bool {
    node.unit.as_ref().is_some_and(|unit| unit.active_state == "active")
}

/// The K3s installation to which the earlier state belongs, in the form of a plan.
pub fn earlier_node(found: &Restorable) -> Option<NodeMaterial> {
    let node = found.of.as_deref()?;
    Some(NodeMaterial {
        name: String::new(),
        version: found.version.clone(),
        binary: node.binary.clone(),
        binary_digest: found.binary_digest,
        unit: node.unit.clone(),
        unit_digest: Digest::of(b""),
        timeout_stop: if node.timeout_stop == Span::ZERO { Span::seconds(90) } else { node.timeout_stop },
        config_digest: None,
        data_dir: node.data_dir.clone(),
        datastore: found.datastore,
        database: node.database.clone(),
    })
}

/// The facts with the cluster of the earlier state, since the gates compare the restored server with that one.
/// `facts_then` are the facts from the run that made the copy.
pub fn with_earlier_cluster(mut facts: Facts, earlier: &Earlier, facts_then: Option<Facts>) -> Facts {
    // The earlier facts name an image for the test pod of a gate. Only the same machine still has it in its containerd.
    let same_machine = facts.nodes.first().is_some_and(|node| node.unit.is_some());
    let known = facts.cluster.take().or_else(|| facts_then.filter(|_| same_machine).and_then(|then| then.cluster));
    let mut cluster = known.unwrap_or_else(unknown_cluster);
    if !earlier.cluster.is_empty() {
        cluster.id.clone_from(&earlier.cluster);
    }
    cluster.ca = Digest::of(earlier.credentials.server_ca.as_bytes());
    let nodes_now = std::mem::take(&mut cluster.nodes);
    let nodes_then = earlier
        .nodes
        .iter()
        .map(|name| nodes_now.iter().find(|node| node.name == *name).cloned().unwrap_or_else(|| unknown_node(name)));
    cluster.nodes = nodes_then.collect();
    facts.cluster = Some(cluster);
    // If nothing is left of the old etcd, the restored one may get another cluster id.
    let etcd = facts.nodes.iter_mut().filter_map(|node| node.datastore.as_mut()?.etcd.as_mut());
    etcd.for_each(|etcd: &mut EtcdFacts| etcd.cluster = None);
    facts
}

fn unknown_cluster() -> ClusterFacts {
    ClusterFacts {
        id: String::new(),
        ca: Digest::of(b""),
        version: None,
        readiness: None,
        nodes: Vec::new(),
        workloads: None,
        dns: None,
        canary: None,
        deprecated_apis: None,
        upgrade_tools: None,
        chart_values: None,
        charts: None,
        chart_jobs: None,
        storage_classes: None,
        gateway_api: None,
        pods: None,
        unwatched: Vec::new(),
    }
}

fn unknown_node(name: &str) -> KubeNode {
    KubeNode {
        name: name.to_owned(),
        uid: String::new(),
        roles: Vec::new(),
        address: None,
        other_addresses: Vec::new(),
        kubelet: String::new(),
        runtime: String::new(),
        encryption: None,
        told: None,
        ready: false,
        unschedulable: false,
        pressure: Vec::new(),
        password: None,
        certificates: None::<Vec<CertificateFacts>>,
    }
}

/// Fails on a machine where the earlier server would not start or would become another node. The hint says what to
/// change.
pub fn ensure_same_name_and_addresses(node: &NodeFacts, earlier: &Earlier) -> Result<(), CommandError> {
    if !earlier.named && !earlier.name.is_empty() && earlier.name != node.name {
        return Err(CommandError::refused(format!(
            "this machine is called {}, but the server in the backup is called {}: with another name it would become another node",
            node.name, earlier.name
        ))
        .with_hint(format!("type hostnamectl set-hostname {}, then the same command again", earlier.name)));
    }
    let Some(own) = node.around.as_ref().and_then(|around| around.addresses.as_ref()) else { return Ok(()) };
    let missing: Vec<&(String, String)> = earlier.needs.iter().filter(|(address, _)| !own.contains(address)).collect();
    let Some((address, by)) = missing.first() else { return Ok(()) };
    let why = match by.as_str() {
        "etcd" => "etcd finds its server under this address".to_owned(),
        flag => format!("`{flag}` in its configuration names this address"),
    };
    Err(CommandError::refused(format!(
        "this machine has the addresses {}, and the server in the backup needs {address}: {why}",
        own.join(", ")
    ))
    .with_hint(format!("give this machine the address {address}, then the same command again")))
}

/// Fails if the restored server would be older than its agents, which Kubernetes does not allow. `go_back` has the
/// server and the agents that go back with it.
pub fn ensure_no_newer_agents(facts: &Facts, go_back: &[&str], to: &K3sVersion) -> Result<(), CommandError> {
    let nodes = facts.cluster.iter().flat_map(|cluster| &cluster.nodes);
    let others = nodes.filter(|node| !go_back.contains(&node.name.as_str()));
    let is_newer = |node: &&KubeNode| node.kubelet.parse::<K3sVersion>().is_ok_and(|version| version.minor > to.minor);
    let newer: Vec<&str> = others.filter(is_newer).map(|node| node.name.as_str()).collect();
    if newer.is_empty() {
        return Ok(());
    }
    Err(CommandError::refused(format!(
        "{} would be newer than the server, which would go back to {to}: Kubernetes does not allow that",
        newer.join(", ")
    ))
    .with_hint(format!("install {to} on the agents first, then type the same command again")))
}

/// A note if this machine has none of the addresses under which agents and users reach the server.
pub fn changed_address_note(node: &NodeFacts, earlier: &Earlier) -> Option<String> {
    let own = node.around.as_ref()?.addresses.as_ref()?;
    let lost = earlier.addresses.iter().all(|address| !own.contains(address));
    let address = earlier.addresses.first().filter(|_| lost)?;
    Some(format!(
        "agents and kubeconfigs reach this server at {address}, but this machine has {}. Give it that address, or change them",
        own.join(", ")
    ))
}
