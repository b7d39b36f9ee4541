//! The step `swap-back` undoes `swap`, the exchange of the K3s binary. Unlike `put-back`, it does not restore the rollback copy of the
//! datastore that `keep` has saved.

use serde::{Deserialize, Serialize};

use crate::{Applies, Declaration, Idempotence, Op, Shown, StepKind};

/// Restores only the previous binary. The data is kept, because the new version never ran or because the rollback mode is `binary-only`
/// (ADR 0009).
pub(crate) const DECLARATION: Declaration = Declaration {
    title: "Restore the previous binary",
    done: "Restored the previous binary",
    applies: Applies::ONLY_IN_ROLLBACK,
    precondition: "K3s is stopped, and the new version never ran; in mode `binary-only` it may have run, if it has not damaged the data or left a failed Helm release",
    effect: "restores the previous binary; removes the rollback copy, except in mode `binary-only`; moves away manifests that only the new version has",
    proof: "digest of the file at the binary's path",
    undo: "none needed; in mode `binary-only`, `put-back` follows if the step refuses the data, or the old version cannot serve it",
    idempotence: Idempotence::ProbeThenDo,
    deadline: "as `keep`",
    lasts: |sizes| (StepKind::SaveRollbackCopy.declaration().lasts)(sizes),
    request: |_| Some(Op::SwapBack(SwapBack)),
    shows: &[Shown::text("path", "{}").as_detail(), Shown::digest("digest", "is {}").as_detail()],
};

/// Asks the node to undo `swap`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SwapBack;
