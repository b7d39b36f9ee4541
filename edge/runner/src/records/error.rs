//! The errors that prevent a run from continuing, each with a suggested next step.

use belay_cluster::ClusterError;
use belay_engine::IllegalEvent;
use belay_facts::{ErrorCode, Span};
use belay_journal::JournalError;
use belay_node::LinkError;
use belay_wire::LaterVersion;

use crate::records::holding::Holding;

/// Why a run cannot start or continue. A step that fails returns a [`belay_engine::Fault`] instead, and the engine
/// decides what to do about it.
#[derive(Debug, thiserror::Error)]
pub enum RunError {
    #[error("{0}")]
    Link(#[from] LinkError),
    #[error("{0}")]
    Cluster(#[from] ClusterError),
    #[error("the run's journal: {0}")]
    Journal(#[from] JournalError),
    #[error("the journal of run {run} is inconsistent: {source}")]
    IllegalRecord { run: String, source: IllegalEvent },
    #[error("{0}")]
    Proof(#[from] belay_steps::stored::UnreadableProof),
    #[error("{what} {path}: {source}")]
    File { what: &'static str, path: String, source: std::io::Error },
    #[error("{} is damaged: {source}", path.display())]
    Damaged { path: std::path::PathBuf, source: serde_json::Error },
    #[error("belay.timer is in use by a policy with a different --state")]
    TimerTaken,
    #[error("`systemctl {args}` failed: {why}")]
    Systemctl { args: String, why: String },
    #[error(
        "the kubeconfig {file} is for a different cluster than {node}: it does not contain the CA from the node's \
         server-ca.crt"
    )]
    OtherCluster { file: String, node: String },

    #[error("there is no run {run}")]
    NoRun { run: String, last: Option<String> },
    #[error("{0}")]
    OpenRun(Box<Holding>),
    #[error("there are no runs on this machine")]
    NoRuns,
    #[error("run {run} has ended ({state}), so there is nothing to resume or roll back")]
    Ended { run: String, state: String },
    #[error("run {run} {later}")]
    LaterVersion { run: String, later: LaterVersion },
    #[error("the plan of run {run} could not be read: {why}")]
    Plan { run: String, why: String },
    #[error("the connection to node {node} was lost {times} times in a row during run {run}; last error: {last}")]
    Lost { run: String, node: String, times: u32, last: String },
    #[error("the connection to the clone was lost: {why}")]
    CloneLost { why: String },
    #[error("{node} waited for another node of run {run}, which was left open")]
    Waited { run: String, node: String },
    #[error("K3s on {node} is still starting after {since}: its API is not responding yet")]
    Starting { node: String, since: Span },
    #[error("this machine is shutting down: run {run} stays open and continues after the next boot")]
    ShutsDown { run: String },
    #[error("{node} is rebooting; run {run} continues automatically after the boot")]
    Reboots { run: String, node: String },
    #[error("{} does not survive a reboot, so the run could not continue afterwards", .0.display())]
    Fleeting(std::path::PathBuf),
    #[error("another process has taken over the node in run {run}, so this process made no further changes: {why}")]
    Superseded { run: String, why: String },
    #[error("the journal of run {run} can no longer be written: {source}. {instead}")]
    Unwritten { run: String, source: JournalError, instead: String },
}

impl RunError {
    #[must_use]
    pub fn code(&self) -> ErrorCode {
        match self {
            Self::Link(error) => error.code(),
            Self::Cluster(error) => error.code(),
            Self::Journal(source) | Self::Unwritten { source, .. } => source.code(),
            Self::File { source, .. } => ErrorCode::of_io(source),
            Self::IllegalRecord { .. } | Self::Proof(..) | Self::Damaged { .. } | Self::Plan { .. } => {
                ErrorCode::StateDamaged
            }
            Self::TimerTaken | Self::Systemctl { .. } | Self::Fleeting(..) => ErrorCode::PreconditionFailed,
            Self::OtherCluster { .. } => ErrorCode::InvalidInput,
            Self::NoRun { .. } | Self::NoRuns => ErrorCode::NotFound,
            Self::OpenRun(_) => ErrorCode::RunUnfinished,
            Self::Ended { .. } => ErrorCode::PreconditionFailed,
            Self::LaterVersion { .. } => ErrorCode::VersionMismatch,
            Self::Lost { .. } | Self::CloneLost { .. } => ErrorCode::NodeUnreachable,
            Self::Waited { .. } => ErrorCode::OtherNodeFailed,
            Self::Starting { .. } => ErrorCode::Busy,
            Self::ShutsDown { .. } => ErrorCode::Interrupted,
            Self::Reboots { .. } => ErrorCode::Rebooting,
            Self::Superseded { .. } => ErrorCode::Superseded,
        }
    }

    /// The suggested next step for the user.
    #[must_use]
    pub fn hint(&self) -> Option<String> {
        match self {
            Self::Link(error) => error.hint(),
            Self::Damaged { path, .. } => {
                Some(format!("check the disk (dmesg), then remove the file: rm {}", path.display()))
            }
            Self::OtherCluster { .. } => Some(
                "specify a kubeconfig for this cluster (docs/manual/rbac.md), or omit it to use the administrator's \
                 credentials"
                    .to_owned(),
            ),
            Self::NoRun { last: Some(last), .. } => {
                Some(format!("the last run here is {last}; to list all runs: belay report --list"))
            }
            Self::NoRun { last: None, .. } | Self::NoRuns => Some(first_run_hint(rustix::process::geteuid().is_root())),
            Self::OpenRun(holding) => Some(holding.hint()),
            Self::LaterVersion { run, later } => Some(later.hint(run)),
            Self::Superseded { run, .. } => Some(format!(
                "follow the run: belay watch {run}; if no process is running it any more, resume it: belay resume {run}"
            )),
            Self::Unwritten { run, .. } => Some(format!(
                "repair the disk (dmesg, df, mount), then run `belay resume {run}`; the node has its own journal of \
                 what was done"
            )),
            Self::Journal(JournalError::Locked(_)) => Some(
                "another process is executing this run; follow it with `belay watch`, or stop it with `belay halt`"
                    .to_owned(),
            ),
            Self::Ended { run, .. } => Some(format!(
                "see how it ended: belay report {run}; to plan a new run: belay plan --to TAG -o plan.yaml"
            )),
            Self::Starting { .. } => Some(
                "try again in a minute; to see what K3s is waiting for: journalctl -u k3s -f, or the file set by its \
                 `log` option"
                    .to_owned(),
            ),
            Self::ShutsDown { run, .. } => Some(format!(
                "after the boot, run `belay resume {run}`; otherwise the node recovers automatically, as after a \
                 power failure"
            )),
            Self::Reboots { run, .. } => Some(format!("after the boot, follow it: belay watch {run}")),
            Self::Fleeting(_) => {
                Some("install Belay in /usr/local/bin, and keep its state in /var/lib/belay".to_owned())
            }
            Self::Waited { run, .. } => Some(format!("run `belay resume {run}`")),
            Self::Lost { run, .. } => Some(format!("when the node is reachable again, run `belay resume {run}`")),
            Self::IllegalRecord { .. } | Self::Proof(_) | Self::Journal(_) => {
                Some("Belay has stopped here; keep the run's directory and ask for help".to_owned())
            }
            _ => None,
        }
    }
}

/// The hint for a user who has no runs. Each user has a separate directory of runs, and most runs belong to root.
fn first_run_hint(root: bool) -> String {
    let here = "start the first run: belay upgrade --to TAG";
    if root {
        here.to_owned()
    } else {
        format!("root's runs are in /var/lib/belay: sudo belay report --list; or {here}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_user_without_runs_is_told_where_those_of_root_are() {
        let hint = first_run_hint(false);
        assert!(hint.contains("sudo belay report --list") && hint.contains("belay upgrade --to TAG"));
        assert_eq!(first_run_hint(true), "start the first run: belay upgrade --to TAG");
    }
}
