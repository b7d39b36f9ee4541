//! Decides when the policy updates systems and reboots nodes. An upgrade takes priority, and each window has only one run.

use belay_checks::{Candidate, Decision, Schedule};
use belay_facts::Span;
use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};

use crate::{Memory, Permission, PolicyStatus, Situation, State};

/// The last time that a reconciliation looked for nodes to reboot.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct RebootAttempt {
    pub at: Timestamp,
    /// Why the attempt failed. This status persists until the next attempt, so that users see it in the morning.
    pub failure: Option<PolicyStatus>,
}

impl Situation {
    /// `None` if no reboot may start now.
    #[must_use]
    pub fn may_reboot(&self) -> Option<Permission> {
        let candidate = Candidate {
            release: self.release.clone(),
            first_seen: self.now,
            paused_until: self.switch.paused_until,
            last_start: self.history.0.iter().rev().find_map(|run| Some(run.allowance.as_ref()?.given)),
            lacks_approval: false,
        };
        match (Schedule { minimum_age: Span::ZERO, ..self.policy.schedule.clone() }).may_start(&candidate, self.now) {
            Decision::Go { until } if self.policy.reboot => Some(Permission { at: self.now, until, approval: None }),
            _ => None,
        }
    }
}

impl Memory {
    /// An attempt logs in to every node, so reconciliations make only one per hour.
    #[must_use]
    pub fn is_reboot_due(&self, situation: &Situation) -> bool {
        let is_recent =
            |last: &RebootAttempt| situation.now.duration_since(last.at).abs() < SignedDuration::from_mins(55);
        situation.may_reboot().is_some() && !self.reboot.as_ref().is_some_and(is_recent)
    }

    /// Returns the status of a failed reboot, unless the upgrade status has something of its own to report.
    #[must_use]
    pub fn with_failed_reboot(&self, status: PolicyStatus, situation: Option<&Situation>) -> PolicyStatus {
        let has_nothing_to_report = matches!(status.state, State::UpToDate | State::Waiting);
        let wants_reboots = situation.is_some_and(|it| it.policy.reboot);
        match self.reboot.as_ref().and_then(|last| last.failure.as_ref()) {
            Some(failure) if has_nothing_to_report && wants_reboots => failure.clone(),
            _ => status,
        }
    }
}
