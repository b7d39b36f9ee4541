//! When and why a rollback started. The journal and the JSON format call that decision a `turn`.

use belay_engine::{Event, Fault, Record, Verdict};
use belay_facts::{ErrorCode, Span};
use belay_plan::{Reached, RollbackMode, StepKind};
use jiff::Timestamp;
use serde::Serialize;

use super::{GateReport, StepOutcome, StepReport};
use crate::quantity;

/// The point at which the rollback started, and why.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub struct RollbackReport {
    pub at: Timestamp,
    /// How far the run had progressed, which determines what the rollback must undo.
    pub reached: Reached,
    /// A user asked for it.
    pub asked: bool,
    /// How a user or a policy halted the run, if that was the reason. In that case the run did not reach its goal, but nothing failed.
    pub halted: Option<String>,
    /// The ID of the step that failed, if one did.
    pub step: Option<String>,
    pub code: ErrorCode,
    pub why: String,
    pub fault: Option<Fault>,
    /// The health checks of that step that did not pass, in the order of their results.
    pub gates: Vec<GateReport>,
    /// The time until the last health check of the rollback had a result; `None` if none had one.
    pub back_after: Option<Span>,
}

impl RollbackReport {
    #[must_use]
    pub fn is_by_user(&self) -> bool {
        self.asked || self.code == ErrorCode::Halted
    }

    /// Whether the release was not at fault: a user halted the run, or the rollback was caused by the watchdog of the
    /// node or a missing journal.
    #[must_use]
    pub fn is_without_fault(&self) -> bool {
        !self.asked && (self.halted.is_some() || (self.step.is_none() && self.gates.is_empty()))
    }
}

/// Describes the rollback that the record at `record_index` started. `None` if that is not a `Turn` record.
pub(super) fn rollback_started_by(
    records: &[Record],
    record_index: Option<usize>,
    gates: &[GateReport],
) -> Option<RollbackReport> {
    let record = records.get(record_index?)?;
    let Event::Turn { reached, cause } = &record.event else { return None };
    let is_cause = |gate: &&GateReport| cause.step.as_ref() == Some(&gate.step) && gate.answer.verdict != Verdict::Yes;
    // Health checks run again after a resume. Only the last result of each counts.
    let is_last = |gate: &&GateReport| {
        let is_same = |other: &&GateReport| other.step == gate.step && other.answer.name == gate.answer.name;
        gates.iter().rfind(is_same).is_some_and(|last| std::ptr::eq(last, *gate))
    };
    let last_gate_record = records.iter().skip(record_index?).rfind(|later| matches!(later.event, Event::Gate { .. }));
    Some(RollbackReport {
        at: record.at,
        reached: *reached,
        asked: cause.asked,
        code: cause.code,
        halted: cause.halted.clone(),
        step: cause.step.clone(),
        why: cause.why.clone(),
        fault: cause.fault.clone(),
        gates: gates.iter().filter(is_cause).filter(is_last).cloned().collect(),
        back_after: last_gate_record.map(|last| duration_between(record, last)),
    })
}

/// The rollback mode, derived from the steps that started and not from the plan. `None` if only the binary was restored and the new
/// version had never run, because nothing could be lost then.
pub(super) fn used_rollback_mode(planned: RollbackMode, steps: &[StepReport]) -> Option<RollbackMode> {
    let has_begun =
        |kind| steps.iter().any(|step| step.back && step.kind == Some(kind) && step.state != StepOutcome::NotReached);
    if has_begun(StepKind::PutBack) {
        return Some(RollbackMode::Keep);
    }
    (planned == RollbackMode::Binary && has_begun(StepKind::Stop) && has_begun(StepKind::SwapBack)).then_some(planned)
}

/// The duration between two records. Within one boot it is measured with the boot clock, because the wall clock may be
/// changed.
fn duration_between(from: &Record, to: &Record) -> Span {
    if from.boot == to.boot { Span::millis(to.up.saturating_sub(from.up)) } else { quantity::between(from.at, to.at) }
}
