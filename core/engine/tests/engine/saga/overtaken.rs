//! Tests two coordinators of the same run, each with a copy of its journal. The first one must leave the run to the
//! second.

use belay_engine::{Command, EndState, Event, FaultKind, Halt, NodeHistory, Record, RunState};
use belay_facts::Span;

use super::model::{Life, fault, live, made};

/// The node refused the fence of a coordinator, because another coordinator of the same run had taken it. The first one
/// then ended the run as unchanged, although the other one had changed the node, and nobody could end the run on the
/// node any more.
#[test]
fn a_run_stays_open_if_another_of_its_coordinators_has_taken_the_node() {
    let plan = made();
    let (_, _, records) = live(&plan, true, &[]);
    let begun =
        records.iter().position(|r| matches!(&r.event, Event::Intent { step, .. } if step == "n1.fence")).unwrap();
    for (kind, open) in [(FaultKind::Fenced, true), (FaultKind::Refused, false)] {
        let mut state = RunState::replay(&plan, &records[..=begun]).unwrap();
        let apply = |state: &mut RunState, event| {
            state.apply(&plan, &Record { event, generation: 3, ..records[begun].clone() }).unwrap();
        };
        let (proof, took) = (serde_json::Value::Null, Span::ZERO);
        let outcome = Event::Outcome { step: "n1.fence".into(), ok: false, proof, fault: fault(kind), took };
        apply(&mut state, outcome);
        if open {
            assert!(matches!(state.next(&plan), Command::Leave { .. }), "{:?}", state.next(&plan));
            assert_eq!(state.request_rollback(&plan, &Halt::CtrlC), None);
            apply(&mut state, Event::Resumed { by: "t".into(), belay: "0".into(), back: false });
            assert!(matches!(state.next(&plan), Command::Probe { .. }), "{:?}", state.next(&plan));
        } else {
            // Another run holds the node, so this one has changed nothing and ends.
            let Command::Turn { reached, cause } = state.next(&plan) else { panic!("{:?}", state.next(&plan)) };
            apply(&mut state, Event::Turn { reached, cause });
            assert!(matches!(state.next(&plan), Command::End { state: EndState::Unchanged, .. }));
        }
    }
}

/// A coordinator that the node refuses does nothing more. The outcome of its last step is unknown until a resume probes
/// it.
#[test]
fn a_refused_coordinator_leaves_and_a_resume_continues() {
    let plan = made();
    let (_, _, records) = live(&plan, true, &[]);
    let begun =
        records.iter().position(|r| matches!(&r.event, Event::Intent { step, .. } if step == "n1.swap")).unwrap();
    let mut state = RunState::replay(&plan, &records[..=begun]).unwrap();
    let mut record = records[begun].clone();
    let refused = fault(FaultKind::Fenced);
    let (proof, took) = (serde_json::Value::Null, belay_facts::Span::ZERO);
    record.event = Event::Outcome { step: "n1.swap".into(), ok: false, proof, fault: refused, took };
    state.apply(&plan, &record).unwrap();
    assert!(matches!(state.next(&plan), Command::Leave { .. }), "{:?}", state.next(&plan));
    record.generation += 2;
    record.event = Event::Resumed { by: "test".into(), belay: "0".into(), back: false };
    state.apply(&plan, &record).unwrap();
    assert!(matches!(state.next(&plan), Command::Probe { .. }), "{:?}", state.next(&plan));
}

/// The coordinator was paused while somebody else took the node. Its last step then has an unknown outcome and has not
/// failed.
#[test]
fn a_superseded_coordinator_leaves_the_run_open_and_a_resume_probes_its_last_step() {
    let plan = made();
    let mut life = Life { plan: &plan, records: Vec::new(), state: RunState::default(), generation: 1 };
    let (from, to) = (plan.from.clone(), plan.to.clone());
    life.record(Event::Open { plan: plan.digest, from, to, by: "t".into(), belay: "0".into() });
    loop {
        let Command::Do { step, attempt } = life.state.next(&plan) else { panic!("no step") };
        life.record(Event::Intent { step: step.id.clone(), attempt });
        let late = step.kind == belay_plan::StepKind::Commit;
        let fault = if late { fault(FaultKind::Fenced) } else { None };
        let took = belay_facts::Span::ZERO;
        life.record(Event::Outcome { step: step.id, ok: !late, proof: serde_json::Value::Null, fault, took });
        if late {
            break;
        }
    }
    assert!(matches!(life.state.next(&plan), Command::Leave { .. }), "{:?}", life.state.next(&plan));
    assert_eq!(life.state.request_rollback(&plan, &Halt::CtrlC), None, "it no longer decides for the node");
    // Belay once took over the same turn of the node again and again.
    let history = NodeHistory { turned: true, ..NodeHistory::default() };
    assert_eq!(life.state.adopted_turn(&plan, &history), None);
    life.generation += 1;
    life.record(Event::Resumed { by: "t".into(), belay: "0".into(), back: false });
    assert!(matches!(life.state.next(&plan), Command::Probe { step } if step.id == "n1.commit"), "not a turn");

    // The record `Superseded` has the same effect as a refused step.
    life.record(Event::Superseded { says: "generation 9 holds it".into() });
    assert!(matches!(life.state.next(&plan), Command::Leave { why } if why.contains("generation 9")));
}
