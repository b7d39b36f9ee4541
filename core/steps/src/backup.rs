//! `backup`

use belay_facts::{BackupReason, Digest, RollbackMode, Span};
use serde::{Deserialize, Serialize};

use crate::{Applies, Declaration, Idempotence, Op, Run, Shown, Sizes};

/// The backup is for disaster recovery, such as after a disk failure. A rollback uses the copy that `keep` saves instead.
pub(crate) const DECLARATION: Declaration = Declaration {
    title: "Back up the datastore",
    done: "Backed up the datastore",
    applies: Applies {
        runs: &[Run::Upgrade, Run::Member, Run::Restore, Run::RestoreAside, Run::Reboot, Run::Backup],
        is_added: false,
        is_optional: |mode| matches!(mode, RollbackMode::Aside | RollbackMode::Swap | RollbackMode::External),
    },
    precondition: "K3s is not rotating the keys of its secrets encryption",
    effect: "copies datastore, token, `tls`, `cred`, configuration, unit and old binary while K3s runs; all backups with that binary share one file",
    proof: "path and size of the backup; its datastore contains the revision that the API had confirmed",
    undo: "none needed: it only adds a copy",
    idempotence: Idempotence::ProbeThenDo,
    deadline: "60 s + slow disk",
    lasts: |sizes| Span::seconds(60) + Sizes::slow_write_time(sizes.datastore + sizes.binary),
    request: |inputs| Some(Op::Backup(Backup { seen: inputs.seen, reason: inputs.reason })),
    shows: &[Shown::bytes("bytes", "{}"), Shown::text("path", "in {}").as_detail()],
};

/// Asks for a copy of the datastore and everything that belongs to it, while K3s runs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Backup {
    /// The highest revision that the API had confirmed before the backup. The copy must contain it.
    #[serde(default, skip_serializing_if = "crate::put_back::is_zero")]
    pub seen: u64,
    #[serde(default, skip_serializing_if = "BackupReason::is_unknown")]
    pub reason: BackupReason,
}

/// Evidence that a backup is stored.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackedUp {
    pub path: String,
    pub bytes: u64,
    /// Digest of the backup's manifest, which contains the digests of all its files.
    pub manifest: Digest,
}
