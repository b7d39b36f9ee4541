use belay_facts::K3sVersion;
use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::Approval;

/// What a policy has allowed one run. It lies in the run's directory, so it binds whoever resumes the run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Allowance {
    /// The release that the policy wants. The run may be one hop of the way there.
    pub target: K3sVersion,
    pub given: Timestamp,
    /// When the window closes or a freeze begins.
    pub until: Option<Timestamp>,
    /// The boot of the coordinator's machine in which it was given.
    pub boot: String,
    pub approval: Option<Approval>,
}

impl Allowance {
    /// Whether the run may stop K3s on its way forward. A boot ends the window: a machine without a battery goes on
    /// with the time of the power cut until it reaches a time server.
    #[must_use]
    pub fn may_stop_k3s(&self, now: Timestamp, boot: &str) -> bool {
        self.until.is_none_or(|until| boot == self.boot && (self.given..until).contains(&now))
    }
}
