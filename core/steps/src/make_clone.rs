//! The step `clone` starts an isolated copy of a server from a backup, without network or pods.

use belay_facts::Span;
use serde::{Deserialize, Serialize};

use crate::{Applies, Declaration, Idempotence, Op, Run, Shown, StepKind};

/// Starts a rehearsal or a drill. All later steps of the run act on the clone.
pub(crate) const DECLARATION: Declaration = Declaration {
    title: "Start a clone of the cluster",
    done: "Started a clone of the cluster",
    applies: Applies::always(&[Run::Rehearsal, Run::Drill]),
    precondition: "no run is open on the machine, and it has memory and disk for a second K3s",
    effect: "takes a backup or receives a copy of one, verifies it, and starts its K3s as `boot-backup` does",
    proof: "the API server of the clone was ready",
    undo: "none needed: the helper removes the clone when the Belay process has exited",
    idempotence: Idempotence::ProbeThenDo,
    deadline: "as `backup` and `boot-backup` together",
    lasts: |sizes| (StepKind::Backup.declaration().lasts)(sizes) + (StepKind::BootBackup.declaration().lasts)(sizes),
    request: |inputs| inputs.clone.clone().map(Op::MakeClone),
    shows: &[Shown::number("keys", "{} keys"), Shown::span("took", "its API was ready after {}")],
};

/// Asks for a clone that keeps running.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct MakeClone {
    /// The systemd unit of the K3s to clone.
    pub unit: String,
    /// The run whose backup the coordinator has sent. If `None`, the node takes a new backup.
    pub copy: Option<String>,
    /// After this time, systemd stops the clone, even if Belay is no longer running.
    pub lifetime: Span,
    /// Whether the clone needs room for a second version.
    pub upgrades: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct CloneProof {
    /// From the start of the clone until its API server was ready.
    pub took: Span,
    /// The revision of the backup.
    pub revision: u64,
    pub keys: u64,
}
