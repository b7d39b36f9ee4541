//! The step `kured` takes the lock of kured, the Kubernetes reboot daemon, so that it reboots no node during the run.

use belay_facts::Span;

use crate::{Applies, Declaration, Idempotence, Run, Shown};

pub const KURED_TIME: Span = Span::seconds(30 * 60);

/// The lock is renewed when each node's turn comes, and released when the last node finishes.
pub(crate) const DECLARATION: Declaration = Declaration {
    title: "Take kured's lock",
    done: "Took kured's lock",
    applies: Applies::if_wanted(&[Run::Upgrade, Run::BinaryOnly, Run::Member, Run::Reboot]),
    precondition: "kured is rebooting no node",
    effect: "takes kured's lock, so that kured reboots no node during the run",
    proof: "the lock names the run",
    undo: "the end of the run releases the lock; otherwise it expires",
    idempotence: Idempotence::Repeat,
    deadline: "30 min",
    lasts: |_| KURED_TIME,
    request: |_| None,
    shows: &[Shown::text("says", "{}")],
};

pub struct Kured;
