//! The results of the health checks, which the journal and the JSON format call `gates`.

use std::collections::BTreeSet;

use belay_engine::{Event, GateAnswer, Record, Verdict};
use belay_plan::GateName;
use jiff::Timestamp;
use serde::Serialize;

use super::{StepOutcome, StepReport};
use crate::count;

/// One result of a health check.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub struct GateReport {
    pub step: String,
    /// The health check ran during the rollback.
    pub back: bool,
    pub at: Timestamp,
    #[serde(flatten)]
    pub answer: GateAnswer,
}

/// Sets the summary line of each finished step that ran health checks, such as `6 health checks passed`.
pub(super) fn summarise(steps: &mut [StepReport], gates: &[GateReport]) {
    for step in steps.iter_mut().filter(|step| step.state == StepOutcome::Done && step.says.is_empty()) {
        let passed_checks: BTreeSet<GateName> = gates
            .iter()
            .filter(|gate| gate.step == step.id && gate.answer.verdict == Verdict::Yes)
            .map(|gate| gate.answer.name)
            .collect();
        if !passed_checks.is_empty() {
            step.says = count(passed_checks.len(), "health check passed", "health checks passed");
        }
    }
}

pub(super) fn gates(steps: &[StepReport], records: &[Record]) -> Vec<GateReport> {
    let mut is_rolling_back = false;
    let mut gates = Vec::new();
    for record in records {
        match &record.event {
            Event::Turn { .. } => is_rolling_back = true,
            Event::Gate { step, answer } => {
                let back = steps.iter().find(|known| known.id == *step).map_or(is_rolling_back, |known| known.back);
                gates.push(GateReport { step: step.clone(), back, at: record.at, answer: answer.clone() });
            }
            _ => {}
        }
    }
    gates
}
