//! `load-rows`

use belay_facts::Span;
use serde::{Deserialize, Serialize};

use crate::{Declaration, Idempotence, NodeStep, Op, Proof, Shown, Sizes, StepKind};

/// Comes while K3s still runs, so that missing rights or a full database change nothing.
pub(crate) const DECLARATION: Declaration = Declaration {
    kind: StepKind::LoadRows,
    precondition: "`rebuild` has proven the backup",
    effect: "writes the rows of the backup into a new table beside kine's, in the external database",
    proof: "the table, read back to its end, has the same rows as the backup",
    undo: "`release` drops the new table",
    idempotence: Idempotence::ProbeThenDo,
    deadline: "10 min + slow disk",
    lasts: |sizes| Span::seconds(600) + Sizes::slow_write_time(sizes.datastore.saturating_mul(4)),
    request: |_| Some(Op::LoadRows(LoadRows)),
    shows: &[Shown::number("rows", "{} rows"), Shown::text("table", "in {}")],
};

/// Asks for the rows of the backup in a new table.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LoadRows;

impl NodeStep for LoadRows {
    const KIND: StepKind = StepKind::LoadRows;
    type Proof = LoadProof;

    fn journalled(proof: &LoadProof) -> Proof {
        Proof::Loaded(proof.clone())
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LoadProof {
    pub table: String,
    pub rows: u64,
}
