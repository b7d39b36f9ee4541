//! The reasons to stop a node's run, other than a failure of its own steps.

use belay_facts::ErrorCode;

use crate::{Fault, RollbackCause};

/// Why a node must not continue its run.
#[derive(Clone, Debug, PartialEq, Eq, derive_more::Display)]
pub enum Halt {
    /// Ctrl-C in the terminal of the run, or SIGTERM.
    #[display("interrupted by Ctrl-C")]
    CtrlC,
    /// The command `belay halt`, with the user who ran it.
    #[display("halted by {by} with `belay halt`")]
    Command { by: String },
    #[display("halted because the policy does not let it stop K3s any more")]
    OutsideWindow,
    #[display("belay rollback")]
    ManualRollback,
    #[display("the run's journal could not be written")]
    JournalFailed,
    #[display("another node is no longer reachable")]
    OtherNodeUnreachable,
    #[display("another server is not being restored")]
    OtherServerNotRestored,
    /// Another node did not complete its run. `summary` names it.
    #[display("{summary}{}", cause.as_ref().map(|cause| format!(": {}", cause.why)).unwrap_or_default())]
    OtherNode { summary: String, cause: Option<Box<RollbackCause>> },
}

impl Halt {
    #[must_use]
    pub fn code(&self) -> ErrorCode {
        match self {
            Self::CtrlC | Self::Command { .. } => ErrorCode::Halted,
            Self::OutsideWindow => ErrorCode::WindowClosed,
            Self::ManualRollback => ErrorCode::RolledBack,
            Self::JournalFailed => ErrorCode::IoError,
            Self::OtherNodeUnreachable => ErrorCode::NodeUnreachable,
            Self::OtherNode { cause: Some(cause), .. } if cause.code.is_halt() => cause.code,
            Self::OtherNode { .. } | Self::OtherServerNotRestored => ErrorCode::OtherNodeFailed,
        }
    }

    /// Says which user or policy requested the halt, if one did.
    pub(crate) fn describe_request(&self) -> Option<String> {
        match self {
            Self::OtherNode { cause, .. } => cause.as_ref()?.halted.clone(),
            _ => self.code().is_halt().then(|| self.to_string()),
        }
    }

    /// The fault of a step that this halt has ended. `unfinished` says what the step did not do.
    #[must_use]
    pub fn fault(&self, unfinished: &str) -> Fault {
        self.as_cause_of(Fault::refused(format!("{unfinished}: {self}")))
    }

    /// Marks a fault, whose message already mentions this halt, as caused by it.
    #[must_use]
    pub fn as_cause_of(&self, fault: Fault) -> Fault {
        Fault { code: self.code(), halted: self.describe_request(), ..fault }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_that_follows_a_halted_node_has_not_failed_either() {
        let following = |fault: Fault| {
            let cause = Some(Box::new(RollbackCause::of_fault("n1.soak", &fault)));
            RollbackCause::of_halt(&Halt::OtherNode { summary: "n1 stopped".to_owned(), cause })
        };
        let halted = following(Halt::CtrlC.fault("the soak was not finished"));
        assert_eq!((halted.code, halted.halted), (ErrorCode::Halted, Some(Halt::CtrlC.to_string())));

        let failed = following(Fault::failed(format!("a hook printed: {}", Halt::CtrlC)));
        assert_eq!((failed.code, failed.halted), (ErrorCode::OtherNodeFailed, None));
    }
}
