//! The issues that a run has left open, and the add-ons that were running when it ended.

use std::collections::BTreeSet;

use belay_engine::{EndState, LeftOpen, OpenKind, Record};
use belay_facts::{AddOn, ClusterFacts, Facts, K3sVersion, KubeNode};
use belay_plan::Goal;
use belay_steps::{Cleanup, Commit, PutBack, Restore};
use belay_vitals::full_name;
use serde::Serialize;

use super::node::IssueReading;
use super::{EndReport, NodeReport, Report};
use crate::wording::NOTHING_TO_DO;
use crate::{cluster_verdict, next_steps, verdict};

/// How many unresolved problems the verdict names.
const MAX_NAMED: usize = 3;

/// One of K3s' add-ons after the run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct AddOnReport {
    pub workload: String,
    pub images: Vec<String>,
}

pub(super) fn add_ons(after: Option<&Facts>) -> Vec<AddOnReport> {
    let workloads = after.and_then(|facts| facts.cluster.as_ref()?.workloads.as_ref()).into_iter().flatten();
    let all = workloads.map(|it| AddOnReport { workload: full_name(it), images: it.images.clone() });
    all.filter(|it| AddOn::of_workload(&it.workload).is_some()).collect()
}

/// When the health checks of a node last checked the add-ons, and the problems that remained.
pub(super) fn last_add_on_check(records: &[Record]) -> Option<IssueReading> {
    records.iter().rev().find_map(|record| Some(IssueReading { at: record.at, issues: record.impact()?.left_open? }))
}

/// When the health checks last looked for unhealthy objects that their owners had changed, and what they found.
pub(super) fn last_changed_objects_check(records: &[Record]) -> Option<IssueReading> {
    records.iter().rev().find_map(|record| {
        let issues = record.impact()?.changed?.iter().map(LeftOpen::changed).collect();
        Some(IssueReading { at: record.at, issues })
    })
}

impl NodeReport {
    /// Sets `verdict` and `next`, including all issues that the run has left open.
    pub(super) fn conclude(&mut self) {
        self.left_open = if self.end.is_some() { health_check_issues(std::slice::from_ref(self)) } else { Vec::new() };
        correct_end(&mut self.end, &self.left_open);
        self.left_open.extend(stranded_history_files(self));
        self.left_open.extend(stopped_units(self));
        (self.headline, self.cause) = (verdict::headline(self), verdict::cause(self));
        self.verdict = verdict_text(&self.headline, self.cause.as_deref(), &self.left_open);
        self.next = with_left_open(next_steps::next(self), &self.left_open);
    }
}

impl Report {
    /// Sets `verdict` and `next` for a run on several nodes.
    pub(super) fn conclude(&mut self) {
        self.left_open = if self.end.is_some() { health_check_issues(&self.nodes) } else { Vec::new() };
        correct_end(&mut self.end, &self.left_open);
        self.left_open.extend(self.nodes.iter().filter_map(stranded_history_files));
        self.left_open.extend(self.nodes.iter().flat_map(stopped_units));
        if self.state() == Some(EndState::Committed) && self.goal != Goal::Reboot {
            let next = match self.goal {
                Goal::Upgrade => format!("upgrade the nodes that were left out: belay upgrade --to {}", self.to),
                _ => "check the nodes that were left out: belay status".to_owned(),
            };
            let next = match &self.ssh {
                Some(ssh) => format!("{next} --node {ssh}"),
                None => next,
            };
            self.left_open.extend(self.without.iter().map(|name| LeftOpen {
                what: OpenKind::Node,
                name: name.clone(),
                says: format!("{name} was left out"),
                next: next.clone(),
            }));
        }
        self.headline = cluster_verdict::headline(self);
        self.verdict = verdict_text(&self.headline, self.cause.as_deref(), &self.left_open);
        self.next = with_left_open(cluster_verdict::next(self), &self.left_open);
    }

    /// Names the nodes that joined during an upgrade, unless they run the version with which it ended.
    pub(super) fn add_new_nodes(&mut self, before: &ClusterFacts, after: &ClusterFacts) {
        let version = match (self.goal, self.state()) {
            (Goal::Upgrade, Some(EndState::Committed)) => self.to.clone(),
            (Goal::Upgrade, Some(EndState::Restored)) => self.from.clone(),
            _ => return,
        };
        let known: BTreeSet<&String> = before.nodes.iter().map(|node| &node.name).collect();
        let login = self.ssh.as_ref().map(|ssh| format!(" --node {ssh}")).unwrap_or_default();
        let mut open = Vec::new();
        for KubeNode { name, kubelet, .. } in after.nodes.iter().filter(|node| !known.contains(&node.name)) {
            let next = match kubelet.parse::<K3sVersion>() {
                Ok(node_version) if node_version < version => {
                    format!("upgrade the nodes that joined: belay upgrade --to {version}{login}")
                }
                Ok(node_version) if node_version > version => {
                    format!("install {version} on {name}, which must not be newer than the servers")
                }
                _ => continue,
            };
            let says = format!("{name} joined during the run, and runs {kubelet}");
            open.push(LeftOpen { what: OpenKind::NewNode, name: name.clone(), says, next });
        }
        if !open.is_empty() {
            self.next = with_left_open(std::mem::take(&mut self.next), &open);
            // The verdict names only the first few.
            self.left_open.splice(..0, open);
            self.verdict = verdict_text(&self.headline, self.cause.as_deref(), &self.left_open);
        }
    }

    /// A sentence with the open issues that the headline does not mention.
    #[must_use]
    pub fn left_open_sentence(&self) -> Option<String> {
        issues_not_in_headline(&self.headline, &self.left_open)
    }

    /// Whether all health checks passed without tolerating a problem.
    pub(crate) fn passed_every_gate(&self) -> bool {
        self.left_open.iter().all(|it| !it.is_about_health())
    }
}

/// Replaces the recorded reason of a commit if issues remain, so that it does not read as a complete success.
fn correct_end(end: &mut Option<EndReport>, health_check_issues: &[LeftOpen]) {
    if let Some(end) = end.as_mut().filter(|end| end.state == EndState::Committed) {
        end.why = match health_check_issues {
            [] => end.recorded_why.clone(),
            _ => "the soak has ended, and something is left open".to_owned(),
        };
    }
}

/// The verdict in one text, for JSON, notifications and the status.
fn verdict_text(headline: &str, cause: Option<&str>, open: &[LeftOpen]) -> String {
    let cause = cause.map_or_else(String::new, |cause| format!(" Cause: {cause}"));
    let open = issues_not_in_headline(headline, open).map_or_else(String::new, |open| format!(" Left open: {open}"));
    format!("{headline}{cause}{open}")
}

fn issues_not_in_headline(headline: &str, open: &[LeftOpen]) -> Option<String> {
    // The headline already names the nodes and, after a rollback, the first thing that is unhealthy.
    let unmentioned =
        open.iter().filter(|it| it.what != OpenKind::Node && !headline.contains(it.says.trim_end_matches('.')));
    let mut descriptions: Vec<String> = unmentioned.map(|it| it.says.trim_end_matches('.').to_owned()).collect();
    if descriptions.len() > MAX_NAMED {
        let more = descriptions.split_off(MAX_NAMED).len();
        descriptions.push(format!("and {more} more"));
    }
    (!descriptions.is_empty()).then(|| format!("{}.", descriptions.join("; ")))
}

fn with_left_open(mut next: Vec<String>, open: &[LeftOpen]) -> Vec<String> {
    put_first(&mut next, open.iter().map(|it| it.next.clone()).collect());
    next
}

/// Puts these next steps before the others, which then no longer begin with "nothing".
pub(super) fn put_first(next: &mut Vec<String>, mut first: Vec<String>) {
    if !first.is_empty() {
        first.dedup();
        let rest = next.iter().map(|it| it.trim_start_matches(NOTHING_TO_DO).trim_start().to_owned());
        *next = first.into_iter().chain(rest.filter(|it| !it.is_empty())).collect();
    }
}

/// The issue to report if audit logs or etcd snapshots stayed in the directory with the discarded data.
fn stranded_history_files(node: &NodeReport) -> Option<LeftOpen> {
    let mut exchanges = node.steps.iter().filter_map(|step| step.proof_of::<PutBack>().or(step.proof_of::<Restore>()));
    let (error, directory) = exchanges.find_map(|proof| Some((proof.history_error?, proof.abandoned)))?;
    Some(LeftOpen {
        what: OpenKind::History,
        says: format!("on {}, {error}", node.node),
        next: format!("save the audit logs and etcd snapshots from {directory} on {}, then remove it", node.node),
        name: directory,
    })
}

/// One issue for each systemd unit that stopped together with K3s and has not started again.
fn stopped_units(node: &NodeReport) -> Vec<LeftOpen> {
    let end = node.steps.iter().rev().find_map(|step| step.proof_of::<Commit>().or(step.proof_of::<Cleanup>()));
    let left_open = |unit: String| LeftOpen {
        what: OpenKind::Unit,
        says: format!("{unit} on {} stopped with K3s, and was not running at the end of the run", node.node),
        next: format!("check the unit on {}: systemctl status '{unit}'", node.node),
        name: unit,
    };
    end.into_iter().flat_map(|proof| proof.stopped_units).map(left_open).collect()
}

/// The issues from the newest health checks on any of these nodes, and the security settings that a committed upgrade weakened.
fn health_check_issues(nodes: &[NodeReport]) -> Vec<LeftOpen> {
    let add_on_check = nodes.iter().filter_map(|node| node.last_add_on_check.as_ref()).max_by_key(|check| check.at);
    let objects_check =
        nodes.iter().filter_map(|node| node.last_changed_objects_check.as_ref()).max_by_key(|check| check.at);
    let mut open = add_on_check.map(|check| check.issues.clone()).unwrap_or_default();
    for changed in objects_check.into_iter().flat_map(|check| &check.issues) {
        if !open.iter().any(|it| it.what == OpenKind::Operator && it.name == changed.name) {
            open.push(changed.clone());
        }
    }
    for node in nodes.iter().filter(|node| node.state() == Some(EndState::Committed)) {
        for change in node.posture.iter().flat_map(|it| &it.comparison.worse) {
            if open.iter().all(|it| it.says != change.says) {
                let next = format!(
                    "decide whether to keep the weaker security setting. To roll back: belay rollback {}",
                    node.run
                );
                let (name, says) = (change.control.clone(), change.says.clone());
                open.push(LeftOpen { what: OpenKind::Control, name, says, next });
            }
        }
    }
    open
}
