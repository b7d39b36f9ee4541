//! The record of what a policy has allowed a run to do, and until when.

use belay_facts::K3sVersion;
use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::Approval;

/// What a policy has allowed for one run. It is stored in the run's directory, so it also applies to whoever resumes the run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Allowance {
    /// The target release of the policy. The run may be just one hop of the upgrade path to it.
    pub target: K3sVersion,
    pub given: Timestamp,
    /// When the window closes or a freeze begins.
    pub until: Option<Timestamp>,
    /// The boot ID of the coordinator's machine when the allowance was given.
    pub boot: String,
    pub approval: Option<Approval>,
}

impl Allowance {
    /// Whether the run may stop K3s, other than for a rollback. A reboot ends the window, because a machine without a clock battery
    /// resumes from the time of the power failure until it reaches a time server.
    #[must_use]
    pub fn may_stop_k3s(&self, now: Timestamp, boot: &str) -> bool {
        self.until.is_none_or(|until| boot == self.boot && (self.given..until).contains(&now))
    }
}
