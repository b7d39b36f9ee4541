//! The step `rebuild` builds, from a backup or a rollback copy, the `server/` directory that the step `restore` will put in place.

use belay_facts::{CopyKind, Span};
use serde::{Deserialize, Serialize};

use crate::{Applies, DatastoreMark, Declaration, Idempotence, Op, RelocatedDatastoreCopy, Run, Shown, Sizes};

/// Prepares the earlier state and reads it back while K3s is still running, so that K3s is down only for the exchange.
pub(crate) const DECLARATION: Declaration = Declaration {
    title: "Prepare the earlier state",
    done: "Prepared the earlier state",
    applies: Applies::always(&[Run::Restore, Run::RestoreAside]),
    precondition: "the rollback copy or backup that is to be restored is unchanged, and its datastore is of the kind that the plan names",
    effect: "builds a `server/` of the earlier state beside the live one; writes unit and configuration if they are missing",
    proof: "inode of the new directory; size, time, digest and revision of its datastore",
    undo: "`release` removes the new directory",
    idempotence: Idempotence::ProbeThenDo,
    deadline: "60 s + slow disk",
    lasts: |sizes| Span::seconds(60) + Sizes::slow_write_time(sizes.datastore.saturating_mul(3)),
    request: |inputs| {
        let (what, run) = inputs.earlier.clone()?;
        Some(Op::Rebuild(Rebuild { what, run, together: inputs.together.clone() }))
    },
    shows: &[
        Shown::bytes("bytes", "{}"),
        Shown::number("revision", "revision {}").as_detail(),
        Shown::text("path", "in {}").as_detail(),
    ],
};

/// Asks the node to build the `server` directory of an earlier state next to the live one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rebuild {
    pub what: CopyKind,
    /// The run that made the copy.
    pub run: String,
    /// Set if several servers are restored at the same time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub together: Option<MultiServerRestore>,
}

/// A restore of several servers from the same backup. They either share an external database, or form a new etcd cluster together. The
/// old members do not know the new cluster, so a server that kept its old data can neither join nor disturb it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct MultiServerRestore {
    /// The name of the node that gets this request.
    pub own: String,
    /// The server of which the backup was taken.
    pub backup_of: String,
    /// All servers that take part, except control-plane-only servers. No other server is a member of the new cluster.
    pub servers: Vec<String>,
    /// The revisions of the new cluster continue above this one. It is the same on all servers, because their datastores
    /// must be equal.
    pub revision: u64,
}

impl MultiServerRestore {
    /// Whether the backup was taken of the node that gets this request. If not, the node takes only the datastore from it,
    /// and keeps its own certificates and files.
    #[must_use]
    pub fn is_own_backup(&self) -> bool {
        self.own == self.backup_of
    }
}

/// Evidence that the `server` directory to restore is complete.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct RebuildProof {
    /// `<data-dir>/server.belay-<run>.restore`.
    pub path: String,
    pub inode: u64,
    pub mark: DatastoreMark,
    pub revision: u64,
    pub bytes: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub apart: Option<RelocatedDatastoreCopy>,
}
