//! The stable codes of failures.

use serde::{Deserialize, Serialize};
use strum::{EnumMessage as _, VariantArray as _};

/// Why a command or a run failed. Scripts and Belay's own decisions use this code, and never the message.
///
/// The names are released. The comment of each variant is its row in the reference.
#[derive(
    Clone,
    Copy,
    Debug,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Serialize,
    Deserialize,
    strum::Display,
    strum::EnumMessage,
    strum::VariantArray,
)]
#[serde(rename_all = "kebab-case")]
#[strum(serialize_all = "kebab-case")]
pub enum ErrorCode {
    /// The command line, the policy or another settings file is invalid.
    Usage,
    /// A plan, inventory, kubeconfig or other input cannot be used.
    InvalidInput,
    /// The run, backup, release, rule or K3s installation does not exist.
    NotFound,
    /// The cluster or the run is already in the requested state.
    NothingToDo,
    /// Belay cannot do this on such a cluster or machine.
    Unsupported,
    /// The command needs root, or more permissions in the cluster.
    PermissionDenied,
    /// You have not confirmed the run, its risks or its data loss.
    ConfirmationRequired,
    /// The plan has no valid approval.
    ApprovalRequired,
    /// A preflight check found a blocker.
    Blocked,
    /// Belay could not read something that it needs in order to decide.
    FactsMissing,
    /// The state of a node, the cluster or the run does not allow the operation.
    PreconditionFailed,
    /// The cluster has changed since the plan was created, or the plan was already applied.
    PlanStale,
    /// An unfinished run must end first.
    RunUnfinished,
    /// Another process is working, or the node is still starting.
    Busy,
    /// A node does not respond.
    NodeUnreachable,
    /// A node or the API rejected the login, or its identity could not be verified.
    LoginFailed,
    /// The Kubernetes API does not respond, or reports a temporary error.
    ApiUnavailable,
    /// The connection to a mirror or channel server failed, or the server reports a temporary error.
    DownloadFailed,
    /// A checksum or signature does not match, or the source is not trusted.
    VerificationFailed,
    /// A plan, run or helper is from an incompatible version of Belay.
    VersionMismatch,
    /// A disk has too little free space.
    DiskFull,
    /// A file could not be read or written.
    IoError,
    /// A journal or another of Belay's own files is damaged.
    StateDamaged,
    /// K3s or its clone ran out of memory or CPU time.
    ResourcesExhausted,
    /// A step failed, such as the backup, a hook or the start of K3s.
    StepFailed,
    /// A step did not finish in time.
    TimedOut,
    /// A health check or an application check failed.
    HealthCheckFailed,
    /// A health check gave no result.
    HealthCheckInconclusive,
    /// A rehearsal or drill did not pass.
    RehearsalFailed,
    /// A scheduled backup or its upload failed, or is overdue.
    BackupFailed,
    /// A follow-up found a regression.
    Regression,
    /// A user halted the run, with Ctrl-C or `belay halt`.
    Halted,
    /// The policy no longer allowed the run to stop K3s.
    WindowClosed,
    /// The release was rolled back on request.
    RolledBack,
    /// The Belay process or its machine stopped during the run.
    Interrupted,
    /// The run is rebooting this machine, and continues afterwards.
    Rebooting,
    /// Another process has taken over the node.
    Superseded,
    /// This node did not continue because of another node.
    OtherNodeFailed,
    /// The run needs manual intervention.
    ManualIntervention,
    /// Belay has a bug. Please report it.
    Internal,
    /// Another version of Belay recorded the failure, without a code that this version knows.
    #[serde(other)]
    Unknown,
}

impl ErrorCode {
    /// Whether the cause usually goes away without anyone's help.
    #[must_use]
    pub const fn is_retryable(self) -> bool {
        matches!(
            self,
            Self::FactsMissing | Self::Busy | Self::NodeUnreachable | Self::ApiUnavailable | Self::DownloadFailed
        )
    }

    /// Whether a user or a policy stopped the run, so that nothing has failed.
    #[must_use]
    pub const fn is_halt(self) -> bool {
        matches!(self, Self::Halted | Self::WindowClosed)
    }

    /// The code for a failed read or write of a file.
    #[must_use]
    pub fn of_io(error: &std::io::Error) -> Self {
        use std::io::ErrorKind;
        match error.kind() {
            ErrorKind::StorageFull | ErrorKind::QuotaExceeded => Self::DiskFull,
            ErrorKind::PermissionDenied => Self::PermissionDenied,
            _ => Self::IoError,
        }
    }

    /// All codes as a Markdown table.
    #[must_use]
    pub fn markdown_table() -> String {
        let mut table = "| code | retryable | meaning |\n|---|---|---|\n".to_owned();
        for code in Self::VARIANTS {
            let retryable = if code.is_retryable() { "yes" } else { "no" };
            table += &format!("| `{code}` | {retryable} | {} |\n", code.get_documentation().unwrap_or_default());
        }
        table
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_reference_has_the_names_of_the_json() {
        for code in ErrorCode::VARIANTS {
            assert_eq!(serde_json::json!(code), code.to_string());
            assert!(code.get_documentation().is_some_and(|meaning| !meaning.contains('\n')), "{code}");
        }
    }

    #[test]
    fn a_code_of_a_later_version_does_not_make_a_journal_unreadable() {
        assert_eq!(serde_json::from_str::<ErrorCode>("\"solar-flare\"").unwrap(), ErrorCode::Unknown);
    }
}
