//! The manifest of a backup: the list of its files.

use std::collections::BTreeMap;

use belay_facts::{BackupOrigin, DatastoreKind, Digest};
use serde::{Deserialize, Serialize};

/// The list of a backup's files. It is written last; the node's journal has its digest.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Manifest {
    pub taken_at_unix: u64,
    #[serde(default = "default_kind")]
    pub kind: DatastoreKind,
    /// Digest of the copy of the datastore.
    pub datastore: Digest,
    /// The digest of every other file, by its path in the backup.
    pub files: BTreeMap<String, Digest>,
    /// The target of everything that was a link on the node, by its path in the backup. If the target existed, its
    /// content is stored at this path.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub links: BTreeMap<String, String>,
    /// `None` in the backups of earlier versions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub origin: Option<BackupOrigin>,
}

/// Manifests from before Belay supported etcd do not name the kind.
fn default_kind() -> DatastoreKind {
    DatastoreKind::Sqlite
}

pub(crate) const MANIFEST: &str = "manifest.json";
