//! Handles a failed commit. A run that has started to commit never rolls back.

use belay_plan::{NodePlan, Step};

use super::RunState;
use crate::{Command, EndState, Fault, MAX_TRIES};

impl RunState {
    /// Decides between a retry and manual intervention. The run does not roll back, because all health checks have passed and the node
    /// may already have ended the run, in which case it refuses every other step. Once the user has removed the cause, a resume retries
    /// the commit.
    pub(super) fn after_failed_commit(&self, plan: &NodePlan, step: Step, fault: &Fault) -> Command {
        if fault.kind.is_worth_retrying() && self.tries(&step.id) < MAX_TRIES {
            return self.begin_step(plan, step);
        }
        let why = format!("{}: {}; all health checks passed, so nothing is rolled back", step.id, fault.message);
        Command::End { state: EndState::NeedsHuman, why }
    }
}
