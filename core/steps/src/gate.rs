//! The step `gate` runs the health checks after K3s has started. *Gate* is the identifier for a health check; `gates.rs` lists them
//! all.

use belay_facts::Span;
use serde::{Deserialize, Serialize};

use crate::{Applies, Declaration, GateAnswer, Idempotence, Impact, Run};

/// Runs the health checks on the new version. The identity check comes first: if it fails, Belay stops K3s before it can do harm.
pub(crate) const DECLARATION: Declaration = Declaration {
    title: "Run health checks",
    done: "Checked health after the start",
    applies: Applies::always(&[
        Run::Upgrade,
        Run::BinaryOnly,
        Run::Member,
        Run::Restore,
        Run::RestoreAside,
        Run::Reboot,
        Run::Rehearsal,
    ]),
    precondition: "this run has started K3s",
    effect: "none, except that it creates and deletes a canary pod and a ConfigMap",
    proof: "the result of each health check, with evidence",
    undo: "none needed",
    idempotence: Idempotence::Repeat,
    deadline: "180 s without progress; an advancing image import, a pull on any node, or a pod that becomes ready is progress",
    lasts: |_| Span::seconds(180),
    request: |_| None,
    shows: &[],
};

pub struct Gate;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct GateProof {
    pub answers: Vec<GateAnswer>,
    #[serde(flatten)]
    pub impact: Impact,
}
