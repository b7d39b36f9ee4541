//! What a run has left open, and which add-ons ran when it had ended.

use belay_engine::{EndState, LeftOpen, OpenKind, Record};
use belay_facts::{AddOn, Facts};
use belay_plan::Goal;
use belay_vitals::full_name;
use serde::Serialize;

use super::Report;

/// How many open things the verdict names.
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

/// When the gates of a node last looked at the add-ons, and what they left open.
pub(super) fn last_look(records: &[Record]) -> Option<(jiff::Timestamp, Vec<LeftOpen>)> {
    records.iter().rev().find_map(|record| Some((record.at, record.impact()?.left_open?)))
}

impl Report {
    /// Sets `verdict` and `next`, with all that the run has left open.
    pub(super) fn conclude(&mut self, verdict: fn(&Self) -> String, next: fn(&Self) -> Vec<String>) {
        self.left_open = if self.end.is_some() { self.find_left_open() } else { Vec::new() };
        let has_passed = self.passed_every_gate();
        if let Some(end) = self.end.as_mut().filter(|end| !has_passed && end.state == belay_engine::EndState::Committed)
        {
            "the soak has ended, and something is left open".clone_into(&mut end.why);
        }
        (self.verdict, self.next) = (verdict(self), next(self));
        // The verdict has named the nodes, and after a way back the first thing that is not well.
        let untold = self.left_open.iter().filter(|it| it.what != OpenKind::Node && !self.verdict.contains(&it.says));
        let mut says: Vec<String> = untold.map(|it| it.says.trim_end_matches('.').to_owned()).collect();
        if says.len() > MAX_NAMED {
            let more = says.split_off(MAX_NAMED).len();
            says.push(format!("and {more} more"));
        }
        if !says.is_empty() {
            self.verdict += &format!(" Left open: {}.", says.join("; "));
        }
        self.put_first(self.left_open.iter().map(|it| it.next.clone()).collect());
    }

    /// Puts these things to do before the others, which then no longer begin with "nothing".
    pub(super) fn put_first(&mut self, mut first: Vec<String>) {
        if !first.is_empty() {
            first.dedup();
            let rest = self.next.iter().map(|it| it.trim_start_matches("nothing.").trim_start().to_owned());
            self.next = first.into_iter().chain(rest.filter(|it| !it.is_empty())).collect();
        }
    }

    /// Whether no gate has let anything pass.
    pub(crate) fn passed_every_gate(&self) -> bool {
        self.left_open.iter().all(|it| it.what == OpenKind::Node)
    }

    fn find_left_open(&self) -> Vec<LeftOpen> {
        let nodes: Vec<&Self> =
            if self.per_node.is_empty() { vec![self] } else { self.per_node.iter().map(|it| &it.report).collect() };
        // Add-ons belong to the whole cluster, so a later look replaces an earlier one.
        let last = nodes.iter().filter_map(|own| own.last_look.as_ref()).max_by_key(|(at, _)| at);
        let mut open = last.map(|(_, open)| open.clone()).unwrap_or_default();
        let committed = nodes.iter().filter(|own| own.state() == Some(EndState::Committed));
        for change in committed.flat_map(|own| &own.posture).flat_map(|it| &it.comparison.worse) {
            if open.iter().all(|it| it.says != change.says) {
                let next = format!("decide whether security may stay worse. To go back: belay rollback {}", self.run);
                open.push(LeftOpen {
                    what: OpenKind::Control,
                    name: change.control.clone(),
                    says: change.says.clone(),
                    next,
                });
            }
        }
        let next = match self.goal {
            Goal::Upgrade => format!("upgrade the nodes that were left out: belay upgrade --to {}", self.to),
            _ => "look at the nodes that were left out: belay status".to_owned(),
        };
        let next = self.ssh.iter().fold(next, |next, ssh| format!("{next} --node {ssh}"));
        let left_out =
            self.without.iter().filter(|_| self.state() == Some(EndState::Committed) && self.goal != Goal::Reboot);
        open.extend(left_out.map(|name| LeftOpen {
            what: OpenKind::Node,
            name: name.clone(),
            says: format!("{name} was left out"),
            next: next.clone(),
        }));
        open
    }
}
