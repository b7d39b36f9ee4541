use belay_facts::{RollbackMode, Span};
use serde::{Deserialize, Serialize};

/// How a run of this plan rolls back. The planner decides this before the first change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct RollbackPlan {
    /// The rollback mode.
    pub class: RollbackMode,
    /// How long the rollback will take, including the health checks.
    pub estimate: Span,
    /// The step after which the run cannot roll back; `None` for the modes `keep` and `binary`.
    pub point_of_no_return: Option<String>,
    /// Why the plan has this rollback mode.
    pub why: String,
    /// What is lost if the run rolls back.
    pub loses: String,
}
