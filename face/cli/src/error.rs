//! The one error type of all commands: what failed, what to type next, and the exit code.

use belay_node::LinkError;
use belay_plan::{PlanError, Refusal};
use belay_runner::vault::VaultError;
use belay_runner::{KubeconfigError, RunError};

/// Why a command failed, and what to type next.
#[derive(Debug)]
pub struct CommandError {
    pub kind: Kind,
    pub message: String,
    pub hints: Vec<String>,
}

/// The kind of an error, which decides the exit code.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// The request is impossible or unsafe. Belay changed nothing.
    Refused,
    /// The server is already as the user wants it.
    NothingToDo,
    /// The command line is wrong.
    Usage,
    /// A run stopped in the middle and needs a human.
    NeedsHuman,
    /// Belay left a run in the middle because this machine shuts down. The exit code is that of a second Ctrl-C.
    Left,
    /// A bug in Belay.
    Internal,
}

impl CommandError {
    pub fn refused(message: impl std::fmt::Display) -> Self {
        Self { kind: Kind::Refused, message: message.to_string(), hints: Vec::new() }
    }

    pub fn usage(message: impl std::fmt::Display) -> Self {
        Self { kind: Kind::Usage, message: message.to_string(), hints: Vec::new() }
    }

    pub fn internal(message: impl std::fmt::Display) -> Self {
        Self { kind: Kind::Internal, message: message.to_string(), hints: Vec::new() }
    }

    #[must_use]
    pub fn with_hint(mut self, hint: impl Into<String>) -> Self {
        self.hints.push(hint.into());
        self
    }

    /// Puts the file's name before the message.
    #[must_use]
    pub fn with_file(mut self, file: &std::path::Path) -> Self {
        self.message = format!("{}: {}", file.display(), self.message);
        self
    }

    #[must_use]
    pub const fn exit_code(&self) -> u8 {
        match self.kind {
            Kind::Refused | Kind::NothingToDo | Kind::Internal => 1,
            Kind::Usage => 2,
            Kind::NeedsHuman => 4,
            Kind::Left => 130,
        }
    }
}

impl From<RunError> for CommandError {
    fn from(error: RunError) -> Self {
        let kind = match &error {
            RunError::ShutsDown { .. } => Kind::Left,
            RunError::Lost { .. }
            | RunError::Story { .. }
            | RunError::Superseded { .. }
            | RunError::Unwritten { .. } => Kind::NeedsHuman,
            _ => Kind::Refused,
        };
        Self { kind, message: error.to_string(), hints: error.hint().into_iter().collect() }
    }
}

impl From<LinkError> for CommandError {
    fn from(error: LinkError) -> Self {
        let hint = error.hint();
        hint.into_iter().fold(Self::refused(error), Self::with_hint)
    }
}

impl From<KubeconfigError> for CommandError {
    fn from(error: KubeconfigError) -> Self {
        Self::refused(&error).with_hint(error.hint())
    }
}

impl From<VaultError> for CommandError {
    fn from(error: VaultError) -> Self {
        Self { kind: Kind::Refused, message: error.to_string(), hints: error.hint().into_iter().collect() }
    }
}

impl From<PlanError> for CommandError {
    fn from(error: PlanError) -> Self {
        let hint = match &error {
            PlanError::Yaml(_) | PlanError::Format(_) => "write one with: belay plan --to TAG -o plan.yaml",
            PlanError::LaterVersion(_) => {
                "use the version that made the plan, or make a new plan here: belay plan --to TAG -o plan.yaml"
            }
            PlanError::Edited { .. } | PlanError::Lint(_) | PlanError::ClusterLint(_) => {
                "do not edit a plan; make a new one with the options that you want: belay plan --to TAG -o plan.yaml"
            }
            PlanError::Stale(_) => "make a new plan: belay plan --to TAG -o plan.yaml",
            PlanError::Blocked(_) => "list the risks that block the upgrade: belay check --to TAG",
            PlanError::Facts => "list what Belay could not read: belay check",
        };
        Self::refused(&error).with_hint(hint)
    }
}

impl From<Refusal> for CommandError {
    fn from(refusal: Refusal) -> Self {
        let hint = match &refusal {
            Refusal::Blocked(_) => "fix the findings, or accept a risk by name: --accept 'RULE=REASON@DATE'",
            Refusal::Facts => "list what Belay could not read: belay check",
            Refusal::NoExec(_) => "see how to allow it: belay explain belay-state-no-exec",
            Refusal::NothingToDo { .. } => {
                let hint = "list the releases: belay versions";
                return Self { kind: Kind::NothingToDo, ..Self::refused(&refusal).with_hint(hint) };
            }
            Refusal::Binary { to, .. } => {
                let hint = format!(
                    "leave out `--way-back binary`, so that Belay can go back with a copy of the data: belay plan --to {to}"
                );
                return Self::refused(&refusal).with_hint(hint);
            }
            _ => return Self::refused(&refusal),
        };
        Self::refused(&refusal).with_hint(hint)
    }
}
