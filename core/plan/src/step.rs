use belay_facts::Span;
use belay_steps::{Asked, StepKind};
use serde::{Deserialize, Serialize};

use crate::GateName;

/// One step of a plan, on one node. `belay-steps` declares what steps of its kind need, do and prove.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Step {
    /// `<node>.<kind>`; on the way back `<node>.back.<kind>`, and on a second way back `<node>.back2.<kind>`. Unique in
    /// a plan and its ways back.
    pub id: String,
    pub node: String,
    pub kind: StepKind,
    /// How long the step may take before it counts as failed. For `soak`, it is longer than `for`.
    pub deadline: Span,
    /// Only for `soak`: how long the gates must keep saying yes.
    #[serde(rename = "for", default, skip_serializing_if = "Option::is_none")]
    pub length: Option<Span>,
    /// Only for `arm-guard`: how long the coordinator may be silent before the node goes back by itself.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lease: Option<Span>,
    /// Only for `baseline`, `gate` and `soak`: the gates to ask, in order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub gates: Vec<GateName>,
    /// Only for `baseline` and `gate`: gates that are not asked, because they cannot give an answer in this cluster.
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

    pub(crate) const fn can_ask(&self, gate: GateName) -> bool {
        match self.kind {
            StepKind::Baseline => gate.is(Asked::Baseline),
            StepKind::Gate => gate.is(Asked::Gate),
            StepKind::Soak => gate.is(Asked::Soak),
            _ => false,
        }
    }
}
