//! The failure of a step, or of a request to the helper.

use belay_facts::ErrorCode;
use serde::{Deserialize, Serialize};

use crate::stored::UnreadableProof;

/// Why a step failed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", from = "crate::legacy::StoredFault")]
pub struct Fault {
    pub kind: FaultKind,
    pub code: ErrorCode,
    /// What Belay tried on which object, and why it failed.
    pub message: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hint: Option<String>,
    /// For reports: who halted the run, if that ended the step.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub halted: Option<String>,
}

/// The state in which a failed step has left the node. It tells the engine whether to retry, probe or roll back.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum FaultKind {
    /// A precondition is not met. Nothing was changed.
    Refused,
    /// The server has changed since an earlier step, so that steps such as `stop` and `keep` must be taken again.
    /// Nothing was changed by this one.
    Stale,
    /// The step was tried and did not work.
    Failed,
    /// The deadline passed without evidence of success.
    Deadline,
    /// A health check failed.
    GateNo,
    /// A health check gave no result in time.
    Inconclusive,
    /// Another coordinator of this run, or another run, has taken the node in the meantime. If `fence` finds that
    /// another run holds the node, the fault is `Refused`.
    Fenced,
    /// The disk is full.
    Space,
    /// The file system accepts no writes, because it is read-only or reports I/O errors. A retry would not be conclusive.
    Io,
    /// The connection to the node broke. It is unknown whether the step had its effect.
    Channel,
    /// The situation needs manual intervention.
    Human,
}

impl Fault {
    #[must_use]
    pub fn new(kind: FaultKind, message: impl Into<String>) -> Self {
        Self { kind, code: kind.default_code(), message: message.into(), hint: None, halted: None }
    }

    #[must_use]
    pub fn refused(message: impl Into<String>) -> Self {
        Self::new(FaultKind::Refused, message)
    }

    #[must_use]
    pub fn failed(message: impl Into<String>) -> Self {
        Self::new(FaultKind::Failed, message)
    }

    #[must_use]
    pub fn with_code(self, code: ErrorCode) -> Self {
        Self { code, ..self }
    }

    /// Sets the code from the `Result` property of the systemd unit that failed.
    #[must_use]
    pub fn with_unit_result(self, result: &str) -> Self {
        if result == "oom-kill" { self.with_code(ErrorCode::ResourcesExhausted) } else { self }
    }

    #[must_use]
    pub fn with_hint(self, hint: impl Into<String>) -> Self {
        Self { hint: Some(hint.into()), ..self }
    }
}

impl From<UnreadableProof> for Fault {
    fn from(unreadable: UnreadableProof) -> Self {
        Self::new(FaultKind::Inconclusive, unreadable.to_string()).with_code(ErrorCode::StateDamaged)
    }
}

impl FaultKind {
    /// The code of a fault that has no more specific one.
    #[must_use]
    pub const fn default_code(self) -> ErrorCode {
        match self {
            Self::Refused | Self::Stale => ErrorCode::PreconditionFailed,
            Self::Failed => ErrorCode::StepFailed,
            Self::Deadline => ErrorCode::TimedOut,
            Self::GateNo => ErrorCode::HealthCheckFailed,
            Self::Inconclusive => ErrorCode::HealthCheckInconclusive,
            Self::Fenced => ErrorCode::Superseded,
            Self::Space => ErrorCode::DiskFull,
            Self::Io => ErrorCode::IoError,
            Self::Channel => ErrorCode::NodeUnreachable,
            Self::Human => ErrorCode::ManualIntervention,
        }
    }

    /// Whether it makes sense to retry the step during a rollback, where giving up is worse than trying again.
    #[must_use]
    pub const fn is_worth_retrying(self) -> bool {
        !matches!(self, Self::Human | Self::Fenced)
    }

    /// Whether the step may have had its effect in spite of the fault.
    #[must_use]
    pub const fn leaves_outcome_unknown(self) -> bool {
        matches!(self, Self::Channel)
    }
}
