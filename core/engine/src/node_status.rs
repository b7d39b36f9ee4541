//! The state of a node, as `belay status` reports it.

use belay_facts::{Facts, K3sVersion, KubeNode, NodeFacts, NodeRole};
use belay_plan::datastore_damage;
use serde::Serialize;

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub struct NodeStatus {
    pub name: String,
    pub is_server: bool,
    pub version: Option<K3sVersion>,
    pub state: NodeState,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum NodeState {
    Ready,
    NotReady,
    /// K3s is running or starting, but its API server does not respond.
    NoApi,
    Stopped,
    /// A run has stopped K3s, or the start interlock prevents K3s from starting.
    HeldDown,
    DatastoreDamaged,
    /// The external database does not respond, or refuses the login.
    DatabaseAway,
    /// The external database responds, but kine's table is missing or empty. This affects all servers.
    DatabaseDamaged,
    /// No API server is available to report the state.
    Unknown,
}

impl NodeStatus {
    /// The status of the node that Belay has queried directly.
    #[must_use]
    pub fn from_facts(node: &NodeFacts, facts: &Facts) -> Self {
        let is_server = node.role != NodeRole::Agent;
        let is_running =
            node.unit.as_ref().is_some_and(|unit| matches!(unit.active_state.as_str(), "active" | "activating"));
        // `None` if the API did not respond.
        let is_ready_in_api =
            facts.cluster.as_ref().map(|cluster| cluster.nodes.iter().all(|it| it.name != node.name || it.ready));
        let database = node.datastore.as_ref().and_then(|it| it.external.as_ref());
        let state = match is_ready_in_api {
            _ if !is_running && (node.helper.open_run.is_some() || node.helper.half_exchanged) => NodeState::HeldDown,
            None if database.is_some_and(|it| it.version.is_none() && it.problem.is_some()) => NodeState::DatabaseAway,
            None if database.is_some() && datastore_damage(node).is_some() => NodeState::DatabaseDamaged,
            // One read of a busy datastore may fail while its API serves.
            None if is_server && datastore_damage(node).is_some() => NodeState::DatastoreDamaged,
            Some(_) if node.datastore.as_ref().and_then(|it| it.integrity.as_ref()).is_some_and(|it| it != "ok") => {
                NodeState::DatastoreDamaged
            }
            _ if !is_running => NodeState::Stopped,
            Some(true) => NodeState::Ready,
            Some(false) => NodeState::NotReady,
            None if is_server => NodeState::NoApi,
            None => NodeState::Unknown,
        };
        Self {
            name: node.name.clone(),
            is_server,
            version: node.binary.as_ref().and_then(|it| it.version.clone()),
            state,
        }
    }

    /// The status of another node. `is_current` means that `node` was read from the API just now, and not before an earlier run.
    #[must_use]
    pub fn from_api(node: &KubeNode, is_current: bool) -> Self {
        let state = if node.ready { NodeState::Ready } else { NodeState::NotReady };
        Self {
            name: node.name.clone(),
            is_server: node.roles.iter().any(|role| matches!(role.as_str(), "control-plane" | "etcd")),
            version: if is_current { node.kubelet.parse().ok() } else { None },
            state: if is_current { state } else { NodeState::Unknown },
        }
    }
}
