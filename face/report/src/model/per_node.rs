use belay_engine::{DnsProbe, EndState, Event, Record};
use belay_facts::{K3sVersion, Span};
use belay_plan::Plan;
use serde::{Deserialize as _, Serialize};

use crate::model::disturbed::Disturbed;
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
    pub took: Option<Span>,
    /// What happened to the pods of the node. `None` if the run did not come so far, or the API did not tell.
    pub disturbed: Option<Disturbed>,
    /// How the cluster's DNS answered on the node during its turn.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub dns: Option<DnsProbe>,
}

impl NodeReport {
    #[must_use]
    pub fn from_journal(plan: &Plan, records: &[Record]) -> Self {
        let end = records.iter().rev().find_map(|record| match &record.event {
            Event::End { state, why } => Some((*state, why.clone())),
            _ => None,
        });
        Self {
            node: plan.node().to_owned(),
            from: plan.from.clone(),
            to: plan.to.clone(),
            result: end.as_ref().map(|(state, _)| *state),
            why: end.map(|(_, why)| why).unwrap_or_default(),
            took: records.first().zip(records.last()).map(|(first, last)| quantity::between(first.at, last.at)),
            dns: super::dns::dns(records),
            disturbed: records.iter().rev().find_map(|record| match &record.event {
                Event::Outcome { ok: true, proof, .. } => Disturbed::deserialize(proof.get("disturbed")?).ok(),
                _ => None,
            }),
        }
    }

    /// The version that the node has after its run.
    #[must_use]
    pub fn version(&self) -> &K3sVersion {
        if self.result == Some(EndState::Committed) { &self.to } else { &self.from }
    }
}
