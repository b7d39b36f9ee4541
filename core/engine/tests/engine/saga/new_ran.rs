//! Tests the way back of class `binary` on a node where the new version has run although no coordinator started it.

use super::model::{binary, fault, live, made};
use belay_engine::{Command, EndState, Event, FaultKind, Halt, ProbeState, Record, RunState};
use belay_facts::Span;
use belay_plan::{NodePlan, Reached, StepKind};
use serde_json::json;

/// A run that turned back between `stop` and `start` and has begun its `swap-back`.
fn swapping_back(plan: &NodePlan) -> (RunState, Record) {
    let (_, _, records) = live(plan, true, &[]);
    let start = |r: &Record| matches!(&r.event, Event::Intent { step, .. } if step == "n1.start");
    let start = records.iter().position(start).unwrap();
    let mut state = RunState::replay(plan, &records[..start]).unwrap();
    let last = records[start].clone();
    let Some(Command::Turn { reached, cause }) = state.request_rollback(plan, &Halt::CtrlC) else { panic!() };
    assert_eq!(reached, Reached::Stopped);
    state.apply(plan, &Record { event: Event::Turn { reached, cause }, ..last.clone() }).unwrap();
    let Command::Do { step, attempt } = state.next(plan) else { panic!() };
    assert_eq!(step.kind, StepKind::SwapBack);
    state.apply(plan, &Record { event: Event::Intent { step: step.id, attempt }, ..last.clone() }).unwrap();
    (state, last)
}

/// The power failed during `swap`, the boot started the new version, and the guard swapped back. The old version did
/// not work with those data, but the stopped copy was not put back, because the coordinator had never begun a `start`.
#[test]
fn the_kept_copy_can_be_put_back_after_a_boot_has_started_the_new_version() {
    let plan = binary();
    for probed in [false, true] {
        let (mut state, last) = swapping_back(&plan);
        let apply = |state: &mut RunState, event| state.apply(&plan, &Record { event, ..last.clone() }).unwrap();
        let (step, proof, took) = ("n1.back.swap-back".to_owned(), json!({ "new-ran": true }), Span::ZERO);
        apply(
            &mut state,
            if probed {
                Event::Probed { step, state: ProbeState::Done, proof, says: String::new() }
            } else {
                Event::Outcome { step, ok: true, proof, fault: None, took }
            },
        );
        assert_eq!(state.rollback_decision().unwrap().0, Reached::Started);
        // K3s is already stopped, so the next step is `start`.
        let Command::Do { step, .. } = state.next(&plan) else { panic!("{:?}", state.next(&plan)) };
        assert_eq!(step.kind, StepKind::Start);
        for (kind, no) in [(StepKind::Start, None), (StepKind::Gate, fault(FaultKind::GateNo))] {
            let Command::Do { step, attempt } = state.next(&plan) else { panic!("{:?}", state.next(&plan)) };
            assert_eq!(step.kind, kind);
            apply(&mut state, Event::Intent { step: step.id.clone(), attempt });
            let proof = serde_json::Value::Null;
            apply(&mut state, Event::Outcome { step: step.id, ok: no.is_none(), proof, fault: no, took });
        }
        let Command::Turn { reached, .. } = state.next(&plan) else { panic!("{:?}", state.next(&plan)) };
        assert_eq!(reached, Reached::SwappedBack);
    }
}

/// There is no second way back if the new version had not run, or if the class is `keep`.
#[test]
fn otherwise_no_second_way_back_follows_a_swap_back() {
    for (plan, ran) in [(binary(), false), (made(), true)] {
        let (mut state, last) = swapping_back(&plan);
        let (step, proof, took) = ("n1.back.swap-back".to_owned(), json!({ "new-ran": ran }), Span::ZERO);
        let event = Event::Outcome { step, ok: true, proof, fault: None, took };
        state.apply(&plan, &Record { event, ..last.clone() }).unwrap();
        assert_eq!(state.rollback_decision().unwrap().0, Reached::Stopped);
        let mut ended = None;
        while ended.is_none() {
            match state.next(&plan) {
                Command::Do { step, attempt } => {
                    let gate = step.kind == StepKind::Gate;
                    let (proof, no) = (serde_json::Value::Null, if gate { fault(FaultKind::GateNo) } else { None });
                    let event = Event::Intent { step: step.id.clone(), attempt };
                    state.apply(&plan, &Record { event, ..last.clone() }).unwrap();
                    let event = Event::Outcome { step: step.id, ok: !gate, proof, fault: no, took };
                    state.apply(&plan, &Record { event, ..last.clone() }).unwrap();
                }
                Command::End { state: end, .. } => ended = Some(end),
                other => panic!("{other:?}"),
            }
        }
        assert_eq!(ended, Some(EndState::NeedsHuman));
    }
}
