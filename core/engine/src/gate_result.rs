use belay_steps::{Evidence, LeftOpen};
use serde_json::Value;

/// The result of evaluating a health check once.
pub enum GateResult {
    /// The check passes.
    Yes { says: String, evidence: Value },
    /// The check fails, and waiting would not help.
    No { says: String, evidence: Value },
    /// The check does not pass now, but may on a later attempt.
    NotYet { says: String, evidence: Value },
    /// Something is still in progress, which is no reason to roll back.
    Working { says: String },
}

impl GateResult {
    /// A passing result that lists the issues that remain open.
    #[must_use]
    pub fn yes_except(says: &str, open: &[LeftOpen]) -> Self {
        Self::Yes {
            says: says.to_owned(),
            evidence: serde_json::json!(Evidence { left_open: Some(open.to_vec()), ..Evidence::default() }),
        }
    }

    #[must_use]
    pub fn not_yet(says: impl std::fmt::Display) -> Self {
        Self::NotYet { says: says.to_string(), evidence: Value::Null }
    }
}
