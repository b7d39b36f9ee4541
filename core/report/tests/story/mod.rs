//! Builds the journals of runs step by step, for the tests of the report.
#![allow(
    dead_code,
    unused_imports,
    clippy::unwrap_used,
    clippy::indexing_slicing,
    clippy::panic,
    reason = "only for tests, and each test file uses only a part of it"
)]

mod proofs;
mod runs;
mod server;

use std::collections::BTreeMap;

use belay_engine::{EndState, Event, Fault, FaultKind, GateAnswer, Outage, Record, RollbackCause, Verdict};
use belay_facts::Span;
use belay_plan::{GateName, NodePlan, Reached, StepKind};
use jiff::Timestamp;
pub use proofs::{answer, proof};
pub use runs::*;
use serde_json::Value;
pub use server::{facts, plan, within_a_minor};

/// A plan and the journal of its run so far.
pub struct Story {
    pub plan: NodePlan,
    pub records: Vec<Record>,
    /// Milliseconds since the run started.
    pub now: u64,
    pub generation: u64,
}

impl Story {
    pub fn report(&self) -> belay_report_model::Report {
        let node = belay_report_model::NodeReport::from_journal(&self.plan, &self.records, "");
        belay_report_model::Report::new(&belay_plan::Plan::of_one(self.plan.clone()), vec![node]).unwrap()
    }

    /// The report of these nodes in a cluster whose server has this story.
    pub fn report_of_cluster(&self, nodes: Vec<belay_report_model::NodeReport>) -> belay_report_model::Report {
        let plan = belay_plan::Plan {
            belay: belay_plan::CLUSTER_FORMAT.into(),
            ..belay_plan::Plan::of_one(self.plan.clone())
        };
        belay_report_model::Report::new(&plan, nodes).unwrap()
    }

    pub fn begin() -> Self {
        Self::with_plan(plan())
    }

    pub fn with_plan(plan: NodePlan) -> Self {
        let mut story = Self { plan, records: Vec::new(), now: 0, generation: 7 };
        let (digest, from, to) = (story.plan.digest, story.plan.from.clone(), story.plan.to.clone());
        story.event(Event::Open { plan: digest, from, to, by: "root@n1".to_owned(), belay: "0.1.0".to_owned() });
        story
    }

    pub fn at(&self) -> Timestamp {
        Timestamp::from_millisecond(1_795_452_002_000 + i64::try_from(self.now).unwrap()).unwrap()
    }

    pub fn event(&mut self, event: Event) {
        let at = self.at();
        let (run, generation) = (self.plan.id.clone(), self.generation);
        self.records.push(Record { run, generation, at, up: 100_000 + self.now, boot: "b1".to_owned(), event });
        self.now += 3;
    }

    pub fn intent(&mut self, step: &str) {
        let is_attempt = |r: &&Record| matches!(&r.event, Event::Intent { step: s, .. } if s == step);
        let attempt = u32::try_from(self.records.iter().filter(is_attempt).count()).unwrap() + 1;
        self.event(Event::Intent { step: step.to_owned(), attempt });
    }

    pub fn outcome(&mut self, step: &str, took: u64, proof: Value, fault: Option<Fault>) {
        let ok = fault.is_none();
        self.event(Event::Outcome { step: step.to_owned(), ok, proof, fault, took: Span::millis(took) });
    }

    pub fn done(&mut self, step: &str, took: u64) {
        self.intent(step);
        self.now += took;
        self.outcome(step, took, proof(step), None);
    }

    pub fn fails(&mut self, step: &str, took: u64, fault: Fault) {
        self.intent(step);
        self.now += took;
        self.outcome(step, took, Value::Null, Some(fault));
    }

    pub fn gate(&mut self, step: &str, name: GateName, verdict: Verdict, says: &str, evidence: Value, after: u64) {
        let answer = GateAnswer { name, verdict, says: says.to_owned(), evidence, after: Span::millis(after) };
        self.event(Event::Gate { step: step.to_owned(), answer });
    }

    /// A step whose gates all say yes within `took` milliseconds.
    pub fn gates_yes(&mut self, step: &str, took: u64) {
        self.intent(step);
        self.all_gates_say_yes(step, took);
        self.outcome(step, took, Value::Null, None);
    }

    fn all_gates_say_yes(&mut self, step: &str, took: u64) {
        let gates = self.plan.any_step(step).unwrap().gates;
        let each = took / u64::try_from(gates.len()).unwrap();
        for (index, gate) in gates.into_iter().enumerate() {
            self.now += each;
            let (says, evidence) = answer(gate);
            self.gate(step, gate, Verdict::Yes, says, evidence, each * (u64::try_from(index).unwrap() + 1));
        }
    }

    /// All steps of the way forward, up to but without `until`.
    pub fn forward(&mut self, until: StepKind) {
        for (kind, took) in [
            (StepKind::Fence, 412),
            (StepKind::Stage, 11_240),
            (StepKind::Backup, 1_310),
            (StepKind::ProveBackup, 640),
            (StepKind::Baseline, 2_030),
            (StepKind::PreCopy, 310),
            (StepKind::ArmGuard, 90),
            (StepKind::Stop, 2_100),
            (StepKind::SaveRollbackCopy, 140),
            (StepKind::Swap, 60),
            (StepKind::Start, 5_230),
            (StepKind::Gate, 12_400),
            (StepKind::Soak, 60_020),
            (StepKind::Commit, 210),
        ] {
            if kind == until {
                return;
            }
            let step = format!("n1.{kind}");
            match kind {
                StepKind::Baseline | StepKind::Gate | StepKind::Soak => self.gates_yes(&step, took),
                _ => self.done(&step, took),
            }
        }
    }

    pub fn turn(&mut self, reached: Reached, step: Option<&str>, why: &str, fault: Option<Fault>) {
        let code = fault.as_ref().map_or(belay_facts::ErrorCode::RolledBack, |fault| fault.code);
        let halted = fault.as_ref().and_then(|fault| fault.halted.clone());
        let cause = RollbackCause {
            step: step.map(str::to_owned),
            asked: step.is_none(),
            code,
            why: why.to_owned(),
            fault,
            halted,
        };
        self.event(Event::Turn { reached, cause });
    }

    pub fn measured(&mut self, outages: &[(u64, u64)]) {
        let outage = |(from, gap): &(u64, u64)| {
            let from = Timestamp::from_millisecond(1_795_452_002_000 + i64::try_from(*from).unwrap()).unwrap();
            let to = from.checked_add(std::time::Duration::from_millis(*gap)).unwrap();
            let causes = BTreeMap::from([("refused".to_owned(), gap / 110), ("timeout".to_owned(), 2)]);
            Outage { from, to: Some(to), gap: Span::millis(*gap), causes }
        };
        let outages = outages.iter().map(outage).collect();
        self.event(Event::Measured {
            outages,
            probes: self.now / 100,
            seen: 4790,
            on_node: None,
            load: None,
            dns: None,
        });
    }

    pub fn end(&mut self, state: EndState, why: &str) {
        self.event(Event::End { state, why: why.to_owned() });
    }

    /// When a step began, in milliseconds since the run started.
    pub fn began(&self, step: &str) -> u64 {
        let is_intent = |r: &&Record| matches!(&r.event, Event::Intent { step: s, .. } if s == step);
        self.records.iter().find(is_intent).map(|r| r.up - 100_000).unwrap()
    }
}

pub fn fault(kind: FaultKind, message: &str, hint: Option<&str>) -> Fault {
    Fault { hint: hint.map(str::to_owned), ..Fault::new(kind, message) }
}
