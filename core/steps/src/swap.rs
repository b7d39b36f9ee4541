//! The step `swap` exchanges the installed K3s binary with the new one that `stage` has put next to it. Where the plan has the step
//! `keep`, that has just saved a rollback copy of the datastore. To undo the exchange, `swap-back` restores only the previous binary,
//! and `put-back` restores the rollback copy too. The *marker* is a file in the data directory; while it exists, a systemd drop-in
//! prevents K3s from starting.

use belay_facts::{Digest, Span};
use serde::{Deserialize, Serialize};

use crate::{Applies, Declaration, Idempotence, Op, Run, Shown, Sizes};

/// Exchanges the binaries atomically: at any moment, a complete and verified file is at the path.
pub(crate) const DECLARATION: Declaration = Declaration {
    title: "Replace the binary",
    done: "Replaced the binary",
    applies: Applies::always(&[Run::Upgrade, Run::BinaryOnly, Run::Member, Run::Rehearsal]),
    precondition: "K3s is stopped, the datastore is as `keep` saw it, and the staged binary still has its digest",
    effect: "exchanges the installed and the staged binary while the marker keeps K3s down; then adjusts the links under `data/`",
    proof: "digest of the file at the binary's path",
    undo: "before `start`: `swap-back`. After `start`: `put-back`. In mode `binary-only`: first `swap-back`, then `put-back` only if that fails",
    idempotence: Idempotence::ProbeThenDo,
    deadline: "30 s + slow disk",
    lasts: |sizes| Span::seconds(30) + Sizes::slow_write_time(sizes.binary),
    request: |_| Some(Op::Swap(Swap)),
    shows: &[Shown::text("path", "{}").as_detail(), Shown::digest("digest", "is {}").as_detail()],
};

/// Asks the node to exchange the K3s binary with the staged binary.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Swap;

/// Evidence that the binaries were exchanged.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct SwapProof {
    pub path: String,
    /// Digest of the file that is at the path now.
    pub digest: Digest,
    /// Path of the other binary.
    pub slot: String,
    /// Only for `swap-back`: whether the new version had run, no matter who started it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub new_ran: bool,
}
