//! Makes the report of a run from those of its nodes.

use std::collections::BTreeMap;

use belay_engine::{ClusterEnd, EndState, WatchedSite, code_of_run, end_of_all};
use belay_facts::{ErrorCode, RehearsalOutcome};
use belay_plan::Plan;

use super::{EndReport, NodeReport, Report, StepReport, client_gap, dns};
use crate::quantity;

impl Report {
    /// `None` if there are no nodes.
    #[must_use]
    pub fn new(plan: &Plan, nodes: Vec<NodeReport>) -> Option<Self> {
        let sum = Self { ssh: plan.server.ssh.clone(), without: plan.without.clone(), ..Self::sum(nodes)? };
        Some(if plan.is_single_server() { sum } else { sum.with_verdict_of_cluster() })
    }

    /// Adds up the figures of the nodes. The end and the texts are those of the node with the worst result.
    pub(super) fn sum(nodes: Vec<NodeReport>) -> Option<Self> {
        let first = nodes.first()?;
        let worst = worst_of(&nodes)?;
        // A node that did not commit has the exit code 0 only if the user rolled it back or abandoned the run.
        let was_ended_by_user =
            nodes.iter().any(|node| node.state() != Some(EndState::Committed) && node.exit_code == Some(0));
        let last = nodes.iter().filter_map(|node| node.journal.last).max();
        let end = end_of_all(nodes.iter().map(NodeReport::state));
        Some(Self {
            is_single_server: true,
            run: first.run.clone(),
            cluster: first.cluster.clone(),
            ssh: first.ssh.clone(),
            goal: first.goal,
            from: first.from.clone(),
            to: first.to.clone(),
            started: first.started,
            took: first.started.zip(last).map(|(first, last)| quantity::between(first, last)),
            end: end
                .and(worst.end.clone())
                .map(|worst_end| EndReport { at: last.unwrap_or(worst_end.at), ..worst_end }),
            result: end.map(ClusterEnd::name),
            exit_code: end.map(|end| end.exit_code(was_ended_by_user)),
            verdict: worst.verdict.clone(),
            headline: worst.headline.clone(),
            cause: worst.cause.clone(),
            next: worst.next.clone(),
            left_open: worst.left_open.clone(),
            dns: dns::total(nodes.iter().filter_map(|node| node.dns)),
            sites: if nodes.len() == 1 { first.sites.clone() } else { sites(&nodes) },
            posture: nodes.iter().flat_map(|node| node.posture.clone()).collect(),
            // One `belay resume` writes a record for each unfinished node, so the node that finished last has all of them.
            resumes: nodes.iter().map(|node| &node.resumes).max_by_key(|all| all.len())?.clone(),
            nodes,
            add_ons: Vec::new(),
            client_gap: None,
            findings: Vec::new(),
            advisories: None,
            preview: None,
            disturbed: None,
            rehearsal: None,
            rehearsed_start: None,
            facts: None,
            follow_ups: Vec::new(),
            without: Vec::new(),
            later: None,
            vanished: None,
            later_notes: Vec::new(),
        })
    }

    fn with_verdict_of_cluster(mut self) -> Self {
        self.is_single_server = false;
        self.client_gap = client_gap::client_gap(&self.nodes);
        if self.unsound().is_some() {
            (self.end, self.result, self.exit_code) = (None, None, None);
        }
        // Add-ons belong to the whole cluster, so a later reading replaces an earlier one.
        let check_time = |node: &NodeReport| node.last_add_on_check.as_ref().map(|check| check.at);
        let newest = self.nodes.iter().filter_map(check_time).max();
        for node in self.nodes.iter_mut().filter(|node| check_time(node) < newest) {
            node.last_add_on_check = None;
            node.conclude();
        }
        self.conclude();
        self
    }

    /// Why the run failed. `None` if it did what the user asked for, or is unfinished.
    #[must_use]
    pub fn code(&self) -> Option<ErrorCode> {
        if self.exit_code? == 0 {
            return None;
        }
        let nodes = self.nodes.iter().map(|node| (node.state(), node.turn.as_ref().map(|turn| turn.code)));
        Some(match self.rehearsal.as_ref().map(|result| result.outcome) {
            Some(RehearsalOutcome::Held | RehearsalOutcome::Failed) => ErrorCode::RehearsalFailed,
            // A clone is removed whatever its state, so it never needs manual intervention.
            Some(_) if self.state() == Some(EndState::NeedsHuman) => {
                let mut steps = self.nodes.iter().flat_map(|node| &node.steps);
                steps.find_map(StepReport::fault).map_or(ErrorCode::Interrupted, |fault| fault.code)
            }
            _ => code_of_run(nodes).unwrap_or(ErrorCode::Unknown),
        })
    }

    #[must_use]
    pub fn worst_node(&self) -> Option<&NodeReport> {
        worst_of(&self.nodes)
    }

    /// Whether some nodes have the new version and some the old one, and all are healthy.
    #[must_use]
    pub fn is_halted(&self) -> bool {
        self.result == Some(ClusterEnd::Halted.name())
    }
}

/// The first of the nodes with the worst result.
fn worst_of(nodes: &[NodeReport]) -> Option<&NodeReport> {
    nodes.iter().rev().max_by_key(|node| node.urgency())
}

/// How each route responded before the first node and after the last one, and its total downtime.
fn sites(nodes: &[NodeReport]) -> Vec<WatchedSite> {
    let mut reports: Vec<&NodeReport> = nodes.iter().collect();
    reports.sort_by_key(|node| node.journal.last);
    let mut sites: BTreeMap<String, WatchedSite> = BTreeMap::new();
    for site in reports.iter().flat_map(|node| &node.sites) {
        let known = sites.entry(site.to_string()).and_modify(|known| {
            known.now = site.now.clone().or(known.now.take());
            known.away = known.away + site.away;
        });
        known.or_insert_with(|| site.clone());
    }
    sites.into_values().collect()
}
