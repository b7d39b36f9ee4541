//! The step `arm-guard` starts the rollback watchdog, a timer on the node. The coordinator (the Belay process that executes the run)
//! must renew a *lease*, or the watchdog rolls back. The *fence* is the lock that the step `fence` has taken on the node.

use belay_facts::Span;
use serde::{Deserialize, Serialize};

use crate::{Applies, Declaration, Idempotence, Op, Run, Shown};

/// After this step, the node can roll back on its own, without the coordinator, the network or the API.
pub(crate) const DECLARATION: Declaration = Declaration {
    title: "Arm the rollback watchdog",
    done: "Armed the rollback watchdog",
    applies: Applies::added(&[Run::Upgrade, Run::BinaryOnly, Run::Member, Run::Restore]),
    precondition: "the fence holds, and the lease is longer than the deadline of each later step; the length of the soak does not count",
    effect: "starts the watchdog, which rolls back if the Belay process does not renew the lease, unless the health checks have passed",
    proof: "the lease; the timer is active; the watchdog, started by systemd, can lock the node and change its files",
    undo: "`commit` and `release` remove timer and lease; Belay also removes them when a run needs manual intervention",
    idempotence: Idempotence::ProbeThenDo,
    deadline: "60 s",
    lasts: |_| Span::seconds(60),
    request: |inputs| Some(Op::ArmGuard(ArmGuard { lease: inputs.lease? })),
    shows: &[Shown::span("lease", "timeout {}")],
};

/// Asks the node to roll back on its own if the coordinator is silent for longer than the lease.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ArmGuard {
    /// How long the coordinator may be silent.
    pub lease: Span,
}

/// Evidence that the rollback watchdog is armed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct ArmProof {
    /// How long the coordinator may be silent.
    pub lease: Span,
    /// Path of the watchdog's timer unit.
    pub timer: String,
    pub boot_id: String,
}
