//! What a check knows if it has only the Kubernetes API, and no access to a node.

use serde::{Deserialize, Serialize};

use crate::{Cgroup, ComponentSetting, ConfigFacts, DatastoreKind, KubeNode, NodeRole};

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ApiView {
    /// The name of the kubeconfig's context.
    pub context: String,
    /// The host and port of the API.
    pub server: String,
    /// Sorted by name. Empty if the API refused to list them.
    pub nodes: Vec<ReportedNode>,
    /// The reads that the API denied. These facts are also listed in [`crate::Facts::unread`].
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub denied: Vec<DeniedRead>,
}

/// What a node reports about itself in its Node object and through its kubelet.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ReportedNode {
    pub name: String,
    pub arch: Option<String>,
    pub kernel: Option<String>,
    pub os: Option<String>,
    pub cgroup: Option<Cgroup>,
    /// The settings of the running kubelet that rules use. `None` if the kubelet could not be queried.
    pub kubelet_settings: Option<Vec<ComponentSetting>>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct DeniedRead {
    /// The name of the fact, as rules use it.
    pub fact: String,
    /// The missing permission, in the form that `kubectl auth can-i` accepts.
    pub permission: String,
}

impl ApiView {
    /// The fact that is listed as unread if a kubelet could not be queried.
    pub const KUBELETS: &str = "api.nodes.kubelet_settings";

    /// Whether the user lacks a permission for this fact.
    #[must_use]
    pub fn is_denied(&self, fact: &str) -> bool {
        self.denied.iter().any(|denied| denied.fact == fact)
    }
}

impl KubeNode {
    #[must_use]
    pub fn role(&self) -> NodeRole {
        if self.is_server() { NodeRole::Server } else { NodeRole::Agent }
    }

    /// The configuration of the running K3s, if it has reported one.
    #[must_use]
    pub fn reported_config(&self) -> Option<ConfigFacts> {
        Some(ConfigFacts { keys: self.told.clone()?, ..ConfigFacts::default() })
    }

    /// The datastore of a server. K3s masks `datastore-endpoint`, which may refer to a database server or to an SQLite file.
    #[must_use]
    pub fn reported_datastore(&self) -> Option<DatastoreKind> {
        if self.roles.iter().any(|role| role == "etcd") {
            return Some(DatastoreKind::Etcd);
        }
        if !self.is_server() {
            return None;
        }
        let config = self.reported_config()?;
        let is_set = |key| config.last(key).is_some_and(|value| !value.is_empty());
        if config.is_on("disable-etcd") {
            Some(DatastoreKind::External)
        } else if is_set("datastore-endpoint") {
            None
        } else if config.is_on("cluster-init") || is_set("server") {
            Some(DatastoreKind::Etcd)
        } else {
            Some(DatastoreKind::Sqlite)
        }
    }
}
