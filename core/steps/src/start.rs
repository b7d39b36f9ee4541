//! The step `start` starts the K3s unit. The *marker* is a file in the data directory; while it exists, a systemd drop-in prevents K3s
//! from starting.

use belay_facts::Span;
use serde::{Deserialize, Serialize};

use crate::{Applies, Declaration, Idempotence, Op, Run, Shown, Sizes};

/// Starts K3s and waits for READY=1. The health checks then determine whether the node is healthy.
pub(crate) const DECLARATION: Declaration = Declaration {
    title: "Start K3s",
    done: "Started K3s",
    applies: Applies::always(&[
        Run::Upgrade,
        Run::BinaryOnly,
        Run::Member,
        Run::Restore,
        Run::RestoreAside,
        Run::Rehearsal,
    ]),
    precondition: "the marker is gone, and the expected binary is at its path",
    effect: "starts the K3s unit, and the units that stopped with it",
    proof: "READY=1 from K3s, its InvocationID, how long the start took",
    undo: "`stop`",
    idempotence: Idempotence::ProbeThenDo,
    deadline: "120 s or 4 × the last start, whichever is longer, + slow disk for the datastore",
    lasts: |sizes| {
        let usual = sizes.last_start.as_millis().saturating_mul(4).div_ceil(1000);
        Span::seconds(usual.max(120)) + Sizes::slow_write_time(sizes.datastore)
    },
    request: |_| Some(Op::Start(Start)),
    shows: &[Shown::span("took", "ready in {}").as_detail(), Shown::number("main-pid", "pid {}").as_detail()],
};

/// Asks the node to start the unit and to wait for READY=1.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Start;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct StartProof {
    pub invocation: String,
    pub main_pid: u32,
    pub boot_id: String,
    /// Time from the start job to READY=1.
    pub took: Span,
}
