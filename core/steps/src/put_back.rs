//! The step `put-back` restores the previous binary and the rollback copy, which `keep` saved while K3s was stopped. The *abandoned*
//! data is what the new version left behind. Its writes are discarded, and listed as lost.

use std::collections::BTreeMap;

use belay_facts::{Author, Consequence, DataLink, Digest, Span};
use serde::{Deserialize, Serialize};

use crate::{Applies, Declaration, Idempotence, Op, Shown, StepKind};

/// Performs the rollback in mode `restore-datastore`. Each part runs only if it is not done yet, so the boot unit can finish the step
/// after a power failure.
pub(crate) const DECLARATION: Declaration = Declaration {
    title: "Restore the rollback copy",
    done: "Restored the rollback copy",
    applies: Applies::ONLY_IN_ROLLBACK,
    precondition: "K3s is stopped, the configuration has the token of the rollback copy, and that copy is no older than the backup",
    effect: "exchanges `server/` and binary with the rollback copy and the previous binary; raises the revision. Audit logs and etcd snapshots stay in place",
    proof: "inodes and digests, the revision, and a list of the objects that are lost",
    undo: "none: it is the last stage of a rollback",
    idempotence: Idempotence::ProbeThenDo,
    deadline: "as `keep`",
    lasts: |sizes| (StepKind::SaveRollbackCopy.declaration().lasts)(sizes),
    request: |inputs| Some(Op::PutBack(PutBack { seen: inputs.seen })),
    shows: &[
        Shown::objects("lost", "{} discarded, including K3s' own").as_detail(),
        Shown::number("revision", "revisions continue above {}").as_detail(),
        HISTORY_ERROR,
    ],
};

pub(crate) const HISTORY_ERROR: Shown = Shown::text("history-error", "{}");

/// Asks the node to exchange `server/` and the binary with the rollback copy and the previous binary.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PutBack {
    /// The highest revision that the coordinator has seen.
    pub seen: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct PutBackProof {
    /// Inode of `server/`, which is now the former rollback copy.
    pub server_inode: u64,
    /// Path of the directory with the abandoned version's data.
    pub abandoned: String,
    pub digest: Digest,
    /// New revisions start above this one.
    pub revision: u64,
    pub kept_revision: u64,
    /// `None` if the abandoned datastore could not be read.
    pub abandoned_revision: Option<u64>,
    pub links: Vec<DataLink>,
    /// The user's files that were carried over from the abandoned directory, relative to `server/`.
    pub carried: Vec<String>,
    /// Why some audit logs or etcd snapshots are only in the abandoned directory.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub history_error: Option<String>,
    /// False if the abandoned datastore could not be read to its end.
    pub lost_complete: bool,
    /// Whether the replaced datastore is unreadable or belongs to another cluster. If so, the later writes are unknown.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub present_lost: bool,
    pub lost: Vec<LostObject>,
    /// The number of additional lost objects, which are listed only in `lost.json` next to the node's journal.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub lost_unlisted: u64,
    /// Lost leases and events. They are frequent and unimportant, so there is only a count for each resource.
    pub uncounted: BTreeMap<String, u64>,
    pub took: Span,
}

/// The result without its list of objects, which is stored in `lost.json` next to the journal.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct PutBackSummary {
    pub server_inode: u64,
    pub abandoned: String,
    pub took_ms: u64,
}

/// An object that the abandoned version wrote or deleted.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct LostObject {
    /// Such as `configmaps` or `deployments`; for custom resources `group/resource`.
    pub resource: String,
    /// Empty for cluster-scoped objects.
    pub namespace: String,
    pub name: String,
    pub change: Change,
    /// The key in the datastore, which identifies objects whose key has an unusual form.
    pub key: String,
    /// `None` if the object does not identify its author, and in lists that earlier versions wrote.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub by: Option<Author>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub consequence: Option<Consequence>,
}

impl LostObject {
    #[must_use]
    pub fn author(&self) -> Author {
        self.by.unwrap_or_else(|| Author::by_name(&self.resource, &self.namespace, &self.name))
    }

    /// Whether a user wrote it, and it was still there at the end.
    #[must_use]
    pub fn can_be_applied(&self) -> bool {
        self.author() == Author::User && matches!(self.change, Change::Created | Change::Changed)
    }

    /// Such as `configmaps default/settings`; the key in the datastore if the object has no name.
    #[must_use]
    pub fn display(&self) -> String {
        match (self.name.is_empty(), self.namespace.is_empty()) {
            (true, _) => self.key.clone(),
            (false, true) => format!("{} {}", self.resource, self.name),
            (false, false) => format!("{} {}/{}", self.resource, self.namespace, self.name),
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, derive_more::Display)]
#[serde(rename_all = "kebab-case")]
#[display(rename_all = "kebab-case")]
pub enum Change {
    Created,
    Changed,
    Deleted,
    /// Created after the swap and deleted again.
    CameAndWent,
}

impl Change {
    /// What happens to the object when this change is discarded.
    #[must_use]
    pub const fn effect_of_restore(self) -> &'static str {
        match self {
            Self::Created => "deleted",
            Self::Changed => "reverted",
            Self::Deleted => "recreated",
            Self::CameAndWent => "stays deleted",
        }
    }
}

impl From<PutBackProof> for PutBackSummary {
    fn from(proof: PutBackProof) -> Self {
        Self { server_inode: proof.server_inode, abandoned: proof.abandoned, took_ms: proof.took.as_millis() }
    }
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde requires this signature")]
pub(crate) const fn is_zero(n: &u64) -> bool {
    *n == 0
}
