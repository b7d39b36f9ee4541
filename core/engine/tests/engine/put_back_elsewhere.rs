//! Tests that a resumed run takes over a put-back that it did not order itself, with the list of lost objects.

use crate::model;

use belay_engine::{Event, NodeHistory, ProbeState, Record, RollbackCause, RunState};
use belay_plan::{NodePlan, Reached, RollbackMode, StepKind};
use model::{binary, made};
use serde_json::json;

/// A run that was left after the step `last` was begun.
struct OpenRun<'a> {
    plan: &'a NodePlan,
    state: RunState,
}

impl<'a> OpenRun<'a> {
    fn new(plan: &'a NodePlan, last: StepKind) -> Self {
        let mut run = Self { plan, state: RunState::default() };
        let (from, to) = (plan.from.clone(), plan.to.clone());
        run.record(Event::Open { plan: plan.digest, from, to, by: "t".into(), belay: "0".into() });
        for step in plan.steps() {
            run.record(Event::Intent { step: step.id.clone(), attempt: 1 });
            if step.kind == last {
                break;
            }
            let (step, proof, took) = (step.id.clone(), serde_json::Value::Null, belay_facts::Span::ZERO);
            run.record(Event::Outcome { step, ok: true, proof, fault: None, took });
        }
        run
    }

    fn record(&mut self, event: Event) {
        let (run, at, boot) = (self.plan.id.clone(), jiff::Timestamp::UNIX_EPOCH, String::new());
        self.state.apply(self.plan, &Record { run, generation: 1, at, up: 1, boot, event }).unwrap();
    }

    /// Takes over what the node did, as the driver does. Returns the turns, and the list of lost objects from the proof
    /// of the undo.
    fn adopt(&mut self, history: &NodeHistory) -> (Vec<Reached>, Option<serde_json::Value>) {
        let mut turns = Vec::new();
        while let Some(event) = self.state.adopted_turn(self.plan, history) {
            let Event::Turn { reached, .. } = &event else { panic!("{event:?}") };
            turns.push(*reached);
            self.record(event);
        }
        let Some(undo) = self.state.undo_to_adopt(self.plan, false) else { return (turns, None) };
        // The node confirms only the exchange that was really made.
        if undo.kind != StepKind::PutBack {
            return (turns, None);
        }
        for event in self.state.adopted_steps(self.plan, &undo, &json!({ "lost": ["web"] }), false) {
            assert!(!matches!(event, Event::Probed { state: ProbeState::NotDone, .. }));
            self.record(event);
        }
        (turns, self.state.stored_proof(&undo.id).and_then(|proof| proof.get("lost").cloned()))
    }
}

/// Another coordinator had the stopped copy put back on a node that did not know of the turn, because its disk was full.
/// The coordinator that resumed the run then swapped back, or considered its `swap-back` done, and no report listed the
/// lost objects.
#[test]
fn a_resume_takes_over_a_put_back_even_if_the_node_did_not_know_of_the_turn() {
    let without_turn = NodeHistory { stopped: true, started: true, put_back: true, ..NodeHistory::default() };
    let with_turn = NodeHistory { turned: true, class: RollbackMode::Binary, ..without_turn.clone() };
    for (plan, expected) in [(made(), vec![Reached::Started]), (binary(), vec![Reached::Started, Reached::SwappedBack])]
    {
        for last in [StepKind::Stage, StepKind::Stop, StepKind::Swap, StepKind::Start, StepKind::Gate, StepKind::Soak] {
            for history in [&without_turn, &with_turn] {
                let (turns, lost) = OpenRun::new(&plan, last).adopt(history);
                assert_eq!((turns, lost), (expected.clone(), Some(json!(["web"]))), "{last} of {:?}", plan.way_back);
            }
        }
    }
    // The run had already turned back, with the first of its two ways back.
    let plan = binary();
    for history in [&without_turn, &with_turn] {
        let mut run = OpenRun::new(&plan, StepKind::Gate);
        let cause = RollbackCause::new(belay_facts::ErrorCode::Interrupted, "t");
        run.record(Event::Turn { reached: Reached::Started, cause });
        assert_eq!(run.adopt(history), (vec![Reached::SwappedBack], Some(json!(["web"]))));
    }
    // Without a put-back, the run stays on its first way back.
    let no_put_back = NodeHistory { put_back: false, ..with_turn };
    assert_eq!(OpenRun::new(&plan, StepKind::Gate).adopt(&no_put_back), (vec![Reached::Started], None));
}
