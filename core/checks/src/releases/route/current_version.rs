use belay_facts::{DatastoreKind, Facts, K3sVersion, KubeNode, NodeFacts};
use serde::Serialize;

use crate::releases::release::Releases;

/// The running version, from which an upgrade path begins.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub struct CurrentVersion {
    pub tag: K3sVersion,
    /// `None` if unknown. Belay then assumes embedded etcd, which has the strictest rules.
    pub datastore: Option<DatastoreKind>,
    /// The version of the running etcd, such as `3.5.21`, if the facts contain it.
    pub etcd: Option<String>,
}

impl CurrentVersion {
    /// Reads the running version from the facts. Returns `None` if they contain no K3s version.
    #[must_use]
    pub fn from_facts(facts: &Facts) -> Option<Self> {
        let tag = facts.oldest_version();
        let datastore = facts.nodes.iter().find_map(|node| node.datastore.as_ref());
        // A server with only the control plane uses the etcd of other servers, which comes with the same release.
        let is_split = facts.nodes.iter().any(NodeFacts::has_only_control_plane);
        let is_api_only = facts.api.is_some();
        let reported = match &facts.cluster {
            Some(cluster) if is_api_only => cluster
                .nodes
                .iter()
                .filter_map(KubeNode::reported_datastore)
                .find(|kind| *kind != DatastoreKind::External),
            _ => None,
        };
        Some(Self {
            tag: tag.or_else(|| facts.cluster.as_ref()?.version.clone())?,
            datastore: datastore
                .map(|datastore| if is_split { DatastoreKind::Etcd } else { datastore.kind })
                .or(reported),
            etcd: datastore.and_then(|datastore| datastore.etcd.as_ref()?.server.clone()),
        })
    }

    /// Whether the upgrade path must obey etcd's rules about upgrades.
    #[must_use]
    pub fn has_etcd(&self) -> bool {
        self.datastore.is_none_or(|kind| kind == DatastoreKind::Etcd)
    }

    /// Returns the version of etcd: from the tables, or otherwise from the running process, or else a lower bound. The tables
    /// come first, because a replaced binary may still run the old etcd until K3s restarts. Another rule reports that.
    #[must_use]
    pub fn etcd(&self, releases: &Releases) -> Option<String> {
        releases.look_up(&self.tag).etcd.or_else(|| self.etcd.clone()).or_else(|| releases.at_least(&self.tag).etcd)
    }
}
