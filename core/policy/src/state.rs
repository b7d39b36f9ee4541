//! The status of the policy that a reconciliation reports to users.

use belay_checks::{Obstacle, Schedule};
use belay_facts::{ErrorCode, K3sVersion};
use jiff::Timestamp;
use serde::{Deserialize, Serialize};

/// The state of a cluster with respect to its policy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum State {
    UpToDate,
    Waiting,
    NeedsApproval,
    /// Nothing blocks the upgrade, but the policy was only evaluated and no run was started.
    Due,
    Running,
    WentBack,
    /// `belay upgrade` refuses, or its last run failed before it stopped K3s.
    Blocked,
    NeedsHuman,
    /// The policy is wrong or missing.
    Invalid,
    /// The API, the channel server or the time server does not answer, or a fact could not be read.
    NoAnswer,
}

impl State {
    /// Whether no progress is possible until someone acts or another release appears.
    #[must_use]
    pub const fn is_stalled(self) -> bool {
        self.default_code().is_some()
    }

    /// The code of a stalled policy whose cause has no more specific one.
    const fn default_code(self) -> Option<ErrorCode> {
        match self {
            Self::UpToDate | Self::Waiting | Self::NeedsApproval | Self::Due | Self::Running => None,
            Self::WentBack => Some(ErrorCode::RolledBack),
            Self::Blocked => Some(ErrorCode::PreconditionFailed),
            Self::NeedsHuman => Some(ErrorCode::ManualIntervention),
            Self::Invalid => Some(ErrorCode::Usage),
            Self::NoAnswer => Some(ErrorCode::FactsMissing),
        }
    }
}

/// The state of the policy in words, and what happens next.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct PolicyStatus {
    pub state: State,
    /// Why the policy is stalled.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub code: Option<ErrorCode>,
    pub says: String,
    /// The release that the policy wants.
    pub release: Option<K3sVersion>,
    /// The run, or the plan that waits for its approval.
    pub run: Option<String>,
    pub next_start: Option<Timestamp>,
    /// The commands to run next.
    pub next: Vec<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub newer_plan: Option<crate::NewerPlan>,
}

impl PolicyStatus {
    #[must_use]
    pub const fn new(state: State, says: String) -> Self {
        let code = state.default_code();
        Self { state, code, says, release: None, run: None, next_start: None, next: Vec::new(), newer_plan: None }
    }

    #[must_use]
    pub fn with_code(self, code: ErrorCode) -> Self {
        Self { code: Some(code), ..self }
    }

    #[must_use]
    pub fn waiting(schedule: &Schedule, obstacles: &[Obstacle], next_start: Option<Timestamp>) -> Self {
        let reasons: Vec<String> = obstacles.iter().map(Obstacle::to_string).collect();
        let when = next_start.map_or_else(|| "never".to_owned(), |at| schedule.local_time(at));
        let condition = if obstacles.contains(&Obstacle::NotApproved) { ", if it is approved by then" } else { "" };
        Self {
            next_start,
            ..Self::new(State::Waiting, format!("waiting: {}. Next: {when}{condition}", reasons.join("; ")))
        }
    }

    #[must_use]
    pub fn about(self, release: &K3sVersion) -> Self {
        Self { release: Some(release.clone()), ..self }
    }
}

/// Prints the state on a single line, so that a search of the system log finds all of it, followed by one line per command to run.
impl std::fmt::Display for PolicyStatus {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        writeln!(f, "{}{}", if self.state == State::Invalid { "error: " } else { "" }, self.says)?;
        self.next.iter().try_for_each(|next| writeln!(f, "  next: {next}"))
    }
}
