//! Servers that are restored together all give up their data, or all keep them.

use crate::cluster::GIVE_UP_DATA;
use crate::{Act, Command};

/// What the first of these servers has decided. The journal tells it only some acts later.
#[derive(Clone, Copy, Debug, Default)]
pub enum RestoreDecision {
    #[default]
    Open,
    GiveUp,
    Keep,
}

impl RestoreDecision {
    /// Takes the next act of one server, which `next` makes from the reason to halt. `is_bound`: see [`crate::must_finish`].
    pub fn decide(&mut self, is_bound: bool, halt: Option<&str>, next: impl FnOnce(Option<&str>) -> Act) -> Act {
        let act = next(match self {
            Self::Open if !is_bound => halt,
            Self::Keep if !is_bound => halt.or(Some("another server is not being restored")),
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
