//! The step `release` cleans up after a rollback: it removes what `fence`, `stage` and `arm-guard` have put on the node. The step
//! `commit` sends the same operation after a successful run, but keeps the previous binary and the rollback copy.

use belay_facts::Span;
use serde::{Deserialize, Serialize};

use crate::{Applies, Declaration, Idempotence, Op, Shown};

/// The last step of every rollback.
pub(crate) const DECLARATION: Declaration = Declaration {
    title: "Clean up",
    done: "Cleaned up",
    applies: Applies::ONLY_IN_ROLLBACK,
    precondition: "every earlier step of the rollback is done",
    effect: "removes the interlock, boot unit, watchdog, reserved space and staged binary",
    proof: "paths of what stays on the node",
    undo: "none needed",
    idempotence: Idempotence::ProbeThenDo,
    deadline: "60 s",
    lasts: |_| Span::seconds(60),
    request: |_| Some(Op::Cleanup(Cleanup { keep_way_back: false })),
    shows: &[Shown::leftovers("stays", "kept {}")],
};

/// Asks the node to end the run by removing the start interlock, boot unit, watchdog and reserved space.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cleanup {
    /// Whether to keep the previous binary and the rollback copy, so that a later run can roll back.
    pub keep_way_back: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct CleanupProof {
    /// Paths that stay on the node because a later run can use them to roll back.
    pub stays: Vec<String>,
    /// The units that stopped with K3s, and are not running at the end of the run.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub stopped_units: Vec<String>,
}
