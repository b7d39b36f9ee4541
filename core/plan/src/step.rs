use belay_facts::Span;
use belay_steps::{Asked, StepKind};
use serde::{Deserialize, Serialize};

use crate::GateName;

/// One step of a plan, on one node. `belay-steps` declares what steps of its kind require, do and verify.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Step {
    /// `<node>.<kind>`; in a rollback `<node>.back.<kind>`, and in a second rollback `<node>.back2.<kind>`. Unique within a plan and
    /// its rollbacks.
    pub id: String,
    pub node: String,
    pub kind: StepKind,
    /// How long the step may take before it counts as failed. For `soak`, it is longer than `for`.
    pub deadline: Span,
    /// Only for `soak`: how long the health checks must keep passing.
    #[serde(rename = "for", default, skip_serializing_if = "Option::is_none")]
    pub length: Option<Span>,
    /// Only for `arm-guard`: how long the coordinator may be silent before the node's watchdog rolls back.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lease: Option<Span>,
    /// Only for `baseline`, `gate` and `soak`: the health checks to run, in order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub gates: Vec<GateName>,
    /// Only for `baseline` and `gate`: the health checks that are skipped, because they cannot give a result in this cluster.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub not_asked: Vec<GateName>,
}

impl Step {
    pub(crate) fn new(node: &str, prefix: &str, kind: StepKind, deadline: Span) -> Self {
        let id = format!("{node}.{prefix}{kind}");
        Self {
            id,
            node: node.to_owned(),
            kind,
            deadline,
            length: None,
            lease: None,
            gates: Vec::new(),
            not_asked: Vec::new(),
        }
    }

    /// Whether a step of this kind runs that health check, if the plan includes the check.
    pub(crate) const fn can_run_check(&self, gate: GateName) -> bool {
        match self.kind {
            StepKind::Baseline => gate.is(Asked::Baseline),
            StepKind::Gate => gate.is(Asked::Gate),
            StepKind::Soak => gate.is(Asked::Soak),
            _ => false,
        }
    }
}
