//! Why a run rolls back.

use belay_facts::ErrorCode;
use belay_steps::legacy;
use serde::{Deserialize, Serialize};

use crate::{EndState, Fault, Halt};

/// Why a node's run rolls back.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "StoredCause")]
pub struct RollbackCause {
    /// The step that caused the rollback.
    pub step: Option<String>,
    /// Whether a user asked for it.
    pub asked: bool,
    pub code: ErrorCode,
    /// The reason, in one sentence.
    pub why: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fault: Option<Fault>,
    /// For reports: who halted the run, if that was the reason.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub halted: Option<String>,
}

impl RollbackCause {
    #[must_use]
    pub fn new(code: ErrorCode, why: impl Into<String>) -> Self {
        Self { step: None, asked: false, code, why: why.into(), fault: None, halted: None }
    }

    #[must_use]
    pub fn of_halt(halt: &Halt) -> Self {
        Self { asked: true, halted: halt.describe_request(), ..Self::new(halt.code(), halt.to_string()) }
    }

    #[must_use]
    pub fn of_fault(step: &str, fault: &Fault) -> Self {
        Self {
            step: Some(step.to_owned()),
            fault: Some(fault.clone()),
            halted: fault.halted.clone(),
            ..Self::new(fault.code, format!("{step}: {}", fault.message))
        }
    }
}

/// A cause as any version has stored it. Earlier versions wrote no code.
#[derive(Deserialize)]
struct StoredCause {
    step: Option<String>,
    asked: bool,
    code: Option<ErrorCode>,
    why: String,
    fault: Option<Fault>,
    halted: Option<String>,
}

impl From<StoredCause> for RollbackCause {
    fn from(StoredCause { step, asked, code, why, fault, halted }: StoredCause) -> Self {
        let (code, halted) = match code {
            Some(code) => (code, halted),
            None => match (legacy::halt_in(&why), &fault) {
                (Some((code, halted)), _) => (code, Some(halted)),
                (None, Some(fault)) => (fault.code, None),
                (None, None) if asked => (ErrorCode::RolledBack, None),
                (None, None) => (ErrorCode::Unknown, None),
            },
        };
        Self { step, asked, code, why, fault, halted }
    }
}

/// Why a run did not reach its goal, from each node's end state and the code of its first rollback. `None` if no node has a problem.
pub fn code_of_run(nodes: impl IntoIterator<Item = (Option<EndState>, Option<ErrorCode>)>) -> Option<ErrorCode> {
    let mut codes = Vec::new();
    for (end, code) in nodes {
        if end == Some(EndState::NeedsHuman) {
            return Some(ErrorCode::ManualIntervention);
        }
        codes.extend(code);
    }
    // A node's own failure explains more than the reaction of the others. The last key makes the order of the nodes irrelevant.
    codes
        .into_iter()
        .min_by_key(|code| (matches!(code, ErrorCode::OtherNodeFailed | ErrorCode::Unknown), code.is_halt(), *code))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_node_that_failed_gives_the_run_its_code() {
        let followed = (Some(EndState::Restored), Some(ErrorCode::OtherNodeFailed));
        let failed = (Some(EndState::Unchanged), Some(ErrorCode::DiskFull));
        assert_eq!(code_of_run([followed, failed]), Some(ErrorCode::DiskFull));
        assert_eq!(code_of_run([failed, (Some(EndState::NeedsHuman), None)]), Some(ErrorCode::ManualIntervention));
        assert_eq!(code_of_run([(Some(EndState::Committed), None)]), None);
    }

    #[test]
    fn the_sentence_decides_only_if_a_cause_has_no_code() {
        let mut stored = json!({ "step": null, "asked": false, "why": "interrupted by Ctrl-C" });
        assert_eq!(RollbackCause::deserialize(&stored).unwrap().code, ErrorCode::Halted);
        stored["code"] = json!("step-failed");
        assert_eq!(RollbackCause::deserialize(&stored).unwrap().code, ErrorCode::StepFailed);
    }
}
