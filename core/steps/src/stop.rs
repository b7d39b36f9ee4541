//! The step `stop` stops the K3s unit. The *fence* is the lock that the step `fence` has taken on the node.

use belay_facts::Span;
use serde::{Deserialize, Serialize};

use crate::{Applies, Declaration, Idempotence, Op, Run, Shown};

/// Stops K3s without SIGKILL. After this step, Belay does not halt until K3s is running again.
pub(crate) const DECLARATION: Declaration = Declaration {
    title: "Stop K3s",
    done: "Stopped K3s",
    applies: Applies::always(&[
        Run::Upgrade,
        Run::BinaryOnly,
        Run::Member,
        Run::Restore,
        Run::RestoreAside,
        Run::Rehearsal,
        Run::Drill,
    ]),
    precondition: "the staged binary and the backup are verified; the fence holds; before an upgrade, K3s has what it needs to start again",
    effect: "stops the K3s unit, and with it the units that require it; containers keep running",
    proof: "the unit is inactive and has no queued job, no K3s process runs, its ports are free, the datastore is unlocked",
    undo: "`start`",
    idempotence: Idempotence::ProbeThenDo,
    deadline: "`TimeoutStopSec` of the unit + 30 s",
    lasts: |sizes| sizes.timeout_stop + Span::seconds(30),
    request: |_| Some(Op::Stop(Stop)),
    shows: &[Shown::text("active-state", "{}").as_detail(), Shown::span("took", "after {}").as_detail()],
};

/// Asks the node to stop the unit and to verify that no part of K3s is still running.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stop;

/// Evidence that K3s is down.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct StopProof {
    pub active_state: String,
    /// InvocationID of the K3s that was stopped. A later K3s always has another one.
    pub invocation: String,
    pub boot_id: String,
    pub took: Span,
}
