use belay_checks::Finding;
use belay_facts::Digest;

use crate::{Changed, ClusterLint, FORMAT, Lint};

/// Why a plan file cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum PlanError {
    #[error("the plan could not be read: {0}")]
    Yaml(String),
    #[error("the plan is of format `{0}`, but this version of Belay reads `{FORMAT}`")]
    Format(String),
    #[error("the plan was made by a later Belay: this version, {own}, does not know {}", .0.join(", "), own = env!("CARGO_PKG_VERSION"))]
    LaterVersion(Vec<String>),
    #[error("the plan was edited after it was made: its digest says {said}, its content gives {is}")]
    Edited { said: Digest, is: Digest },
    #[error("the plan breaks a rule for plans: {}", .0.iter().map(ToString::to_string).collect::<Vec<_>>().join("; "))]
    Lint(Vec<Lint>),
    #[error("the plan breaks a rule for plans: {}", .0.iter().map(ToString::to_string).collect::<Vec<_>>().join("; "))]
    ClusterLint(Vec<ClusterLint>),
    #[error("the plan is stale: {}", .0.iter().map(|c| format!("{} was {} and is {}", c.what, c.was, c.is)).collect::<Vec<_>>().join("; "))]
    Stale(Vec<Changed>),
    #[error("findings block the plan now: {}", crate::refusal::list_findings(.0))]
    Blocked(Vec<Finding>),
    #[error("the facts are incomplete: the API, the unit, the binary or the datastore could not be read")]
    Facts,
}

impl PlanError {
    /// Removes the parser's prefix `error: `, because the message completes our own sentence.
    pub(crate) fn yaml(error: &serde_saphyr::Error) -> Self {
        let message = error.to_string();
        Self::Yaml(message.strip_prefix("error: ").unwrap_or(&message).to_owned())
    }
}
