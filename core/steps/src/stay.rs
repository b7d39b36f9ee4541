//! `stay`

use belay_facts::Span;

use crate::{Applies, Declaration, Idempotence, Run};

/// Only in rehearsals for which the user wants it: the clone is a staging API meanwhile.
pub(crate) const DECLARATION: Declaration = Declaration {
    applies: Applies::if_wanted(&[Run::Rehearsal]),
    precondition: "every gate said yes to the new version on the clone",
    effect: "names a kubeconfig for the clone, and waits for Ctrl-C",
    proof: "none",
    undo: "none needed",
    idempotence: Idempotence::Repeat,
    deadline: "8 h; then the rehearsal goes on by itself",
    lasts: |_| Span::seconds(8 * 3600),
    request: |_| None,
    shows: &[],
};

pub struct Stay;
