//! The status of the `UpgradePolicy` object, with the conditions that kstatus, and therefore Flux, uses to assess its health.

use jiff::Timestamp;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{PolicyStatus, State};

/// The state of the policy, as last observed by Belay.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename = "PolicyStatus", rename_all = "camelCase")]
// Without this default, Flux calls a new object healthy before Belay has read it.
#[schemars(extend("default" = { "observedGeneration": -1 }))]
pub struct UpgradePolicyStatus {
    /// The generation that Belay last read; -1 if it has not read the policy yet.
    pub observed_generation: i64,
    /// Ready, also while Belay is waiting; Reconciling during a run; Stalled if a run was rolled back or cannot start.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    conditions: Vec<Condition>,
    /// The error code, while the policy is stalled.
    code: Option<String>,
    /// The target release of the policy.
    release: Option<String>,
    /// The run, or the plan that is waiting for approval.
    run: Option<String>,
    /// When the upgrade starts if nothing changes.
    next_start: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
struct Condition {
    r#type: String,
    status: String,
    reason: String,
    message: String,
    observed_generation: i64,
    last_transition_time: String,
}

impl UpgradePolicyStatus {
    /// The status for this generation of the object. It equals `before` if nothing has changed.
    #[must_use]
    pub fn new(policy: &PolicyStatus, generation: i64, before: Option<&Self>, now: Timestamp) -> Self {
        let condition = |kind: &str, is_true: bool| {
            let status = if is_true { "True" } else { "False" };
            let unchanged_condition =
                before.into_iter().flat_map(|it| &it.conditions).find(|it| it.r#type == kind && it.status == status);
            Condition {
                r#type: kind.to_owned(),
                status: status.to_owned(),
                reason: format!("{:?}", policy.state),
                message: policy.next.iter().fold(policy.says.clone(), |text, next| format!("{text}; {next}")),
                observed_generation: generation,
                last_transition_time: unchanged_condition.map_or_else(
                    || format!("{now:.0}"),
                    |unchanged_condition| unchanged_condition.last_transition_time.clone(),
                ),
            }
        };
        let extra_condition = match policy.state {
            State::Due | State::Running => Some("Reconciling"),
            state => state.is_stalled().then_some("Stalled"),
        };
        let mut conditions = vec![condition("Ready", extra_condition.is_none())];
        conditions.extend(extra_condition.map(|kind| condition(kind, true)));
        Self {
            observed_generation: generation,
            conditions,
            code: policy.code.map(|code| code.to_string()),
            release: policy.release.as_ref().map(ToString::to_string),
            run: policy.run.clone(),
            next_start: policy.next_start.map(|at| at.to_string()),
        }
    }
}
