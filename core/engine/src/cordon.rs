//! When a run must look whether the cordon of its drain is still there.

use belay_plan::{NodePlan, Step, StepKind};
use belay_steps::Drain;

use crate::{Event, Record, RunState};

/// The step `drain`, if it has left the node cordoned, and the run goes forward after a resume.
#[must_use]
pub fn drain_to_confirm<'a>(plan: &'a NodePlan, state: &RunState, records: &[Record]) -> Option<&'a Step> {
    let drain = plan.steps().find(|step| step.kind == StepKind::Drain)?;
    let is_resumed = records.iter().any(|record| matches!(record.event, Event::Resumed { .. }));
    // A proof that cannot be read may be that of a cordon.
    let is_cordoned = state.proof::<Drain>(&drain.node).transpose()?.map_or(true, |proof| proof.leaves_cordon());
    (is_resumed && state.turn().is_none() && is_cordoned).then_some(drain)
}
