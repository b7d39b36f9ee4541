//! What the objects in a datastore say about their cluster and its nodes.

use belay_objects::{Field, Object};

use crate::datastore::{Datastore, DatastoreError};

const STATUS: Field = Field(3, "status");
const ADDRESSES: Field = Field(5, "addresses");
const TYPE: Field = Field(1, "type");
const ADDRESS: Field = Field(2, "address");
/// The roles for which K3s gives its servers a label.
const ROLES: [&str; 2] = ["control-plane", "etcd"];

#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct StoredCluster {
    /// The UID of the namespace kube-system; empty if there is none.
    pub id: String,
    pub nodes: Vec<StoredNode>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct StoredNode {
    pub name: String,
    pub roles: Vec<String>,
    /// Its internal and external addresses.
    pub addresses: Vec<String>,
    /// The internal ones alone.
    pub internal: Vec<String>,
}

impl StoredCluster {
    pub(crate) fn read(datastore: &Datastore) -> Result<Self, DatastoreError> {
        let mut cluster = Self { id: datastore.cluster_id()?, nodes: Vec::new() };
        let nodes = datastore.below("/registry/minions/")?;
        cluster.nodes = nodes.iter().filter_map(|(_, value)| StoredNode::read(value)).collect();
        cluster.nodes.sort_unstable_by(|a, b| a.name.cmp(&b.name));
        Ok(cluster)
    }

    /// The node with this name, or else the last server, or else the first node.
    pub(crate) fn node(&self, name: &str) -> Option<&StoredNode> {
        let named = self.nodes.iter().find(|node| node.name == name);
        named.or_else(|| self.nodes.iter().rfind(|node| !node.roles.is_empty())).or(self.nodes.first())
    }
}

impl StoredNode {
    fn read(value: &[u8]) -> Option<Self> {
        let node = Object::decode(value).ok()?;
        let (mut addresses, mut internal) = (Vec::new(), Vec::new());
        for address in node.body().get(STATUS).into_iter().flat_map(|status| status.all(ADDRESSES)) {
            let (Some(kind), Some(text)) = (address.get(TYPE), address.get(ADDRESS)) else { continue };
            let text = text.text().into_owned();
            if kind.raw() == b"InternalIP" {
                internal.push(text.clone());
            }
            if matches!(kind.raw(), b"InternalIP" | b"ExternalIP") {
                addresses.push(text);
            }
        }
        let has_role = |role: &&str| node.meta().label(&format!("node-role.kubernetes.io/{role}")).is_some();
        Some(Self {
            name: String::from_utf8_lossy(node.meta().name).into_owned(),
            roles: ROLES.into_iter().filter(has_role).map(str::to_owned).collect(),
            addresses,
            internal,
        })
    }
}
