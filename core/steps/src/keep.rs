//! The step `keep` saves the rollback copy: an exact copy of K3s' `server/` directory, taken while K3s is stopped. `pre-copy` may have
//! copied most of it already, and `put-back` restores it.

use belay_facts::{DataLink, Digest, Span};
use serde::{Deserialize, Serialize};

use crate::{Applies, Declaration, Idempotence, Op, Run, Shown, Sizes};

/// Saves the rollback copy, which contains every acknowledged write.
pub(crate) const DECLARATION: Declaration = Declaration {
    title: "Save a rollback copy",
    done: "Saved a rollback copy",
    applies: Applies::always(&[Run::Upgrade, Run::Restore, Run::Rehearsal, Run::Drill]),
    precondition: "K3s is stopped, and neither K3s nor the node has started since `stop`",
    effect: "compares the result of `pre-copy` with the stopped files byte by byte, and writes the pages that differ; without that step, copies everything",
    proof: "inodes of both directories; size, time and digest of the datastore, whose bytes were all found in the copy; it contains the revision that the API had confirmed",
    undo: "`swap-back` removes the copy; in mode `binary-only`, `release` removes it",
    idempotence: Idempotence::ProbeThenDo,
    deadline: "30 s + slow disk",
    lasts: |sizes| Span::seconds(30) + Sizes::slow_write_time(sizes.datastore.saturating_mul(3)),
    request: |inputs| Some(Op::SaveRollbackCopy(SaveRollbackCopy { seen: inputs.seen })),
    shows: &[
        Shown::bytes("bytes", "{}"),
        Shown::bytes("written", "{} written after the stop").as_detail(),
        Shown::number("revision", "revision {}").as_detail(),
        Shown::text("path", "in {}").as_detail(),
    ],
};

/// Asks for a copy of `server/` while K3s is stopped.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SaveRollbackCopy {
    /// The highest revision that the API had confirmed before the stop. The copy must contain it.
    #[serde(default, skip_serializing_if = "crate::put_back::is_zero")]
    pub seen: u64,
}

/// The size, modification time and digest of the datastore's files. If two marks are equal, nothing was written in between.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct DatastoreMark {
    /// Relative path, size, mtime in nanoseconds, digest; sorted by path.
    pub files: Vec<(String, u64, i128, Digest)>,
    /// Whether the digests are the SHA-256 of each file without the zeros at its end. Only older journals have these.
    #[serde(default)]
    pub trimmed: bool,
    /// Whether the digests are built from a fast hash of each block (ADR 0050). If neither flag is set, each is the SHA-256 of a file.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub by_blocks: bool,
}

/// The file system metadata of one of the datastore's files. Every write changes it, so comparing stamps detects writes without reading
/// the file. Times are in nanoseconds since 1970.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct FileStamp {
    /// Relative to `server`.
    pub name: String,
    pub inode: u64,
    pub size: u64,
    /// When the content changed last.
    pub modified: i128,
    /// When the content or the attributes changed last.
    pub changed: i128,
}

/// The copy of a datastore that is stored outside `server` (behind a link, a mount or `datastore-endpoint`). The copy is on the same
/// file system as the original, so that the two can be exchanged.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct RelocatedDatastoreCopy {
    /// The directory that contains the copy as `db/…`.
    pub path: String,
    /// Mount points in the live `server`, relative to it. They stay in place, and only the other entries are exchanged.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub mounts: Vec<String>,
}

/// Evidence that the rollback copy is complete.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct RollbackCopyProof {
    /// `<data-dir>/server.belay-<run>`.
    pub path: String,
    pub server_inode: u64,
    pub keep_inode: u64,
    pub boot_id: String,
    pub invocation: String,
    pub mark: DatastoreMark,
    /// Stamps of the live datastore when it was copied. Empty if they could not be read, and in older journals.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub stamps: Vec<FileStamp>,
    pub revision: u64,
    pub bytes: u64,
    /// How many bytes had to be written while K3s was down. Older journals lack it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub written: Option<u64>,
    pub links: Vec<DataLink>,
    pub took: Span,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub apart: Option<RelocatedDatastoreCopy>,
}
