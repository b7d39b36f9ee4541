//! `baseline`

use belay_facts::Span;

use crate::{Declaration, Idempotence, StepKind};

/// Asks the gates before the change. If one says no already, its answer after the change would prove nothing.
pub(crate) const DECLARATION: Declaration = Declaration {
    kind: StepKind::Baseline,
    precondition: "none",
    effect: "creates and deletes a canary pod; repeats `images` if one of them has gone",
    proof: "the answer of every gate before the stop, and the state of the workloads",
    undo: "none needed",
    idempotence: Idempotence::Repeat,
    deadline: "after 120 s in which the node makes no progress",
    lasts: |_| Span::seconds(120),
    request: |_| None,
    shows: &[],
};
