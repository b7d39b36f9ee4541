//! The errors that a run cannot go on with, each with a hint about what to type next.

use belay_cluster::ClusterError;
use belay_engine::IllegalEvent;
use belay_facts::Span;
use belay_journal::JournalError;
use belay_node::LinkError;
use belay_wire::LaterVersion;

use crate::records::holding::Holding;

/// Why a run cannot begin or go on. A step that fails returns a [`belay_engine::Fault`] instead, and the engine decides
/// what to do about it.
#[derive(Debug, thiserror::Error)]
pub enum RunError {
    #[error("{0}")]
    Link(#[from] LinkError),
    #[error("{0}")]
    Cluster(#[from] ClusterError),
    #[error("the journal of the run: {0}")]
    Journal(#[from] JournalError),
    #[error("the records in the journal of run {run} cannot follow each other: {source}")]
    IllegalRecord { run: String, source: IllegalEvent },
    #[error("{0}")]
    Proof(#[from] belay_steps::stored::UnreadableProof),
    #[error("{what} {path}: {source}")]
    File { what: &'static str, path: String, source: std::io::Error },
    #[error("{} is damaged: {source}", path.display())]
    Damaged { path: std::path::PathBuf, source: serde_json::Error },
    #[error("belay.timer serves a policy with another --state")]
    TimerTaken,
    #[error("`systemctl {args}` failed: {why}")]
    Systemctl { args: String, why: String },
    #[error(
        "the kubeconfig {file} is of another cluster than {node}: it does not have the CA in the node's server-ca.crt"
    )]
    OtherCluster { file: String, node: String },

    #[error("there is no run {run}")]
    NoRun { run: String, last: Option<String> },
    #[error("{0}")]
    OpenRun(Box<Holding>),
    #[error("no run was ever made here")]
    NoRuns,
    #[error("run {run} has ended ({state}), so it cannot go on")]
    Ended { run: String, state: String },
    #[error("run {run} {later}")]
    LaterVersion { run: String, later: LaterVersion },
    #[error("the plan of run {run} could not be read: {why}")]
    Plan { run: String, why: String },
    #[error("node {node} went away {times} times in a row while run {run} was under way; the last time: {last}")]
    Lost { run: String, node: String, times: u32, last: String },
    #[error("the clone is lost: {why}")]
    CloneLost { why: String },
    #[error("{node} waited for another node of run {run}, which was left open")]
    Waited { run: String, node: String },
    #[error("K3s on {node} is still starting, {since} after it began: its API does not answer yet")]
    Starting { node: String, since: Span },
    #[error("this machine shuts down: run {run} was left as it is, and goes on after the boot")]
    ShutsDown { run: String },
    #[error("{node} reboots now, and run {run} goes on by itself after the boot")]
    Reboots { run: String, node: String },
    #[error("{} will be gone after the boot, so the run could not go on", .0.display())]
    Fleeting(std::path::PathBuf),
    #[error("run {run} has lost its node to another process, and this one has left the node alone: {why}")]
    Superseded { run: String, why: String },
    #[error("the journal of run {run} cannot be written any more: {source}. {instead}")]
    Unwritten { run: String, source: JournalError, instead: String },
}

impl RunError {
    /// What to type next.
    #[must_use]
    pub fn hint(&self) -> Option<String> {
        match self {
            Self::Link(error) => error.hint(),
            Self::Damaged { path, .. } => Some(format!("look at the disk (dmesg), then remove the file: rm {}", path.display())),
            Self::OtherCluster { .. } => Some(
                "name a kubeconfig of this cluster (docs/manual/rbac.md), or none to use the administrator's credentials"
                    .to_owned(),
            ),
            Self::NoRun { last: Some(last), .. } => Some(format!("the last run here is {last}; all of them: belay report --list")),
            Self::NoRun { last: None, .. } | Self::NoRuns => Some(first_run_hint(rustix::process::geteuid().is_root())),
            Self::OpenRun(holding) => Some(holding.hint()),
            Self::LaterVersion { run, later } => Some(later.hint(run)),
            Self::Superseded { run, .. } => Some(format!(
                "follow the run: belay watch {run}; if nothing carries it out any more, go on with it: belay resume {run}"
            )),
            Self::Unwritten { run, .. } => Some(format!(
                "repair the disk (dmesg, df, mount), then `belay resume {run}`: the node has its own journal of what was done"
            )),
            Self::Journal(JournalError::Locked(_)) => Some(
                "another process carries this run out; follow it with `belay watch`, stop it with `belay halt`"
                    .to_owned(),
            ),
            Self::Ended { run, .. } => {
                Some(format!("see how it ended: belay report {run}; the next one: belay plan --to TAG -o plan.yaml"))
            }
            Self::Starting { .. } => {
                Some("try again in a minute; to see what K3s waits for: journalctl -u k3s -f, or the file that its option `log` names".to_owned())
            }
            Self::ShutsDown { run, .. } => Some(format!(
                "after the boot: `belay resume {run}`; without it the node decides by itself, as after a power cut"
            )),
            Self::Reboots { run, .. } => Some(format!("after the boot, follow it: belay watch {run}")),
            Self::Fleeting(_) => Some("install Belay in /usr/local/bin, and keep its state in /var/lib/belay".to_owned()),
            Self::Waited { run, .. } => Some(format!("`belay resume {run}`")),
            Self::Lost { run, .. } => Some(format!("when the node is back: `belay resume {run}`")),
            Self::IllegalRecord { .. } | Self::Proof(_) | Self::Journal(_) => {
                Some("Belay has stopped here; keep the directory of the run and ask for help with it".to_owned())
            }
            _ => None,
        }
    }
}

/// What to type if this user has no runs. Each user has a directory of runs, and most runs are root's.
fn first_run_hint(root: bool) -> String {
    let here = "make the first one: belay upgrade --to TAG";
    if root {
        here.to_owned()
    } else {
        format!("those of root are in /var/lib/belay: sudo belay report --list; or {here}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_user_without_runs_is_told_where_those_of_root_are() {
        let hint = first_run_hint(false);
        assert!(hint.contains("sudo belay report --list") && hint.contains("belay upgrade --to TAG"));
        assert_eq!(first_run_hint(true), "make the first one: belay upgrade --to TAG");
    }
}
