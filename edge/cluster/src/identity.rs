use k8s_openapi::api::core::v1::Namespace;
use serde::{Deserialize, Serialize};

use crate::{Api, ClusterError, Read};

/// Identifies the data that a server serves. If the UID has changed, the server has the data of another cluster. This
/// happens after an interrupted restore: K3s then starts with an empty datastore, and everything else looks ready and
/// healthy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Identity {
    /// UID of the namespace `kube-system`.
    pub id: String,
    /// The names of the nodes, sorted.
    pub nodes: Vec<String>,
}

impl Api {
    pub async fn identity(&self) -> Result<Identity, ClusterError> {
        let (id, nodes) = tokio::try_join!(self.cluster_id(), self.nodes())?;
        let nodes = nodes.into_iter().filter_map(|node| node.metadata.name).collect();
        Ok(Identity { id, nodes })
    }

    pub async fn cluster_id(&self) -> Result<String, ClusterError> {
        let read = Read::KubeSystem;
        let namespaces = kube::Api::<Namespace>::all(self.client.clone());
        let namespace = self.ask(read.action(), namespaces.get("kube-system")).await;
        let namespace = namespace.map_err(|error| error.with_missing_right(&read.right("")))?;
        let missing = || ClusterError::Unreadable { asking: read.action().to_owned(), why: "it has no UID".to_owned() };
        namespace.metadata.uid.ok_or_else(missing)
    }
}
