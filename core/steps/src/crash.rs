//! The step `crash` is part of a drill, which tests the rollback on a clone (an isolated copy of a server). It gives the rollback
//! something to undo.

use belay_facts::Span;
use serde::{Deserialize, Serialize};

use crate::{Applies, Declaration, Idempotence, Op, Run, Shown, StepKind};

/// Leaves the data of a clone in the state that a crash during startup would leave it in.
pub(crate) const DECLARATION: Declaration = Declaration {
    title: "Simulate a crash",
    done: "Simulated a crash",
    applies: Applies::always(&[Run::Drill]),
    precondition: "the node is a clone, and this run has saved its rollback copy",
    effect: "starts K3s, and kills it as soon as it has written to its datastore",
    proof: "the datastore differs from the rollback copy, and K3s is down",
    undo: "`put-back`",
    idempotence: Idempotence::ProbeThenDo,
    deadline: "as `start`",
    lasts: |sizes| (StepKind::Start.declaration().lasts)(sizes),
    request: |_| Some(Op::Crash(Crash)),
    shows: &[Shown::span("after", "killed {} after its start")],
};

/// Asks a clone to kill its K3s in the middle of a start.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Crash;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CrashProof {
    pub after: Span,
}
