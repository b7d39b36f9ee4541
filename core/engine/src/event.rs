use belay_facts::{Digest, K3sVersion, Span};
use belay_plan::Reached;
use belay_steps::Impact;
use belay_vitals::Load;
use serde::{Deserialize, Serialize};

use crate::{EndState, Fault, GateAnswer, NodeProbe, Outage, RollbackCause, Unknown};

/// One record of the journal: an event, with when and where it was written. Progress output and reports are built only from records.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Record {
    pub run: String,
    /// Identifies the Belay process that wrote the record. Every resume raises the generation, and nodes refuse requests
    /// with an older one.
    #[serde(rename = "gen")]
    pub generation: u64,
    /// When the record was written, by the wall clock. Only shown to users.
    pub at: jiff::Timestamp,
    /// Milliseconds since the machine booted, from which durations are calculated.
    pub up: u64,
    /// The boot id of the machine.
    pub boot: String,
    #[serde(flatten)]
    pub event: Event,
}

/// What happened. Progress within a step is not an event. ADR 0022 says how later versions may add events.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", tag = "ev")]
pub enum Event {
    /// The run began.
    Open { plan: Digest, from: K3sVersion, to: K3sVersion, by: String, belay: String },
    /// A step is about to be taken. This record is durable before the step has any effect.
    Intent {
        step: String,
        #[serde(rename = "try")]
        attempt: u32,
    },
    /// A step succeeded with a result (`proof`), or failed with a fault.
    Outcome {
        step: String,
        ok: bool,
        #[serde(default, skip_serializing_if = "serde_json::Value::is_null")]
        proof: serde_json::Value,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        fault: Option<Fault>,
        took: Span,
    },
    /// Belay has determined the outcome of a step that was unknown.
    Probed {
        step: String,
        state: ProbeState,
        #[serde(default, skip_serializing_if = "serde_json::Value::is_null")]
        proof: serde_json::Value,
        says: String,
    },
    /// A health check returned a result.
    Gate {
        step: String,
        #[serde(flatten)]
        answer: GateAnswer,
    },
    /// The rollback starts here.
    Turn {
        reached: Reached,
        #[serde(flatten)]
        cause: RollbackCause,
    },
    /// A coordinator resumed an unfinished run. `back` means that the user requested a rollback. The request remains in effect if the
    /// coordinator dies before it journals the `Turn`.
    Resumed {
        by: String,
        belay: String,
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        back: bool,
    },
    /// The node refused this coordinator, because a newer generation or another run holds it. The coordinator does
    /// nothing more.
    Superseded { says: String },
    /// What the probe has measured since this coordinator started, and the highest revision that it has seen.
    Measured {
        outages: Vec<Outage>,
        #[serde(rename = "shots")]
        probes: u64,
        seen: u64,
        /// What the helper measured on the node, if that is another machine.
        #[serde(default, rename = "on-node", skip_serializing_if = "Option::is_none")]
        on_node: Option<NodeProbe>,
        /// How busy the node was.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        load: Option<Load>,
        /// How the cluster's DNS responded to queries from the node.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        dns: Option<crate::DnsProbe>,
    },
    /// Information for the reader of the report.
    Note { says: String },
    /// The run has ended.
    End { state: EndState, why: String },
    /// A record from a later Belay version that this version cannot read. It is kept unchanged, and this version never writes one.
    #[serde(untagged)]
    Unknown(Unknown),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ProbeState {
    Done,
    NotDone,
    /// Partly done. Taking the step again finishes it.
    Partial,
}

impl Record {
    /// The impact on applications, if this record is the successful outcome of a step that reports one.
    #[must_use]
    pub fn impact(&self) -> Option<Impact> {
        let Event::Outcome { ok: true, proof, .. } = &self.event else { return None };
        Impact::deserialize(proof).ok()
    }
}

/// The first `Intent` record of a step.
#[must_use]
pub fn first_intent<'a>(records: &'a [Record], id: &str) -> Option<&'a Record> {
    records.iter().find(|record| matches!(&record.event, Event::Intent { step, .. } if step == id))
}

/// When a step was first known to be done.
#[must_use]
pub fn done_at(records: &[Record], id: &str) -> Option<jiff::Timestamp> {
    let found = records.iter().find(|record| match &record.event {
        Event::Outcome { step, ok, .. } => *ok && step == id,
        Event::Probed { step, state, .. } => *state == ProbeState::Done && step == id,
        _ => false,
    });
    found.map(|record| record.at)
}
