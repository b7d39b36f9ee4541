//! Ensures that servers that are restored together either all discard their data or all keep it.

use crate::cluster::GIVE_UP_DATA;
use crate::{Act, Command, Halt};

/// The decision of the first of these servers. It reaches the journal only a few actions later.
#[derive(Clone, Copy, Debug, Default)]
pub enum RestoreDecision {
    #[default]
    Open,
    GiveUp,
    Keep,
}

impl RestoreDecision {
    /// Returns the next action of one server, which `next` computes from the reason to halt. For `is_bound`, see
    /// [`crate::must_finish`].
    pub fn decide(&mut self, is_bound: bool, halt: Option<&Halt>, next: impl FnOnce(Option<&Halt>) -> Act) -> Act {
        let act = next(match self {
            Self::Open if !is_bound => halt,
            Self::Keep if !is_bound => halt.or(Some(&Halt::OtherServerNotRestored)),
            _ => None,
        });
        *self = match (*self, &act) {
            (Self::Open, Act::Begin(Command::Do { step, .. })) if GIVE_UP_DATA.contains(&step.kind) => Self::GiveUp,
            (Self::Open, Act::Begin(Command::Turn { .. })) => Self::Keep,
            (restore_decision, _) => restore_decision,
        };
        act
    }
}
