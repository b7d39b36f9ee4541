//! The step `stay` keeps the clone of a rehearsal (an isolated copy of a server) running on the new version, so that the user can try
//! it.

use belay_facts::Span;

use crate::{Applies, Declaration, Idempotence, Run};

/// Included in a rehearsal only if the user requests it. During this step, the clone serves as a staging API.
pub(crate) const DECLARATION: Declaration = Declaration {
    title: "Keep the clone running",
    done: "Kept the clone running",
    applies: Applies::if_wanted(&[Run::Rehearsal]),
    precondition: "the new version passed every health check on the clone",
    effect: "prints the path of a kubeconfig for the clone, and waits for Ctrl-C",
    proof: "none",
    undo: "none needed",
    idempotence: Idempotence::Repeat,
    deadline: "8 h; then the rehearsal continues",
    lasts: |_| Span::seconds(8 * 3600),
    request: |_| None,
    shows: &[],
};

pub struct Stay;
