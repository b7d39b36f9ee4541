//! The step `hold` keeps K3s stopped on a server while its external database is restored. The *marker* is a file in the data directory;
//! while it exists, a systemd drop-in prevents K3s from starting.

use belay_facts::Span;
use serde::{Deserialize, Serialize};

use crate::{Applies, Declaration, Idempotence, Op, Run};

/// Each kine instance caches its revision in memory, so none may run while the rows are exchanged, not even after a reboot.
pub(crate) const DECLARATION: Declaration = Declaration {
    title: "Keep K3s from starting",
    done: "Blocked K3s from starting",
    applies: Applies::if_wanted(&[Run::RestoreAside]),
    precondition: "K3s is stopped. The server that has loaded the rows comes last",
    effect: "sets the marker that keeps K3s down",
    proof: "the marker; on the last server, the database reports that no kine is connected",
    undo: "`release` removes the marker",
    idempotence: Idempotence::ProbeThenDo,
    deadline: "60 s",
    lasts: |_| Span::seconds(60),
    request: |_| Some(Op::Hold(Hold)),
    shows: &[],
};

/// Asks the node to keep K3s down.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hold;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HoldProof {
    pub marker: String,
}
