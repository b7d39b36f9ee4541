//! The step `commit` ends a successful run, and removes what `fence` and `arm-guard` have installed on the node. After it, Belay does
//! not roll back automatically.

use belay_facts::Span;

use crate::{Applies, Cleanup, Declaration, Idempotence, Op, Run, Shown};

/// Ends an upgrade. The previous binary and the rollback copy are kept until the next run commits.
pub(crate) const DECLARATION: Declaration = Declaration {
    title: "Commit",
    done: "Committed",
    applies: Applies::always(&[
        Run::Upgrade,
        Run::BinaryOnly,
        Run::Member,
        Run::Restore,
        Run::RestoreAside,
        Run::Reboot,
        Run::Backup,
    ]),
    precondition: "every health check passed throughout the soak",
    effect: "removes the interlock, boot unit, watchdog and reserved space, and the rollback files of earlier runs",
    proof: "paths of the previous binary and the rollback copy, which are kept",
    undo: "none in this run: `belay rollback` starts a new run",
    idempotence: Idempotence::ProbeThenDo,
    deadline: "60 s",
    lasts: |_| Span::seconds(60),
    request: |_| Some(Op::Cleanup(Cleanup { keep_way_back: true })),
    shows: &[Shown::leftovers("stays", "kept {}")],
};

pub struct Commit;
