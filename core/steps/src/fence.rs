//! The step `fence` locks the node for one run. The *generation* grows with each resume, so that the node can refuse an earlier Belay
//! process. The *interlock* is a systemd drop-in that prevents K3s from starting while a marker file exists, and the *boot unit*
//! finishes a rollback after a power failure.

use belay_facts::{Digest, Span};
use serde::{Deserialize, Serialize};

use crate::{Applies, Declaration, Idempotence, Op, Run, Shown};

/// Locks the node for this run, and installs the units that let `put-back` survive a power failure.
pub(crate) const DECLARATION: Declaration = Declaration {
    title: "Lock the node",
    done: "Locked the node for this run",
    applies: Applies::always(Run::ALL),
    precondition: "no other run holds the node, and the node has seen no newer generation of this run",
    effect: "locks the node for this run: stores the generation, installs interlock and boot unit, reserves disk space",
    proof: "generation, boot id, path of the interlock",
    undo: "`release`",
    idempotence: Idempotence::ProbeThenDo,
    deadline: "60 s",
    lasts: |_| Span::seconds(60),
    request: |inputs| Some(Op::Fence(Fence { plan: inputs.plan, reserve: inputs.reserve })),
    shows: &[Shown::some_bytes("reserved", "{} of disk reserved")],
};

/// Asks the node to set up the run: its lock, generation, journal, start interlock, boot unit and reserved space.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fence {
    /// Digest of the plan.
    pub plan: Digest,
    /// Bytes to reserve for the rollback copy.
    pub reserve: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct FenceProof {
    pub generation: u64,
    pub boot_id: String,
    /// Path of the drop-in that keeps K3s down while the marker exists.
    pub interlock: String,
    pub reserved: u64,
}
