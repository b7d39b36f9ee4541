//! `commit`

use belay_facts::Span;

use crate::{Applies, Declaration, Idempotence, Op, Release, Run, Shown};

/// Ends an upgrade. The old binary and the stopped copy stay until the next run commits.
pub(crate) const DECLARATION: Declaration = Declaration {
    applies: Applies::always(&[
        Run::Upgrade,
        Run::BinaryOnly,
        Run::Member,
        Run::Restore,
        Run::RestoreAside,
        Run::Reboot,
        Run::Backup,
    ]),
    precondition: "every gate said yes throughout the soak",
    effect: "removes interlock, boot unit, guard and reserved space, and the files that earlier runs kept for going back",
    proof: "paths of the old binary and the stopped copy, which stay",
    undo: "none in this run: `belay rollback` goes back in a run of its own",
    idempotence: Idempotence::ProbeThenDo,
    deadline: "60 s",
    lasts: |_| Span::seconds(60),
    request: |_| Some(Op::Release(Release { keep_way_back: true })),
    shows: &[Shown::leftovers("stays", "{} kept")],
};

pub struct Commit;
