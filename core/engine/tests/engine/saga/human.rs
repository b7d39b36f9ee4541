//! Tests the resume of a run that had needed a human: what it begins again, and what it still remembers.

use belay_engine::{Command, EndState, Event, FaultKind, RunState};
use belay_plan::Reached;

use super::model::{Fate, fault, live, made};

/// After the cause is removed, a resume finishes the way back.
#[test]
fn a_run_that_needed_a_human_can_be_resumed() {
    let plan = made();
    let mut fates = vec![Fate::Fine; 12];
    fates.extend([Fate::Fails; 3]);
    let (_, end, records) = live(&plan, false, &fates);
    assert_eq!(end, EndState::NeedsHuman);
    let mut state = RunState::replay(&plan, &records).unwrap();
    let mut resumed = records.last().unwrap().clone();
    resumed.generation += 1;
    resumed.event = Event::Resumed { by: "test".into(), belay: "0".into(), back: false };
    state.apply(&plan, &resumed).unwrap();
    assert!(matches!(state.next(&plan), Command::Do { attempt: 1, .. }), "{:?}", state.next(&plan));
    assert!(state.rollback_decision().is_some(), "it still rolls back");
}

/// A gate of the way back had said no. The human then restarted K3s, but every resume asked about the earlier K3s
/// process, because `start` counted as done.
#[test]
fn after_a_human_the_gates_ask_about_the_k3s_process_that_runs_now() {
    let plan = made();
    let (_, _, mut records) = live(&plan, false, &[]);
    let gate = |r: &belay_engine::Record| matches!(&r.event, Event::Outcome { step, .. } if step == "n1.back.gate");
    records.truncate(records.iter().position(gate).unwrap());
    let mut state = RunState::replay(&plan, &records).unwrap();
    let mut next = records.last().unwrap().clone();
    let (step, took) = ("n1.back.gate".to_owned(), belay_facts::Span::ZERO);
    let fault = fault(FaultKind::GateNo);
    next.event = Event::Outcome { step, ok: false, proof: serde_json::Value::Null, fault, took };
    state.apply(&plan, &next).unwrap();
    next.event = Event::End { state: EndState::NeedsHuman, why: "test".into() };
    state.apply(&plan, &next).unwrap();
    next.event = Event::Resumed { by: "test".into(), belay: "0".into(), back: false };
    state.apply(&plan, &next).unwrap();
    let Command::Do { step, attempt: 1 } = state.next(&plan) else { panic!("{:?}", state.next(&plan)) };
    assert_eq!(step.id, "n1.back.start");
}

/// When attempts were counted anew after a human, the run once forgot that it had begun to start the new version.
#[test]
fn after_a_human_the_run_remembers_that_the_new_version_was_started() {
    let plan = made();
    let (_, _, mut records) = live(&plan, true, &[]);
    let start = |r: &belay_engine::Record| matches!(&r.event, Event::Intent { step, .. } if step == "n1.start");
    records.truncate(records.iter().position(start).unwrap() + 1);
    let mut state = RunState::replay(&plan, &records).unwrap();
    let mut next = records.last().unwrap().clone();
    next.event = Event::End { state: EndState::NeedsHuman, why: "test".into() };
    state.apply(&plan, &next).unwrap();
    next.event = Event::Resumed { by: "test".into(), belay: "0".into(), back: false };
    state.apply(&plan, &next).unwrap();
    assert_eq!(state.reached(&plan), Reached::Started);
}

/// The end that needed a human had disarmed the guard, and the resumed run once continued without it.
#[test]
fn after_a_human_the_guard_is_armed_again() {
    let plan = made();
    let (_, _, mut records) = live(&plan, true, &[]);
    let stop = |r: &belay_engine::Record| matches!(&r.event, Event::Intent { step, .. } if step == "n1.stop");
    records.truncate(records.iter().position(stop).unwrap());
    let mut state = RunState::replay(&plan, &records).unwrap();
    let mut next = records.last().unwrap().clone();
    next.event = Event::End { state: EndState::NeedsHuman, why: "test".into() };
    state.apply(&plan, &next).unwrap();
    next.event = Event::Resumed { by: "test".into(), belay: "0".into(), back: false };
    state.apply(&plan, &next).unwrap();
    let Command::Do { step, attempt: 1 } = state.next(&plan) else { panic!("{:?}", state.next(&plan)) };
    assert_eq!(step.id, "n1.arm-guard");
}
