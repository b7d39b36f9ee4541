//! `gate`

use belay_facts::Span;

use crate::{Declaration, Idempotence, StepKind};

/// Asks the gates about the new version. Identity comes first: if it says no, Belay stops K3s before it can do harm.
pub(crate) const DECLARATION: Declaration = Declaration {
    kind: StepKind::Gate,
    precondition: "this run has started K3s",
    effect: "none, except that it creates and deletes a canary pod and a ConfigMap",
    proof: "a verdict with evidence for each gate",
    undo: "none needed",
    idempotence: Idempotence::Repeat,
    deadline: "180 s without progress; an advancing image import, a pull on any node, or a pod that becomes ready is progress",
    lasts: |_| Span::seconds(180),
    request: |_| None,
    shows: &[],
};
