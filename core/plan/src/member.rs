//! Plans the upgrade of a server that shares its datastore. A rollback keeps the data, and other servers may keep running while it is
//! down.

use belay_facts::{DatastoreKind, Facts, K3sVersion, KubeNode, NodeFacts, NodeRole, RollbackMode, Span};

use crate::measures::{Measures, USUAL_GATES_TIME, whole_seconds};
use crate::{Expect, Part, RollbackPlan, StepKind};

fn kube_nodes(facts: &Facts) -> impl Iterator<Item = &KubeNode> {
    facts.cluster.iter().flat_map(|cluster| &cluster.nodes)
}

fn kind_of(node: &NodeFacts) -> Option<DatastoreKind> {
    node.datastore.as_ref().map(|datastore| datastore.exact_kind())
}

/// How many members the embedded etcd of this node has; 0 if it has none.
pub(crate) fn count_etcd_members(node: &NodeFacts) -> usize {
    node.datastore.as_ref().and_then(|datastore| datastore.etcd.as_ref()).map_or(0, |etcd| etcd.members.len())
}

/// Whether some server has only etcd, or only the control plane.
fn is_split(facts: &Facts) -> bool {
    kube_nodes(facts).any(KubeNode::has_etcd) && kube_nodes(facts).any(|node| node.has_api() != node.has_etcd())
}

/// How many servers share the datastore of this node. 0 for an agent, 1 for a single server.
pub(crate) fn count_servers_sharing_data(facts: &Facts, node: &NodeFacts) -> usize {
    let in_cluster = kube_nodes(facts).filter(|node| node.is_server()).count();
    match (node.role, kind_of(node)) {
        (NodeRole::Agent | NodeRole::None, _) => 0,
        (_, Some(DatastoreKind::Sqlite) | None) => 1,
        (_, Some(DatastoreKind::Etcd)) if !is_split(facts) => count_etcd_members(node).max(1),
        _ => count_etcd_members(node).max(in_cluster).max(1),
    }
}

/// Whether the API stays available while this server is down. With two etcd members, neither has quorum alone.
pub(crate) fn keeps_api(facts: &Facts, node: &NodeFacts) -> bool {
    let has_other_api = kube_nodes(facts).any(|other| other.has_api() && other.ready && other.name != node.name);
    match kind_of(node) {
        Some(DatastoreKind::Sqlite) | None => false,
        Some(DatastoreKind::Etcd) => count_etcd_members(node) > 2 && (has_other_api || !is_split(facts)),
        Some(_) => has_other_api,
    }
}

/// The rollback mode of this node. `requested_mode` applies to a single server. For one of several servers, it only says whether
/// this is the last one with the old minor version of etcd.
pub(crate) fn rollback_mode_of(facts: &Facts, node: &NodeFacts, requested_mode: RollbackMode) -> RollbackMode {
    match count_servers_sharing_data(facts, node) {
        0 => RollbackMode::Swap,
        _ if kind_of(node).is_some_and(|kind| !kind.is_embedded()) => RollbackMode::External,
        1 => requested_mode,
        _ if requested_mode == RollbackMode::LastMember => requested_mode,
        _ => RollbackMode::Member,
    }
}

/// The steps that back this node up. An agent has none, nor has a server with only the control plane.
pub(crate) fn backup_steps(node: &NodeFacts) -> Vec<StepKind> {
    let has_data = kind_of(node).is_some_and(|kind| kind != DatastoreKind::External);
    if has_data { vec![StepKind::Backup, StepKind::ProveBackup] } else { Vec::new() }
}

impl Measures {
    pub(crate) fn expect_of_member(&self, keeps_api: bool) -> Expect {
        let restart = Span::seconds(3) + self.last_start();
        let of_single_server = self.expect();
        let api_gap = if keeps_api { Span::ZERO } else { whole_seconds(restart) };
        Expect { api_gap, ..of_single_server }
    }

    /// The rollback plan for a server with an external datastore. After a minor upgrade, the old version may be unable to read what the
    /// new one has stored (ADR 0009), so the plan also mentions the backup.
    pub(crate) fn rollback_of_external(&self, node: &NodeFacts, from: &K3sVersion, to: &K3sVersion) -> RollbackPlan {
        let (data, restore) = match kind_of(node) {
            Some(DatastoreKind::External) => ("etcd on other servers", "run `belay restore` on one of them"),
            Some(DatastoreKind::ExternalEtcd) => ("an external etcd", "restore the snapshot manually"),
            _ => ("an external database", "run `belay restore`"),
        };
        let (old, new) = (from.minor_name(), to.minor_name());
        let loses = if from.minor < to.minor {
            format!(
                "nothing, as only the binary is rolled back. If {old} cannot read what {new} has stored, {restore}, \
                 which discards all writes since the backup"
            )
        } else {
            "nothing".to_owned()
        };
        RollbackPlan {
            class: RollbackMode::External,
            estimate: whole_seconds(Span::seconds(3) + self.last_start() + USUAL_GATES_TIME),
            point_of_no_return: None,
            why: format!("the data is stored in {data}, so only the binary is rolled back"),
            loses,
        }
    }

    pub(crate) fn rollback_of_member(&self, class: RollbackMode, servers: usize, parts: &[Part]) -> RollbackPlan {
        let etcd = parts.iter().find(|part| part.name == "etcd").and_then(Part::moved);
        let is_last = class == RollbackMode::LastMember;
        let why = match etcd {
            Some((old, new)) if is_last => format!(
                "the last of {servers} servers with etcd {old}: when it starts etcd {new}, the etcd data on all \
                 servers is migrated to {new}, and {old} can no longer start on it. Until then the binary can be \
                 rolled back"
            ),
            None if is_last => format!(
                "the last of {servers} servers, and Belay cannot tell whether the release has a new etcd minor \
                 version. If it does, the etcd data on all servers is migrated when this server starts, and the old \
                 etcd can no longer start on it. Until then the binary can be rolled back"
            ),
            _ if servers == 1 => "other servers use its etcd, so only the binary is rolled back".to_owned(),
            _ => {
                format!("one of {servers} servers: the others have the same data, so only the binary is rolled back")
            }
        };
        RollbackPlan {
            class,
            estimate: whole_seconds(Span::seconds(3) + self.last_start() + USUAL_GATES_TIME),
            point_of_no_return: is_last.then(|| "start".to_owned()),
            why,
            loses: "nothing".to_owned(),
        }
    }
}
