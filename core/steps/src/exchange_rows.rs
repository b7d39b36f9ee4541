//! The step `exchange-rows` is the second half of restoring an external SQL database. It gives the table of kine (K3s' etcd shim) the
//! rows that `load-rows` has loaded, while `hold` keeps K3s stopped on every server.

use serde::{Deserialize, Serialize};

use crate::{Applies, Declaration, Idempotence, Op, Run, Shown, StepKind};

/// The point of no return of a restore to an external database.
pub(crate) const DECLARATION: Declaration = Declaration {
    title: "Switch to the backup's rows",
    done: "Switched to the backup's rows",
    applies: Applies::if_wanted(&[Run::RestoreAside]),
    precondition: "every server is held down, no kine is connected, and the new table still has all rows",
    effect: "gives kine's table the loaded rows and a higher revision, and keeps its current rows in another table, all in one atomic step",
    proof: "the table with the earlier rows exists, the new one is gone, and kine's has the revision",
    undo: "none: the earlier rows stay, but no step restores them",
    idempotence: Idempotence::ProbeThenDo,
    deadline: "as `load-rows`",
    lasts: |sizes| (StepKind::LoadRows.declaration().lasts)(sizes),
    request: |_| Some(Op::ExchangeRows(ExchangeRows)),
    shows: &[Shown::text("before", "the earlier rows are in {}")],
};

/// Asks the node to replace kine's rows with the rows that were loaded from the backup.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExchangeRows;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RowsProof {
    /// The table with the rows from before the exchange.
    pub before: String,
    /// New revisions start above this one.
    pub revision: u64,
}
