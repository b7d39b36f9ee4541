//! Tests what follows a commit that failed or has an unknown outcome.

use belay_engine::{Command, EndState, Event, FaultKind, Record, RunState};
use belay_facts::Span;
use belay_plan::{NodePlan, StepKind};

use super::model::{Binary, Fate, fault, live, made};

/// A run that has begun to commit, and its last record.
fn committing(plan: &NodePlan) -> (RunState, Record) {
    let (_, _, records) = live(plan, true, &[]);
    let commit = |r: &Record| matches!(&r.event, Event::Intent { step, .. } if step == "n1.commit");
    let begun = records.iter().position(commit).unwrap();
    (RunState::replay(plan, &records[..=begun]).unwrap(), records[begun].clone())
}

/// A commit had ended the run on the node, but counted as failed, because the disk was full when the node was asked
/// again. The run then turned back, and the node refused every step of the way back for good.
#[test]
fn a_failed_commit_is_repeated_and_the_run_never_turns_back() {
    let plan = made();
    for (kind, tries) in [(FaultKind::Space, 3), (FaultKind::Channel, 3), (FaultKind::Human, 1)] {
        let (mut state, last) = committing(&plan);
        let apply = |state: &mut RunState, event| state.apply(&plan, &Record { event, ..last.clone() }).unwrap();
        for attempt in 1..=tries {
            let (proof, took) = (serde_json::Value::Null, Span::ZERO);
            let outcome = Event::Outcome { step: "n1.commit".into(), ok: false, proof, fault: fault(kind), took };
            apply(&mut state, outcome);
            if let Command::Probe { step } = state.next(&plan) {
                let (state_found, proof) = (belay_engine::ProbeState::Partial, serde_json::Value::Null);
                apply(&mut state, Event::Probed { step: step.id, state: state_found, proof, says: String::new() });
            }
            match state.next(&plan) {
                Command::Do { step, attempt: next } if attempt < tries => {
                    assert_eq!((step.kind, next), (StepKind::Commit, attempt + 1));
                    apply(&mut state, Event::Intent { step: step.id, attempt: next });
                }
                Command::End { state: end, why } if attempt == tries => {
                    assert_eq!(end, EndState::NeedsHuman, "{kind:?}");
                    apply(&mut state, Event::End { state: end, why });
                }
                other => panic!("{kind:?} after {attempt}: {other:?}"),
            }
        }
        // A human has removed the cause. The run now commits, even if the user asked it to go back.
        apply(&mut state, Event::Resumed { by: "t".into(), belay: "0".into(), back: true });
        let Command::Do { step, attempt: 1 } = state.next(&plan) else { panic!("{:?}", state.next(&plan)) };
        assert_eq!(step.kind, StepKind::Commit);
        apply(&mut state, Event::Intent { step: step.id.clone(), attempt: 1 });
        let (proof, took) = (serde_json::Value::Null, Span::ZERO);
        apply(&mut state, Event::Outcome { step: step.id, ok: true, proof, fault: None, took });
        assert!(matches!(state.next(&plan), Command::End { state: EndState::Committed, .. }));
    }
}

/// Ctrl-C must not turn back a run that has begun to commit, because the commit may already have removed what it would
/// need.
#[test]
fn ctrl_c_does_not_turn_back_a_run_that_has_begun_to_commit() {
    let plan = made();
    let mut fates = vec![Fate::Fine; 13];
    fates.push(Fate::KilledAfter);
    fates.push(Fate::Asked);
    let (world, end, _) = live(&plan, true, &fates);
    assert_eq!((world.running, end), (Some(Binary::New), EndState::Committed));
}
