//! Tests the order of the ways back, and what happens if a user asks to go back.

use belay_engine::{Command, EndState, Event, FaultKind, Halt, RollbackCause, RunState};
use belay_plan::{GateName, NodePlan, Reached};

use super::model::{Binary, Fate, Life, binary, fault, live, live_on, made, turns};

#[test]
fn a_run_that_goes_back_cannot_turn_back_again() {
    let plan = made();
    let mut life = Life { plan: &plan, records: Vec::new(), state: RunState::default(), generation: 1 };
    let (from, to) = (plan.from.clone(), plan.to.clone());
    life.record(Event::Open { plan: plan.digest, from, to, by: "t".into(), belay: "0".into() });
    let Some(Command::Turn { reached, cause }) = life.state.request_rollback(&plan, &Halt::CtrlC) else {
        panic!("no turn")
    };
    life.record(Event::Turn { reached, cause });
    assert_eq!(life.state.request_rollback(&plan, &Halt::CtrlC), None);
}

/// The old version runs again with the data that the new one wrote.
#[test]
fn class_binary_keeps_the_data_and_loses_nothing() {
    let (world, end, records) = live(&binary(), false, &[]);
    assert_eq!((world.running, end), (Some(Binary::Old), EndState::Restored));
    assert!(world.written_by_new && !world.lost);
    assert_eq!(turns(&records), [Reached::Started]);
}

/// The old version does not work with the data of the new one, so the same run puts the stopped copy back at once.
#[test]
fn the_kept_copy_is_put_back_if_a_gate_says_no_after_a_swap_back() {
    let plan = binary();
    let (world, end, records) = live_on(&plan, (false, false), &[]);
    assert_eq!((world.running, end), (Some(Binary::Old), EndState::Restored));
    assert!(world.lost && !world.written_by_new);
    assert_eq!(turns(&records), [Reached::Started, Reached::SwappedBack]);
    let asked = records.iter().filter(|r| matches!(&r.event, Event::Intent { step, .. } if step == "n1.back.gate"));
    assert_eq!(asked.count(), 1, "a gate that said no is not asked again");
    let released =
        |r: &&belay_engine::Record| matches!(&r.event, Event::Intent { step, .. } if step.ends_with("release"));
    assert_eq!(records.iter().filter(released).count(), 1, "the stopped copy exists until the way back is complete");
    // The second way back is the last one. If it fails, a human is needed.
    let mut fates = vec![Fate::Fine; 17];
    fates.extend([Fate::Fails; 3]);
    let (_, end, records) = live_on(&plan, (false, false), &fates);
    assert_eq!((end, turns(&records).len()), (EndState::NeedsHuman, 2), "{:?}", records.last());
}

/// A plan of an earlier Belay restores the copy after any failed health check.
#[test]
fn only_a_health_check_of_k3s_itself_leads_to_the_copy() {
    let (_, _, records) = live_on(&binary(), (false, false), &[]);
    let failed = records
        .iter()
        .rposition(|r| matches!(&r.event, Event::Outcome { step, .. } if step == "n1.back.gate"))
        .unwrap();
    for (name, verifies_data, restores) in [
        (GateName::Readyz, true, true),
        (GateName::Datastore, true, true),
        (GateName::Workloads, true, false),
        (GateName::Workloads, false, true),
    ] {
        let plan = NodePlan { verifies_data, ..binary() };
        let mut state = RunState::replay(&plan, &records[..failed]).unwrap();
        let answer = serde_json::json!({ "name": name, "verdict": "no", "says": "test", "after": "1s" });
        let mut gate = records[failed].clone();
        gate.event = Event::Gate { step: "n1.back.gate".into(), answer: serde_json::from_value(answer).unwrap() };
        for record in [&gate, &records[failed]] {
            state.apply(&plan, record).unwrap();
        }
        assert_eq!(matches!(state.next(&plan), Command::Turn { .. }), restores, "{name}");
    }
}

/// Only class `binary` has a second way back, and only after the new version was started.
#[test]
fn a_second_turn_is_refused_if_the_plan_has_no_second_way_back() {
    let cause = RollbackCause {
        asked: true,
        fault: fault(FaultKind::GateNo),
        ..RollbackCause::new(belay_facts::ErrorCode::RolledBack, "test")
    };
    for (plan, first, second, allowed) in [
        (binary(), Reached::Started, Reached::SwappedBack, true),
        (binary(), Reached::Started, Reached::Started, false),
        (binary(), Reached::Stopped, Reached::SwappedBack, false),
        (made(), Reached::Started, Reached::SwappedBack, false),
    ] {
        let mut life = Life { plan: &plan, records: Vec::new(), state: RunState::default(), generation: 1 };
        let (from, to) = (plan.from.clone(), plan.to.clone());
        life.record(Event::Open { plan: plan.digest, from, to, by: "t".into(), belay: "0".into() });
        let mut record = life.records[0].clone();
        let turn = |reached| Event::Turn { reached, cause: cause.clone() };
        record.event = turn(Reached::SwappedBack);
        assert!(life.state.apply(&plan, &record).is_err(), "the run still goes forward");
        life.record(turn(first));
        record.event = turn(second);
        assert_eq!(life.state.apply(&plan, &record).is_ok(), allowed, "{first:?} {second:?}");
        assert!(life.state.asked());
    }
}

/// The run has not touched the node yet, so there is nothing to release.
#[test]
fn a_run_that_turns_back_before_the_fence_ends_unchanged_at_once() {
    let plan = made();
    let (world, end, records) = live(&plan, true, &[Fate::Asked]);
    assert_eq!((world.running, end), (Some(Binary::Old), EndState::Unchanged));
    assert!(!records.iter().any(|r| matches!(&r.event, Event::Intent { step, .. } if step.ends_with("release"))));
}

/// `belay rollback` was killed after it had told the node but before it journalled the turn. The journal already has
/// the user's request, so a later resume goes back on request (exit code 0) and not because of a fault (exit code 3).
#[test]
fn a_rollback_that_was_killed_before_its_turn_still_counts_as_requested() {
    let plan = made();
    let (_, _, records) = live(&plan, true, &[Fate::Fine; 11]);
    let soaking = records.iter().position(|r| matches!(&r.event, Event::Intent { step, .. } if step.ends_with("soak")));
    let mut state = RunState::replay(&plan, &records[..=soaking.unwrap()]).unwrap();
    let mut resumed = records[0].clone();
    for (generation, back) in [(2, true), (3, false)] {
        resumed.generation = generation;
        resumed.event = Event::Resumed { by: "test".into(), belay: "0".into(), back };
        state.apply(&plan, &resumed).unwrap();
    }
    let Command::Turn { reached, cause } = state.next(&plan) else { panic!("{:?}", state.next(&plan)) };
    assert_eq!((reached, cause.asked), (Reached::Started, true));
    assert!(state.asked());
}

/// This is true on the way forward and on the way back.
#[test]
fn k3s_may_be_down_between_a_stop_and_the_next_start() {
    let plan = made();
    let mut life = Life { plan: &plan, records: Vec::new(), state: RunState::default(), generation: 1 };
    let (from, to) = (plan.from.clone(), plan.to.clone());
    life.record(Event::Open { plan: plan.digest, from, to, by: "t".into(), belay: "0".into() });
    let took = belay_facts::Span::ZERO;
    let mut down = Vec::new();
    for _ in 0..40 {
        match life.state.next(&plan) {
            Command::Do { step, attempt } => {
                life.record(Event::Intent { step: step.id.clone(), attempt });
                if life.state.may_be_down(&plan) {
                    down.push(step.id.clone());
                }
                let failed = step.id == "n1.gate";
                let fault = if failed { fault(FaultKind::GateNo) } else { None };
                life.record(Event::Outcome { step: step.id, ok: !failed, proof: serde_json::Value::Null, fault, took });
            }
            Command::Turn { reached, cause } => {
                life.record(Event::Turn { reached, cause });
                assert!(
                    !life.state.may_be_down(&plan),
                    "the new version runs, and the way back has not stopped it yet"
                );
            }
            Command::End { state, why } => life.record(Event::End { state, why }),
            _ => break,
        }
    }
    let expected = ["n1.stop", "n1.keep", "n1.swap", "n1.start", "n1.back.stop", "n1.back.put-back", "n1.back.start"];
    assert_eq!(down, expected);
    assert!(!life.state.may_be_down(&plan));
}
