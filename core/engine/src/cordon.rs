//! Decides when a run must check that the node it drained is still cordoned.

use belay_plan::{NodePlan, Step, StepKind};
use belay_steps::Drain;

use crate::{Event, Record, RunState};

/// Returns the `drain` step if it left the node cordoned, and the run was resumed and is not rolling back.
#[must_use]
pub fn drain_to_confirm<'a>(plan: &'a NodePlan, state: &RunState, records: &[Record]) -> Option<&'a Step> {
    let drain = plan.steps().find(|step| step.kind == StepKind::Drain)?;
    let is_resumed = records.iter().any(|record| matches!(record.event, Event::Resumed { .. }));
    // If the step's result is unreadable, assume that it left the node cordoned.
    let is_cordoned = state.proof::<Drain>(&drain.node).transpose()?.map_or(true, |proof| proof.leaves_cordon());
    (is_resumed && state.rollback_decision().is_none() && is_cordoned).then_some(drain)
}
