//! `receive-backup`

use belay_facts::Span;

use crate::{Applies, Declaration, Idempotence, Run, Shown, Sizes};

/// Servers that are restored together must all begin with the same datastore.
pub(crate) const DECLARATION: Declaration = Declaration {
    applies: Applies::if_wanted(&[Run::RestoreAside]),
    precondition: "the first server has the backup that is to be restored",
    effect: "copies that backup to this server; on the way it touches no disk of the coordinator",
    proof: "path of the copy; the server has proven it as `prove-backup` does",
    undo: "none needed: it only adds a copy",
    idempotence: Idempotence::Repeat,
    deadline: "60 s + slow disk",
    lasts: |sizes| Span::seconds(60) + Sizes::slow_write_time((sizes.datastore + sizes.binary).saturating_mul(3)),
    request: |_| None,
    shows: &[Shown::bytes("bytes", "{}"), Shown::text("path", "in {}")],
};

pub struct ReceiveBackup;
