//! The error type of all commands: what failed, what to run next, and the exit code.

use belay_checks::Finding;
use belay_facts::ErrorCode;
use belay_knowledge::BundleError;
use belay_node::{Difference, LinkError, Restorable};
use belay_plan::{PlanError, Refusal, VolumeEffect};
use belay_releases::ReleaseError;
use belay_report_model::LostObject;
use belay_runner::{ClusterError, KubeconfigError, RunError};

use crate::exit::Exit;

/// Why a command failed, and what to run next.
#[derive(Debug)]
pub struct Error {
    pub kind: Kind,
    pub code: ErrorCode,
    pub message: String,
    pub hints: Vec<String>,
    pub detail: Option<Box<Detail>>,
}

/// Structured information about an error, in addition to its message.
#[derive(Debug)]
pub enum Detail {
    /// Findings block the upgrade. `notes` say what Belay could not read.
    Blocked { findings: Vec<Finding>, notes: Vec<String>, can_accept: bool },
    /// A planner or a stored plan is blocked by these findings, which the message lists.
    PlanBlocked(Vec<Finding>),
    /// The user has not confirmed this loss.
    LostWrites(Box<LostWrites>),
    /// A node that is to be left out is not in the cluster.
    UnknownNode,
    /// A read has failed, and may succeed if it is repeated.
    Unread,
}

#[derive(Debug)]
pub struct LostWrites {
    pub earlier: Restorable,
    /// The timestamp with which the user confirms the loss.
    pub since: jiff::Timestamp,
    pub lost: Difference,
    pub volumes: Vec<VolumeEffect>,
}

/// The kind of an error, which decides the exit code.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// The request is impossible or unsafe. Belay changed nothing.
    Refused,
    /// The server is already in the requested state.
    NothingToDo,
    /// The command line is wrong.
    Usage,
    /// A run stopped partway and needs manual intervention.
    NeedsHuman,
    /// Belay left a run unfinished because this machine is shutting down. The exit code is the same as for a second Ctrl-C.
    Left,
    /// Like `Left`, but the run itself reboots this machine, and continues afterwards.
    Reboots,
}

impl Error {
    pub fn refused(code: ErrorCode, message: impl std::fmt::Display) -> Self {
        Self { kind: Kind::Refused, code, message: message.to_string(), hints: Vec::new(), detail: None }
    }

    /// A refusal because something could not be read. A planner tries again at once.
    pub(crate) fn unread(code: ErrorCode, message: impl std::fmt::Display) -> Self {
        Self::refused(code, message).with_detail(Detail::Unread)
    }

    fn unread_if(is_transient: bool, code: ErrorCode, message: impl std::fmt::Display) -> Self {
        if is_transient { Self::unread(code, message) } else { Self::refused(code, message) }
    }

    /// Whether the same command may succeed later, without anyone's help. A run that is left unfinished needs `belay resume` instead.
    #[must_use]
    pub fn is_retryable(&self) -> bool {
        self.kind == Kind::Refused && self.code.is_retryable()
    }

    /// The findings that block the operation, if they are the cause.
    #[must_use]
    pub fn blockers(&self) -> Vec<&Finding> {
        match self.detail.as_deref() {
            Some(Detail::Blocked { findings, .. } | Detail::PlanBlocked(findings)) => {
                findings.iter().filter(|finding| belay_checks::blocks(std::slice::from_ref(*finding))).collect()
            }
            _ => Vec::new(),
        }
    }

    /// Marks the error as a mistake in the user's settings.
    pub(crate) fn into_usage(self) -> Self {
        Self { kind: Kind::Usage, code: ErrorCode::Usage, ..self }
    }

    pub(crate) fn is_unread(&self) -> bool {
        matches!(self.detail.as_deref(), Some(Detail::Unread))
    }

    pub fn usage(message: impl std::fmt::Display) -> Self {
        Self::refused(ErrorCode::Usage, message).into_usage()
    }

    pub fn internal(message: impl std::fmt::Display) -> Self {
        Self::refused(ErrorCode::Internal, message)
    }

    #[must_use]
    pub fn with_kind(self, kind: Kind) -> Self {
        Self { kind, ..self }
    }

    #[must_use]
    pub fn with_detail(self, detail: Detail) -> Self {
        Self { detail: Some(Box::new(detail)), ..self }
    }

    #[must_use]
    pub fn with_hints(self, hints: impl IntoIterator<Item: Into<String>>) -> Self {
        hints.into_iter().fold(self, Self::with_hint)
    }

    /// The hints, plus the evidence of each blocker, for output that does not show the findings.
    #[must_use]
    pub fn hints_with_evidence(&self) -> Vec<String> {
        let Some(Detail::Blocked { findings, .. }) = self.detail.as_deref() else { return self.hints.clone() };
        let blocking =
            findings.iter().filter(|it| belay_checks::blocks(std::slice::from_ref(*it)) && !it.evidence.is_empty());
        let evidence = blocking
            .map(|it| format!("check {}: {}", it.node.as_deref().unwrap_or("the cluster"), it.evidence.join("; ")));
        self.hints.iter().cloned().chain(evidence).collect()
    }

    #[must_use]
    pub fn with_hint(mut self, hint: impl Into<String>) -> Self {
        self.hints.push(hint.into());
        self
    }

    /// Whether findings block only because facts are missing.
    pub(crate) fn only_lacks_facts(&self) -> bool {
        matches!(self.detail.as_deref(), Some(Detail::Blocked { findings, .. }) if belay_checks::blocked_only_by_missing_facts(findings))
    }

    /// Puts the file's name before the message.
    #[must_use]
    pub fn with_file(mut self, file: &std::path::Path) -> Self {
        self.message = format!("{}: {}", file.display(), self.message);
        self
    }

    pub(crate) const fn leaves_run_open(&self) -> bool {
        matches!(self.kind, Kind::Left | Kind::Reboots | Kind::NeedsHuman)
    }

    #[must_use]
    pub const fn exit(&self) -> Exit {
        match self.kind {
            Kind::Refused | Kind::NothingToDo => Exit::No,
            Kind::Usage => Exit::Usage,
            Kind::NeedsHuman => Exit::NeedsHuman,
            Kind::Left | Kind::Reboots => Exit::Left,
        }
    }
}

impl From<RunError> for Error {
    fn from(error: RunError) -> Self {
        let kind = match &error {
            RunError::ShutsDown { .. } => Kind::Left,
            RunError::Reboots { .. } => Kind::Reboots,
            RunError::Lost { .. }
            | RunError::IllegalRecord { .. }
            | RunError::Superseded { .. }
            | RunError::Unwritten { .. } => Kind::NeedsHuman,
            _ => Kind::Refused,
        };
        let is_transient = match &error {
            RunError::Link(error) => error.is_transient(),
            RunError::Cluster(error) => error.is_transient(),
            _ => false,
        };
        Self::unread_if(is_transient, error.code(), &error).with_kind(kind).with_hints(error.hint())
    }
}

impl From<LinkError> for Error {
    fn from(error: LinkError) -> Self {
        Self::unread_if(error.is_transient(), error.code(), &error).with_hints(error.hint())
    }
}

/// These errors provide their own hints about what to run next.
macro_rules! refusals {
    ($($error:ty),*) => {$(
        impl From<$error> for Error {
            fn from(error: $error) -> Self {
                Self::refused(error.code(), &error).with_hints(error.hint())
            }
        }
    )*};
}

refusals!(ReleaseError, BundleError);

impl From<KubeconfigError> for Error {
    fn from(error: KubeconfigError) -> Self {
        Self::refused(ErrorCode::InvalidInput, &error).with_hint(error.hint())
    }
}

impl From<ClusterError> for Error {
    fn from(error: ClusterError) -> Self {
        Self::unread_if(error.is_transient(), error.code(), error)
    }
}

impl From<PlanError> for Error {
    fn from(error: PlanError) -> Self {
        let hint = match &error {
            PlanError::Yaml(_) | PlanError::Format(_) => "write one with: belay plan --to TAG -o plan.yaml",
            PlanError::LaterVersion(_) => {
                "use the Belay version that created the plan, or create a new plan here: belay plan --to TAG -o \
                 plan.yaml"
            }
            PlanError::Edited { .. } | PlanError::Lint(_) | PlanError::ClusterLint(_) => {
                "do not edit a plan; create a new one with the options that you want: belay plan --to TAG -o plan.yaml"
            }
            PlanError::Stale(_) => "create a new plan: belay plan --to TAG -o plan.yaml",
            PlanError::Blocked(_) => "list the blockers: belay check --to TAG",
            PlanError::Facts => "list what Belay could not read: belay check",
        };
        let refused = Self::refused(error.code(), &error).with_hint(hint);
        match error {
            PlanError::Blocked(findings) => refused.with_detail(Detail::PlanBlocked(findings)),
            _ => refused,
        }
    }
}

impl From<Refusal> for Error {
    fn from(refusal: Refusal) -> Self {
        let refused = Self::refused(refusal.code(), &refusal).with_hints(refusal.hint());
        match refusal {
            Refusal::NothingToDo { .. } | Refusal::NobodyAsks => refused.with_kind(Kind::NothingToDo),
            Refusal::Blocked(findings) => refused.with_detail(Detail::PlanBlocked(findings)),
            _ => refused,
        }
    }
}

impl LostWrites {
    /// The lost objects, each with its author.
    #[must_use]
    pub fn objects(&self) -> Vec<LostObject> {
        self.lost.objects.iter().map(|object| LostObject { by: Some(object.author()), ..object.clone() }).collect()
    }
}
