//! The current status of a cluster, and the most useful command to run next.

use belay_facts::{Coordinator, Destination, Life};
use jiff::Timestamp;
use serde::Serialize;

use crate::{LeftOpen, NodeState, NodeStatus};

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub struct Status {
    /// The first entry is the node that Belay has queried.
    pub nodes: Vec<NodeStatus>,
    /// How Belay has reached that node; `None` if it is this machine.
    pub ssh: Option<Destination>,
    /// The systemd unit of K3s on that node.
    pub unit: String,
    /// The unfinished run, or else the most recent one.
    pub run: Option<RunStatus>,
    /// K3s runs although that run has not finished restoring the rollback copy, so somebody has started it manually.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_started_mid_rollback: bool,
    /// The open issues from the last run that touched K3s, unless K3s has changed since.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub left_open: Vec<LeftOpen>,
    /// What was healthy before the last upgrade and is not now, each as a clause.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub worse: Vec<String>,
    /// The last good backup on that node.
    pub backup: Option<Proven>,
    /// K3s runs a different cluster than the one in this backup, and nobody has confirmed that this is intended.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub another_cluster: bool,
    /// Why the scheduled backup has failed, or a message that it is overdue.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backup_trouble: Option<String>,
    /// Why the last backup is not in the bucket.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub upload_trouble: Option<String>,
    pub drill: Option<Proven>,
    /// Why the results of drills could not be read.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub drill_error: Option<String>,
    /// `None` if no policy is enabled.
    pub policy: Option<PolicyLine>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub struct RunStatus {
    pub run: String,
    pub says: String,
    /// The state of the process that executes the run. `None` if the run is over.
    pub open: Option<Life>,
    pub by: Option<Coordinator>,
    pub needs_human: bool,
}

/// A backup or a drill.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Proven {
    pub run: String,
    pub at: Timestamp,
    /// Whether it passed.
    pub held: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub struct PolicyLine {
    pub says: String,
    pub needs_user: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Advice {
    /// Whether nothing needs the user's attention.
    pub well: bool,
    pub verdict: String,
    /// The command to run next.
    pub next: String,
}

impl Status {
    /// The most urgent advice. An unfinished run comes first, because it may be the cause of all other problems, and it blocks other
    /// commands.
    #[must_use]
    pub fn advice(&self) -> Advice {
        if let Some((verdict, next)) = self.most_urgent_problem() {
            return Advice { well: false, verdict, next };
        }
        if !self.worse.is_empty() {
            // The upgrade is not necessarily the cause, and the nodes need no action.
            let verdict = "All nodes are ready, but something is less healthy than before the last upgrade.".to_owned();
            return Advice { well: true, verdict, next: self.belay("check --since") };
        }
        if let Some(open) = self.left_open.first() {
            // The user has accepted the issue, or the run has already reported it.
            let verdict = "All nodes are ready, but the last K3s change left something open.".to_owned();
            let next = open.next.clone();
            return Advice { well: true, verdict, next };
        }
        let mut versions = self.nodes.iter().filter_map(|node| node.version.as_ref());
        let have_different_versions = versions.next().is_some_and(|first| versions.any(|it| it != first));
        let (verdict, command) = match &self.backup {
            // Only the report knows whether the user was upgrading or rolling back.
            _ if have_different_versions && self.run.is_some() => {
                ("All nodes are ready, but run different versions.", "report")
            }
            None => ("All nodes are ready. There is no backup yet.", "backup"),
            Some(_) => ("All nodes are ready.", "check stable"),
        };
        Advice { well: true, verdict: verdict.to_owned(), next: self.belay(command) }
    }

    /// The problem that needs attention first, as a verdict and the command to run next. The `advice_on_…` methods return the same
    /// pair.
    fn most_urgent_problem(&self) -> Option<(String, String)> {
        if let Some(advice) = self.run.as_ref().and_then(|run| self.advice_on_run(run)) {
            return Some(advice);
        }
        if let Some(advice) = self.advice_on_another_cluster() {
            return Some(advice);
        }
        for (index, node) in self.nodes.iter().enumerate() {
            let is_queried_node = index == 0;
            if let Some(advice) = self.advice_on_node(node, is_queried_node) {
                return Some(advice);
            }
        }
        if self.backup_trouble.is_some() {
            return Some(("Scheduled backups are not working.".into(), "belay auto status".into()));
        }
        if self.upload_trouble.is_some() {
            return Some(("The upload to S3 failed.".into(), "journalctl -u belay-s3".into()));
        }
        if self.policy.as_ref().is_some_and(|policy| policy.needs_user) {
            return Some(("The policy is waiting for you.".into(), "belay auto status".into()));
        }
        if self.drill_error.is_some() {
            return Some(("The results of rehearsals and drills cannot be read.".into(), self.belay("check stable")));
        }
        if self.drill.as_ref().is_some_and(|drill| !drill.held) {
            return Some(("The last drill failed.".into(), self.belay("drill")));
        }
        None
    }

    /// The `belay` command line for this subcommand, with `--node` if the node is another machine.
    fn belay(&self, command: &str) -> String {
        format!("belay {command}{}", self.ssh.as_ref().map(|ssh| format!(" --node {ssh}")).unwrap_or_default())
    }

    fn advice_on_another_cluster(&self) -> Option<(String, String)> {
        if !self.another_cluster {
            return None;
        }
        let run = &self.backup.as_ref()?.run;
        let confirm = self.belay("backup --new-cluster");
        let says = format!(
            "K3s is running a different cluster than before, so data may have been lost. The last backup of the \
             previous cluster is {run}."
        );
        Some((
            format!("{says} If you reinstalled K3s on purpose, run: {confirm}"),
            self.belay(&format!("restore {run}")),
        ))
    }

    fn advice_on_node(&self, node: &NodeStatus, is_queried_node: bool) -> Option<(String, String)> {
        let (name, unit) = (&node.name, &self.unit);
        let restore = self.belay(&format!("restore {}", self.backup.as_ref().map_or("--backup DIR", |it| &it.run)));
        // The prefix that says on which machine to run a command.
        let there = match self.nodes.first() {
            Some(queried_node) if self.ssh.is_some() => format!("on {}: ", queried_node.name),
            _ => String::new(),
        };
        let log = format!("{there}journalctl -u {unit} -e");
        let start = format!("{there}systemctl start {unit}");
        let (says, next) = match node.state {
            NodeState::Unknown if is_queried_node => {
                ("is an agent. Only a server can report the cluster's status", "belay status --node root@SERVER".into())
            }
            NodeState::Ready | NodeState::Unknown => return None,
            NodeState::HeldDown => ("has partially replaced data, so Belay prevents K3s from starting", restore),
            // A restore reverts all servers, although the other servers may still have all the data.
            NodeState::DatastoreDamaged if self.nodes.iter().filter(|it| it.is_server).count() > 1 => {
                ("has a damaged datastore. Check another server first", "belay status --node root@SERVER".into())
            }
            NodeState::DatastoreDamaged => ("has a damaged datastore", restore),
            NodeState::DatabaseAway => ("cannot read its database", self.belay("check")),
            NodeState::DatabaseDamaged => ("finds no data in its database", restore),
            NodeState::Stopped => ("is not running K3s", start),
            NodeState::NoApi => ("has an API server that is not responding", log),
            NodeState::NotReady if is_queried_node => ("is not ready", log),
            NodeState::NotReady => ("is not ready", format!("{there}k3s kubectl describe node {name}")),
        };
        Some((format!("{name} {says}."), next))
    }

    fn advice_on_run(&self, RunStatus { run, open, by, needs_human, .. }: &RunStatus) -> Option<(String, String)> {
        let (says, next) = match ((*open)?, by) {
            (Life::Lives, _) => ("is in progress", format!("belay watch {run}")),
            (Life::Gone | Life::Unknown, _) if self.is_started_mid_rollback => (
                "was interrupted in its rollback, and K3s was started manually. To keep the current data, abandon the run \
                 before the next reboot: a reboot or `belay resume` may discard the writes since then",
                self.belay(&format!("abandon {run}")),
            ),
            _ if *needs_human => ("needs manual intervention", format!("belay report {run}")),
            (Life::Paused, Some(by)) => ("is paused", format!("kill -CONT {}", by.pid)),
            (Life::Elsewhere, Some(by)) => {
                ("is controlled from another machine", format!("on {}: belay status", by.host))
            }
            _ => ("was interrupted", self.belay(&format!("resume {run}"))),
        };
        Some((format!("Run {run} {says}."), next))
    }
}
