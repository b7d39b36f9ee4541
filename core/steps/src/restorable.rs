use belay_facts::{CopyKind, DatastoreKind, Digest, K3sVersion};
use serde::{Deserialize, Serialize};

use crate::NodeTarget;

/// An earlier state of the server that the node still has, complete enough to be restored.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Restorable {
    pub what: CopyKind,
    /// The run that left it.
    pub run: String,
    /// The version that wrote it.
    pub version: K3sVersion,
    pub datastore: DatastoreKind,
    pub taken_at_unix: u64,
    /// The datastore's revision in this state.
    pub revision: u64,
    /// The path of this state.
    pub path: String,
    /// The path of that version's binary; its digest and size follow.
    pub binary: String,
    pub binary_digest: Digest,
    pub binary_size: u64,
    /// The K3s that this state belongs to, with the original places of its unit, binary and data.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub of: Option<Box<NodeTarget>>,
}

impl Restorable {
    /// When it was copied.
    #[must_use]
    pub fn taken_at(&self) -> jiff::Timestamp {
        jiff::Timestamp::from_second(i64::try_from(self.taken_at_unix).unwrap_or(0)).unwrap_or_default()
    }
}
