//! The step `load-rows` is the first half of restoring an external SQL database, in which kine (K3s' etcd shim) stores the cluster in
//! one table. It fills a second table from the backup; `exchange-rows` later switches to those rows.

use belay_facts::Span;
use serde::{Deserialize, Serialize};

use crate::{Applies, Declaration, Idempotence, Op, Run, Shown, Sizes};

/// Runs while K3s is still up, so that missing permissions or a full database fail the run before anything has changed.
pub(crate) const DECLARATION: Declaration = Declaration {
    title: "Load the backup's rows",
    done: "Loaded the backup's rows",
    applies: Applies::if_wanted(&[Run::RestoreAside]),
    precondition: "`rebuild` has verified the backup",
    effect: "writes the rows of the backup into a new table beside kine's, in the external database",
    proof: "the table, read back to its end, has the same rows as the backup",
    undo: "`release` drops the new table",
    idempotence: Idempotence::ProbeThenDo,
    deadline: "10 min + slow disk",
    lasts: |sizes| Span::seconds(600) + Sizes::slow_write_time(sizes.datastore.saturating_mul(4)),
    request: |_| Some(Op::LoadRows(LoadRows)),
    shows: &[Shown::number("rows", "{} rows"), Shown::text("table", "in {}")],
};

/// Asks the node to load the rows of the backup into a new table.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LoadRows;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LoadProof {
    pub table: String,
    pub rows: u64,
}
