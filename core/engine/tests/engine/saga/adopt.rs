//! Tests that a resume takes over what the node did alone or for another coordinator.

use belay_engine::{Command, Event, FaultKind, Halt, NodeHistory, RunState};
use belay_plan::{Reached, StepKind};

use super::model::{at, fault, live, made};

/// While the coordinator had no connection, it turned back, and the node's guard ended the run before K3s was stopped.
/// The coordinator then asks the node for no further step, but it still asks the gates.
#[test]
fn after_the_guard_has_ended_the_run_only_the_gates_are_asked() {
    let plan = made();
    let stop = at(&plan, StepKind::Stop);
    let (_, _, records) = live(&plan, true, &[]);
    let begun =
        records.iter().position(|r| matches!(&r.event, Event::Intent { step, .. } if step == "n1.stop")).unwrap();
    let mut state = RunState::replay(&plan, &records[..=begun]).unwrap();
    assert_eq!(state.reached(&plan), Reached::Stopped, "{stop}");
    let apply = |state: &mut RunState, event| {
        let record = belay_engine::Record { event, ..records[begun].clone() };
        state.apply(&plan, &record).unwrap();
    };
    let Some(Command::Turn { reached, cause }) = state.request_rollback(&plan, &Halt::CtrlC) else { panic!() };
    apply(&mut state, Event::Turn { reached, cause });
    let history =
        NodeHistory { ended: Some("unchanged".into()), guard: Some("the guard".into()), ..NodeHistory::default() };
    assert_eq!(state.adopted_turn(&plan, &history), None, "the rollback has already started");
    let undo = state.undo_to_adopt(&plan, true).unwrap();
    for event in state.adopted_steps(&plan, &undo, &serde_json::Value::Null, true) {
        apply(&mut state, event);
    }
    let Command::Do { step, .. } = state.next(&plan) else { panic!("{:?}", state.next(&plan)) };
    assert_eq!(step.kind, StepKind::Gate);
}

/// A coordinator that resumed with an older copy of the journal once turned back from the point where that journal
/// ended. The node had gone further, and no report listed the objects that the put-back had lost.
#[test]
fn a_run_turns_back_from_where_the_node_is_even_if_the_journal_is_older() {
    let plan = made();
    let (_, _, records) = live(&plan, true, &[]);
    let begun =
        records.iter().position(|r| matches!(&r.event, Event::Intent { step, .. } if step == "n1.stage")).unwrap();
    let state = RunState::replay(&plan, &records[..=begun]).unwrap();
    for (stopped, started, expected) in
        [(true, false, Some(Reached::Stopped)), (true, true, Some(Reached::Started)), (false, false, None)]
    {
        let turned = state.adopted_turn(&plan, &NodeHistory { stopped, started, ..NodeHistory::default() });
        let reached = turned.map(|event| match event {
            Event::Turn { reached, .. } => reached,
            other => panic!("{other:?}"),
        });
        assert_eq!(reached, expected);
    }
}

/// Belay once began a step that had used up its attempts once more, only to take over what the node had done.
#[test]
fn a_step_without_attempts_left_is_not_taken_over_from_the_node() {
    let plan = made();
    let (_, _, records) = live(&plan, true, &[]);
    let begun =
        records.iter().position(|r| matches!(&r.event, Event::Intent { step, .. } if step == "n1.stop")).unwrap();
    let mut state = RunState::replay(&plan, &records[..=begun]).unwrap();
    let apply = |state: &mut RunState, event| {
        state.apply(&plan, &belay_engine::Record { event, ..records[begun].clone() }).unwrap();
    };
    let Some(Command::Turn { reached, cause }) = state.request_rollback(&plan, &Halt::CtrlC) else { panic!() };
    apply(&mut state, Event::Turn { reached, cause });
    let undo = state.undo_to_adopt(&plan, false).unwrap();
    for attempt in 1..=3 {
        assert!(!state.adopted_steps(&plan, &undo, &serde_json::Value::Null, false).is_empty());
        apply(&mut state, Event::Intent { step: undo.id.clone(), attempt });
        let (proof, took) = (serde_json::Value::Null, belay_facts::Span::ZERO);
        let fault = fault(FaultKind::Failed);
        apply(&mut state, Event::Outcome { step: undo.id.clone(), ok: false, proof, fault, took });
    }
    assert_eq!(state.adopted_steps(&plan, &undo, &serde_json::Value::Null, false), []);
}

/// One resume took over the way back, then the guard ended the run on the node, and the next resume still asked the
/// node to start K3s.
#[test]
fn a_later_resume_takes_over_the_start_after_the_guard_has_ended_the_run() {
    let plan = made();
    let (_, _, records) = live(&plan, true, &[]);
    let begun =
        records.iter().position(|r| matches!(&r.event, Event::Intent { step, .. } if step == "n1.stop")).unwrap();
    let mut state = RunState::replay(&plan, &records[..=begun]).unwrap();
    let apply = |state: &mut RunState, event| {
        state.apply(&plan, &belay_engine::Record { event, ..records[begun].clone() }).unwrap();
    };
    let Some(Command::Turn { reached, cause }) = state.request_rollback(&plan, &Halt::CtrlC) else { panic!() };
    apply(&mut state, Event::Turn { reached, cause });
    let undo = state.undo_to_adopt(&plan, false).unwrap();
    for event in state.adopted_steps(&plan, &undo, &serde_json::Value::Null, false) {
        apply(&mut state, event);
    }
    assert_eq!(state.undo_to_adopt(&plan, false), None);
    let undo = state.undo_to_adopt(&plan, true).unwrap();
    for event in state.adopted_steps(&plan, &undo, &serde_json::Value::Null, true) {
        apply(&mut state, event);
    }
    let Command::Do { step, .. } = state.next(&plan) else { panic!("{:?}", state.next(&plan)) };
    assert_eq!(step.kind, StepKind::Gate);
}
