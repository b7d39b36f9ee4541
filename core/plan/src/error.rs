use belay_checks::Finding;
use belay_facts::{Digest, ErrorCode};

use crate::{Changed, ClusterLint, FORMAT, Lint};

/// Why a plan file cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum PlanError {
    #[error("the plan could not be read: {0}")]
    Yaml(String),
    #[error("the plan has format `{0}`, but this version of Belay reads `{FORMAT}`")]
    Format(String),
    #[error("the plan was created by a newer Belay: this version, {own}, does not support {}", .0.join(", "), own = env!("CARGO_PKG_VERSION"))]
    LaterVersion(Vec<String>),
    #[error("the plan was edited after it was created: its recorded digest is {said}, but its content hashes to {is}")]
    Edited { said: Digest, is: Digest },
    #[error("the plan is invalid: {}", .0.iter().map(ToString::to_string).collect::<Vec<_>>().join("; "))]
    Lint(Vec<Lint>),
    #[error("the plan is invalid: {}", .0.iter().map(ToString::to_string).collect::<Vec<_>>().join("; "))]
    ClusterLint(Vec<ClusterLint>),
    #[error("the plan is stale: {}", .0.iter().map(|c| format!("{} was {} and is now {}", c.what, c.was, c.is)).collect::<Vec<_>>().join("; "))]
    Stale(Vec<Changed>),
    #[error("the plan is now blocked by preflight checks: {}", crate::refusal::list_findings(.0))]
    Blocked(Vec<Finding>),
    #[error("the facts are incomplete: the API, the unit, the binary or the datastore could not be read")]
    Facts,
}

impl PlanError {
    #[must_use]
    pub fn code(&self) -> ErrorCode {
        match self {
            Self::Yaml(..) | Self::Format(..) | Self::Edited { .. } | Self::Lint(..) | Self::ClusterLint(..) => {
                ErrorCode::InvalidInput
            }
            Self::LaterVersion(_) => ErrorCode::VersionMismatch,
            Self::Stale(_) => ErrorCode::PlanStale,
            Self::Blocked(findings) => crate::refusal::code_of_blockers(findings),
            Self::Facts => ErrorCode::FactsMissing,
        }
    }

    /// Removes the parser's prefix `error: `, because the message completes our own sentence.
    pub(crate) fn yaml(error: &serde_saphyr::Error) -> Self {
        let message = error.to_string();
        Self::Yaml(message.strip_prefix("error: ").unwrap_or(&message).to_owned())
    }
}
