//! The end of the way forward: a run that has begun to commit never goes back.

use belay_plan::{NodePlan, Step};

use super::RunState;
use crate::{Command, EndState, Fault, MAX_TRIES};

impl RunState {
    /// What follows a failed commit: another attempt or a human. The run does not go back, because every gate has said
    /// yes and the node may already have ended the run, in which case it refuses every other step. Once a human has
    /// removed the cause, a resume tries the commit again.
    pub(super) fn failed_commit(&self, plan: &NodePlan, step: Step, fault: &Fault) -> Command {
        if fault.kind.is_worth_retrying() && self.tries(&step.id) < MAX_TRIES {
            return self.begin_step(plan, step);
        }
        let why = format!("{}: {}; all health checks passed, so nothing is rolled back", step.id, fault.message);
        Command::End { state: EndState::NeedsHuman, why }
    }
}
