//! The current state of a server to which an earlier state is restored. The server may be broken or gone, or be a different machine.
//!
//! This module decides how much of the current state can still be read, and whether the earlier server can start here.

use belay_facts::{ClusterFacts, DatastoreKind, Digest, Facts, KubeNode, NodeFacts, NodeRole, Span, Unread};
use belay_steps::{Earlier, Restorable};

use crate::restored_servers::REVISION_MARGIN;
use crate::{NodePreconditions, Refusal};

/// Why the current state can be neither backed up nor rolled back to; `None` if it can.
#[must_use]
pub fn why_unreadable(node: &NodeFacts, copy: &Restorable) -> Option<String> {
    if node.unit.is_none() || node.role != NodeRole::Server {
        return Some("there is no K3s server on this machine".to_owned());
    }
    if node.binary.as_ref().is_none_or(|binary| binary.version.is_none()) {
        return Some("the k3s binary is missing or does not start".to_owned());
    }
    if node.helper.half_exchanged {
        return Some("a run was abandoned while it was replacing `server/`".to_owned());
    }
    if node.datastore.as_ref().is_some_and(|datastore| !can_restore_kind(node, datastore.exact_kind(), copy.datastore))
    {
        return Some("the current datastore type differs from the one in the backup".to_owned());
    }
    datastore_damage(node).map(|damage| format!("the current datastore {damage}"))
}

/// Whether a server with the `present` kind of datastore can take part in the restore of the `earlier` kind.
pub(crate) fn can_restore_kind(node: &NodeFacts, present: DatastoreKind, earlier: DatastoreKind) -> bool {
    present == earlier || node.has_only_control_plane() && earlier == DatastoreKind::Etcd
}

/// Fails if the earlier or the current state is in an external datastore, and this server cannot restore the earlier state to its
/// current datastore.
pub(crate) fn ensure_database_takes(node: &NodeFacts, copy: &Restorable) -> Result<(), Refusal> {
    let external = node.datastore.as_ref().and_then(|datastore| datastore.external.as_ref());
    let name = node.name.clone();
    match external {
        _ if copy.datastore == DatastoreKind::ExternalEtcd => {
            Err(Refusal::ExternalEtcd { snapshot: format!("{}/{}", copy.path, copy.datastore.stored_name()) })
        }
        None if copy.datastore.is_sql_server() => Err(Refusal::NoDatabase(name)),
        None => Ok(()),
        Some(external) if external.kind != copy.datastore => {
            Err(Refusal::Datastore { node: name, what: copy.what, run: copy.run.clone() })
        }
        Some(external) => {
            // A database that responds can be restored even if it has a problem, such as a lost table.
            let connection_problem = if external.version.is_none() { external.problem.clone() } else { None };
            let missing_permissions =
                (!external.lacks.is_empty()).then(|| format!("the database user lacks {}", external.lacks.join(", ")));
            let is_used_up = external.ids_left.is_some_and(|left| left < 2 * REVISION_MARGIN);
            let no_row_ids = is_used_up
                .then(|| "it has almost run out of row ids; start K3s once with KINE_SCHEMA_MIGRATION=1".to_owned());
            let why = external.missing_client.clone().or(connection_problem).or(missing_permissions).or(no_row_ids);
            why.map_or(Ok(()), |why| Err(Refusal::Database { node: name, address: external.address.clone(), why }))
        }
    }
}

/// What is wrong with the datastore of a server, as a clause; `None` if it is intact.
#[must_use]
pub fn datastore_damage(node: &NodeFacts) -> Option<String> {
    let Some(datastore) = &node.datastore else { return Some("is missing".to_owned()) };
    let is_read = match datastore.exact_kind() {
        DatastoreKind::Sqlite | DatastoreKind::Postgres | DatastoreKind::Mysql | DatastoreKind::ExternalEtcd => {
            // A database that does not respond may still be intact.
            let is_silent = datastore.external.as_ref().is_some_and(|external| external.version.is_none());
            is_silent || datastore.revision.is_some_and(|revision| revision > 0)
        }
        DatastoreKind::Etcd => datastore.etcd.is_some(),
        DatastoreKind::External => true,
    };
    match &datastore.integrity {
        _ if !is_read => Some("cannot be read".to_owned()),
        Some(result) if result != "ok" => Some(format!("is damaged: {}", result.lines().next().unwrap_or_default())),
        _ => None,
    }
}

/// The K3s installation to which the earlier state belongs, as the preconditions of a plan.
#[must_use]
pub fn earlier_node(copy: &Restorable) -> Option<NodePreconditions> {
    let node = copy.of.as_deref()?;
    Some(NodePreconditions {
        name: String::new(),
        version: copy.version.clone(),
        binary: node.binary.clone(),
        binary_digest: copy.binary_digest,
        unit: node.unit.clone(),
        unit_digest: Digest::of(b""),
        timeout_stop: if node.timeout_stop == Span::ZERO { Span::seconds(90) } else { node.timeout_stop },
        config_digest: None,
        data_dir: node.data_dir.clone(),
        datastore: copy.datastore,
        database: node.database.clone(),
    })
}

/// Replaces the cluster in the facts with that of the earlier state, because the health checks compare the restored server with it.
/// `facts_then` are the facts from the run that made the copy.
#[must_use]
pub fn with_earlier_cluster(mut facts: Facts, earlier: &Earlier, facts_then: Option<Facts>) -> Facts {
    // The earlier facts name an image for the canary pod. Only the same machine still has that image in its containerd.
    let same_machine = facts.asked_node().is_some_and(|node| node.unit.is_some());
    let mut cluster = match (facts.cluster.take(), facts_then.and_then(|then| then.cluster)) {
        (Some(now), Some(then)) => fill_unread(now, then, &facts.unread),
        (Some(now), None) => now,
        (None, Some(then)) if same_machine => then,
        (None, _) => ClusterFacts::default(),
    };
    if !earlier.cluster.is_empty() {
        cluster.id.clone_from(&earlier.cluster);
    }
    cluster.ca = Digest::of(earlier.credentials.server_ca.as_bytes());
    let current_nodes = std::mem::take(&mut cluster.nodes);
    let unknown = |name: &String| KubeNode { name: name.clone(), ..KubeNode::default() };
    let find_node =
        |name: &String| current_nodes.iter().find(|node| node.name == *name).cloned().unwrap_or_else(|| unknown(name));
    cluster.nodes = earlier.nodes.iter().map(find_node).collect();
    facts.cluster = Some(cluster);
    forget_etcd_cluster(&mut facts);
    facts
}

/// Fills in unread facts from earlier ones. A failed read must neither prevent a rollback nor remove a health check from its plan.
pub(crate) fn fill_unread(mut now: ClusterFacts, then: ClusterFacts, unread: &[Unread]) -> ClusterFacts {
    if unread.iter().any(|it| it.fact == "cluster.dns") {
        now.dns = then.dns;
    }
    now.workloads = now.workloads.or(then.workloads);
    now.charts = now.charts.or(then.charts);
    now.chart_jobs = now.chart_jobs.or(then.chart_jobs);
    now
}

/// Removes etcd's cluster id from the facts, because the restored etcd may get a different one.
pub(crate) fn forget_etcd_cluster(facts: &mut Facts) {
    facts
        .nodes
        .iter_mut()
        .filter_map(|node| node.datastore.as_mut()?.etcd.as_mut())
        .for_each(|etcd| etcd.cluster = None);
}

/// Fails on a machine where the earlier server would not start, or would become another node.
pub(crate) fn ensure_same_name_and_addresses(node: &NodeFacts, earlier: &Earlier) -> Result<(), Refusal> {
    if !earlier.named && !earlier.name.is_empty() && earlier.name != node.name {
        return Err(Refusal::OtherName { now: node.name.clone(), then: earlier.name.clone() });
    }
    earlier.needs.iter().try_for_each(|(address, by)| ensure_address(node, address, by))
}

/// Fails if the node is known to lack this address. `by` says what requires it: `etcd`, or the setting that names the address.
pub(crate) fn ensure_address(node: &NodeFacts, address: &String, by: &str) -> Result<(), Refusal> {
    let node_addresses = node.around.as_ref().and_then(|around| around.addresses.clone());
    // The facts leave out the addresses that every machine has.
    let is_loopback = address.parse::<core::net::IpAddr>().is_ok_and(|it| it.is_loopback());
    let Some(node_addresses) =
        node_addresses.filter(|node_addresses| !is_loopback && !node_addresses.contains(address))
    else {
        return Ok(());
    };
    let why = match by {
        "etcd" => "its etcd member is registered at this address".to_owned(),
        flag => format!("`{flag}` in its configuration specifies this address"),
    };
    Err(Refusal::OtherAddress { node: node.name.clone(), own: node_addresses, needs: address.clone(), why })
}

/// A note if this machine has none of the addresses under which agents and users reach the server.
pub(crate) fn changed_address_note(node: &NodeFacts, earlier: &Earlier) -> Option<String> {
    let node_addresses = node.around.as_ref()?.addresses.as_ref()?;
    if earlier.addresses.iter().any(|address| node_addresses.contains(address)) {
        return None;
    }
    let address = earlier.addresses.first()?;
    Some(format!(
        "agents and kubeconfigs reach this server at {address}, but this machine has {}. Assign it that address, or \
         update them",
        node_addresses.join(", ")
    ))
}
