//! `swap-back`

use serde::{Deserialize, Serialize};

use crate::{Applies, Declaration, Idempotence, Op, Shown, StepKind};

/// Takes only the binary back. The data stay, because the new version never ran or because the plan's class is `binary`
/// (ADR 0009).
pub(crate) const DECLARATION: Declaration = Declaration {
    applies: Applies::ON_THE_WAY_BACK,
    precondition: "K3s is stopped, and the new version never ran; with class `binary` it may have run",
    effect: "puts the old binary back at its path; removes the stopped copy, except with class `binary`; sets aside manifests that only the new version has",
    proof: "digest of the file at the binary's path",
    undo: "none needed; with class `binary`, `put-back` follows if the old version does not start or a gate says no",
    idempotence: Idempotence::ProbeThenDo,
    deadline: "as `keep`",
    lasts: |sizes| (StepKind::Keep.declaration().lasts)(sizes),
    request: |_| Some(Op::SwapBack(SwapBack)),
    shows: &[Shown::text("path", "{}"), Shown::digest("digest", "is {}")],
};

/// Asks for the undo of `swap`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SwapBack;
