//! Ensures that servers that are restored together either all discard their data or all keep it.

use crate::cluster::STEPS_THAT_DISCARD_DATA;
use crate::{Act, Command, Halt};

/// The decision of the first of these servers. It reaches the journal only a few actions later.
#[derive(Clone, Copy, Debug, Default)]
pub enum RestoreDecision {
    /// No server has decided yet.
    #[default]
    Open,
    /// A server has begun to discard its data, so all must continue, even if they are asked to halt.
    GiveUp,
    /// A server has begun to roll back, so all must keep their data.
    Keep,
}

impl RestoreDecision {
    /// Returns the next action of one server, which `next` computes from the reason to halt. The argument `must_finish` is the
    /// result of [`crate::must_finish`] for that server.
    pub fn decide(&mut self, must_finish: bool, halt: Option<&Halt>, next: impl FnOnce(Option<&Halt>) -> Act) -> Act {
        let effective_halt = match self {
            Self::Open if !must_finish => halt,
            Self::Keep if !must_finish => halt.or(Some(&Halt::OtherServerNotRestored)),
            _ => None,
        };
        let act = next(effective_halt);
        *self = match (*self, &act) {
            (Self::Open, Act::Begin(Command::Do { step, .. })) if STEPS_THAT_DISCARD_DATA.contains(&step.kind) => {
                Self::GiveUp
            }
            (Self::Open, Act::Begin(Command::Turn { .. })) => Self::Keep,
            (restore_decision, _) => restore_decision,
        };
        act
    }
}
