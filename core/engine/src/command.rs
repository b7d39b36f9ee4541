use belay_plan::{Reached, Step};

use crate::{EndState, RollbackCause};

/// What the run needs next. The engine alone decides this.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Command {
    /// Journal the intent, then take the step.
    Do { step: Step, attempt: u32 },
    /// Find out whether the step was taken, and journal the answer. Its outcome is unknown, for example because the
    /// coordinator was killed during the step.
    Probe { step: Step },
    /// Tell the node that the run is rolling back, then journal that decision.
    Turn { reached: Reached, cause: RollbackCause },
    /// Do nothing more, because the node's watchdog or another coordinator has taken over the node. A later resume finds out what they
    /// did.
    Leave { why: String },
    /// Journal the end of the run.
    End { state: EndState, why: String },
    /// The run has ended.
    Finished { state: EndState },
}
