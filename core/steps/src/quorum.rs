//! `quorum`

use belay_facts::Span;

use crate::{Declaration, Idempotence, StepKind};

/// Asks every other server, on that server itself, whether etcd and the API go on without this one. It is the last question before
/// the stop, and K3s has not been touched when the answer is no.
pub(crate) const DECLARATION: Declaration = Declaration {
    kind: StepKind::Quorum,
    precondition: "none",
    effect: "none",
    proof: "what etcd says of itself on every other server, or that another API is ready, at most 2 s before the stop",
    undo: "none needed",
    idempotence: Idempotence::Repeat,
    deadline: "180 s, in which servers may come back",
    lasts: |_| Span::seconds(180),
    request: |_| None,
    shows: &[],
};
