use belay_engine::{DnsProbe, EndState, Record};
use belay_facts::{K3sVersion, Span};
use belay_plan::{NodePlan, StepKind};
use jiff::Timestamp;
use serde::Serialize;

use super::{Disturbed, Report, StepOutcome};
use crate::quantity;

/// How the run went on one node of several.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub struct NodeReport {
    pub node: String,
    pub from: K3sVersion,
    pub to: K3sVersion,
    /// `None` while the run of this node is open.
    pub result: Option<EndState>,
    /// Why it ended so.
    pub why: String,
    /// From the start of the run to the last record of this node.
    pub took: Option<Span>,
    /// The same without the time in which the node was prepared and waited for others. `None` if its turn never came.
    pub turn_took: Option<Span>,
    /// What happened to the pods of the node. `None` if the run did not come so far, or the API did not tell.
    pub disturbed: Option<Disturbed>,
    /// How the cluster's DNS answered on the node during its turn.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub dns: Option<DnsProbe>,
    /// The report of this node alone, without the facts and the findings.
    pub report: Report,
}

impl NodeReport {
    /// `log` is what K3s logged on the node.
    #[must_use]
    pub fn from_journal(plan: &NodePlan, records: &[Record], log: &str) -> Self {
        let report = Report::from_journal(plan, records, None, None, &[]).with_log(log);
        Self {
            node: plan.node().to_owned(),
            from: plan.from.clone(),
            to: plan.to.clone(),
            result: report.state(),
            why: report.end.as_ref().map(|end| end.why.clone()).unwrap_or_default(),
            took: report.took,
            turn_took: turn_began(&report).zip(report.journal.last).map(|(from, to)| quantity::between(from, to)),
            dns: report.dns,
            disturbed: records.iter().rev().find_map(|record| record.impact()?.disturbed),
            report,
        }
    }

    /// Whether a step or a gate of this node made it go back. The others only follow.
    pub(crate) fn is_at_fault(&self) -> bool {
        self.report.turn.as_ref().is_some_and(|turn| !turn.asked && !turn.is_without_fault())
    }

    /// Whether the node has something to tell besides that it committed, or that it followed another one.
    pub(crate) fn has_trouble(&self) -> bool {
        match self.result {
            Some(EndState::Committed) => false,
            Some(EndState::Unchanged) => self.is_at_fault(),
            Some(EndState::Restored | EndState::NeedsHuman | EndState::Abandoned) => true,
            None => self.turn_took.is_some() || self.is_at_fault(),
        }
    }

    /// Sorts nodes by how urgently somebody must look at them.
    pub(crate) fn urgency(&self) -> (u8, bool) {
        let rank = match self.result {
            Some(EndState::Committed) => 0,
            Some(EndState::Unchanged) if !self.is_at_fault() => 1,
            Some(EndState::Unchanged) => 2,
            Some(EndState::Restored) => 3,
            Some(EndState::Abandoned) => 4,
            None if !self.has_trouble() => 5,
            None => 6,
            Some(EndState::NeedsHuman) => 7,
        };
        (rank, self.is_at_fault())
    }

    /// The result in a word or two.
    pub(crate) const fn result_name(&self) -> &'static str {
        match self.result {
            Some(EndState::NeedsHuman) => "needs a human",
            Some(state) => state.name(),
            None => "not finished",
        }
    }
}

/// When the node began the first step for which it may have had to wait for others.
fn turn_began(report: &Report) -> Option<Timestamp> {
    use StepKind::{ArmGuard, Baseline, Stop};
    let mut begun = report.steps.iter().filter(|step| !step.back && step.state != StepOutcome::NotReached);
    begun.find(|step| matches!(step.kind, Some(Baseline | ArmGuard | Stop)))?.started
}
