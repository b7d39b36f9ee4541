//! Runs in which a later version has written something unknown (ADR 0022). This version can tell whether such a run has
//! ended, but never continues it.

use belay_plan::NodePlan;

use super::RunState;
use crate::{Event, Record};

impl RunState {
    /// The first thing in the journal that this version would have to know to continue, such as `the step n1.defrag`.
    #[must_use]
    pub fn unknown(&self) -> Option<&str> {
        self.unknown.as_deref()
    }

    /// Whether the run has ended, possibly in a way that this version does not know.
    #[must_use]
    pub const fn is_over(&self) -> bool {
        self.end.is_some() || self.ended_by_later_version
    }

    /// Whether a record does not change the state of the steps. It may only inform, or it may follow something unknown,
    /// after which only the end of the run matters.
    pub(super) fn skips_record(&mut self, plan: &NodePlan, record: &Record) -> bool {
        let unknown = match &record.event {
            Event::Unknown(unknown) => match unknown.needed_to_continue() {
                None => return true,
                needed_item => needed_item,
            },
            Event::Intent { step, .. } if plan.any_step(step).is_none() => Some(format!("the step {step}")),
            _ => None,
        };
        self.unknown = self.unknown.take().or(unknown);
        if self.unknown.is_none() {
            return false;
        }
        self.generation = record.generation;
        match &record.event {
            Event::End { state, .. } => self.end = Some(*state),
            Event::Unknown(unknown) if unknown.ends() => self.ended_by_later_version = true,
            Event::Resumed { .. } => {
                self.end = None;
                self.ended_by_later_version = false;
            }
            _ => {}
        }
        true
    }
}
