use belay_steps::{Evidence, LeftOpen};
use serde_json::Value;

/// The answer of a gate that was asked once.
pub enum GateResult {
    Yes {
        says: String,
        evidence: Value,
    },
    No {
        says: String,
        evidence: Value,
    },
    NotYet {
        says: String,
        evidence: Value,
    },
    /// Something takes its time, and is no reason to go back. `late` means that the run does not wait for it any
    /// longer.
    Working {
        says: String,
        late: bool,
    },
}

impl GateResult {
    /// A yes with what stays open.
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
