//! `soak`

use belay_facts::Span;

use crate::{Declaration, Idempotence, StepKind};

/// Watches the new version for a while, because some releases fail only after they were ready.
pub(crate) const DECLARATION: Declaration = Declaration {
    kind: StepKind::Soak,
    precondition: "every gate said yes",
    effect: "takes the spare DNS pod out of the Service",
    proof: "the gates kept saying yes",
    undo: "none needed",
    idempotence: Idempotence::Repeat,
    deadline: "its length, counted from when every gate has said yes once; a gate that stops saying yes waits as in `gate`",
    lasts: |sizes| sizes.soak + Span::seconds(120),
    request: |_| None,
    shows: &[],
};
