//! Finds the periods in which nobody probed the API, because the run was interrupted and not yet resumed.

use std::collections::BTreeSet;

use belay_engine::{Event, Record};
use belay_plan::StepKind;
use jiff::Timestamp;
use serde::Serialize;

use super::StepReport;

/// A period for which it is unknown whether the API answered, because no coordinator was running.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub struct Unmeasured {
    pub from: Timestamp,
    /// When the run was resumed.
    pub until: Timestamp,
    /// The process was killed before it could write its results, so the period begins when that process started.
    pub killed: bool,
    /// K3s was stopped when the process ended, and was not known to have started again.
    pub down: bool,
}

/// Returns one period for each resume. A record's generation identifies the Belay process that wrote it.
pub(super) fn unmeasured(records: &[Record], steps: &[StepReport]) -> Vec<Unmeasured> {
    let generations_with_results: BTreeSet<u64> = records
        .iter()
        .filter(|record| matches!(record.event, Event::Measured { .. }))
        .map(|record| record.generation)
        .collect();
    let kind = |id: &str| steps.iter().find(|step| step.id == id).and_then(|step| step.kind);
    let mut periods = Vec::new();
    let mut process_start = None;
    let mut down = false;
    let mut last: Option<&Record> = None;
    for record in records {
        match &record.event {
            Event::Resumed { .. } => {
                if let (Some(process_start), Some(last)) = (process_start, last) {
                    let killed = !generations_with_results.contains(&last.generation);
                    let from = if killed { process_start } else { last.at };
                    periods.push(Unmeasured { from, until: record.at, killed, down });
                }
                process_start = Some(record.at);
            }
            Event::Intent { step, .. } if matches!(kind(step), Some(StepKind::Stop | StepKind::Reboot)) => down = true,
            Event::Outcome { step, ok: true, .. } if matches!(kind(step), Some(StepKind::Start | StepKind::Reboot)) => {
                down = false
            }
            _ => {}
        }
        process_start = process_start.or(Some(record.at));
        last = Some(record);
    }
    periods
}
