//! The step `restore` replaces K3s' `server/` directory and binary with those of an earlier state, which the steps `rebuild` and
//! `stage` have prepared.

use belay_facts::Span;
use serde::{Deserialize, Serialize};

use crate::{Applies, Declaration, Idempotence, Op, Run, Shown, Sizes};

/// Works like `put-back`, in the opposite direction. The boot unit finishes it after a power failure.
pub(crate) const DECLARATION: Declaration = Declaration {
    title: "Restore the earlier state",
    done: "Restored the earlier state",
    applies: Applies::always(&[Run::Restore, Run::RestoreAside]),
    precondition: "K3s is stopped, the datastore is as `keep` saw it, and the staged binary and rebuilt directory are unchanged",
    effect: "exchanges `server/` and binary with the rebuilt directory and the staged binary; raises the revision. Audit logs and etcd snapshots stay in place",
    proof: "inodes and digests, the revision, and a list of the objects that are lost",
    undo: "`put-back`. There is none if the current state is unreadable or belongs to several servers: its files are kept, but no step restores them",
    idempotence: Idempotence::ProbeThenDo,
    deadline: "60 s + slow disk",
    lasts: |sizes| Span::seconds(60) + Sizes::slow_write_time(sizes.binary + sizes.datastore.saturating_mul(4)),
    request: |inputs| Some(Op::Restore(Restore { seen: inputs.seen })),
    shows: &[
        Shown::objects("lost", "{} changed, including K3s' own").as_detail(),
        Shown::number("revision", "revisions continue above {}").as_detail(),
        crate::put_back::HISTORY_ERROR,
    ],
};

/// Asks for an exchange of `server/` and the binary with the rebuilt directory and the staged binary.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Restore {
    /// The highest revision that the coordinator has seen.
    pub seen: u64,
}
