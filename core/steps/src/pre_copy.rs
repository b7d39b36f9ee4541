//! The step `pre-copy` copies K3s' `server/` directory before the stop. The step `keep` later turns that into the rollback copy, and
//! has to write only what has changed.

use belay_facts::Span;
use serde::{Deserialize, Serialize};

use crate::{Applies, Declaration, Idempotence, Op, Run, Shown, Sizes};

/// Does most of the work of `keep` while K3s still runs. No rollback uses the result before `keep` has verified it.
pub(crate) const DECLARATION: Declaration = Declaration {
    title: "Pre-copy the datastore",
    done: "Pre-copied the datastore",
    applies: Applies::added(&[Run::Upgrade, Run::Restore]),
    precondition: "the fence holds",
    effect: "copies `server/` without audit logs and etcd snapshots, and a datastore that is stored elsewhere, each to a place beside the original; then copies what has changed meanwhile, up to three times",
    proof: "the size of the copy, which is synced to disk",
    undo: "`swap-back` and `release` remove the copy",
    idempotence: Idempotence::ProbeThenDo,
    deadline: "60 s + slow disk",
    lasts: |sizes| Span::seconds(60) + Sizes::slow_write_time(sizes.datastore.saturating_mul(3)),
    request: |_| Some(Op::PreCopy(PreCopy)),
    shows: &[Shown::bytes("bytes", "{}")],
};

/// Asks for a copy of `server/` while K3s runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PreCopy;

/// Evidence that the copy is on the disk.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PreCopyProof {
    /// Its size in the file system of the datastore.
    pub bytes: u64,
}
