//! Tests journals that contain records of a later version (ADR 0022).

use belay_engine::{Command, EndState, Event, Halt, Record, RunState};
use belay_plan::NodePlan;
use serde_json::{Value, json};

use super::model::{live, made};

/// A copy of a record with another event, which is given as JSON.
fn record_with(like: &Record, event: Value) -> Record {
    let mut record =
        serde_json::to_value(Record { event: Event::Note { says: String::new() }, ..like.clone() }).unwrap();
    let fields = record.as_object_mut().unwrap();
    fields.remove("says");
    fields.extend(event.as_object().unwrap().clone());
    serde_json::from_value(record).unwrap()
}

/// The journal of a run that was left on its way forward.
fn open_run(plan: &NodePlan) -> Vec<Record> {
    live(plan, true, &[]).2.into_iter().take(8).collect()
}

#[test]
fn an_unknown_record_that_only_informs_is_kept_and_skipped() {
    let plan = made();
    let mut records = open_run(&plan);
    let before = RunState::replay(&plan, &records).unwrap();
    for event in [
        json!({"ev": "measured-disk", "bytes": 7}),
        json!({"ev": "gate", "step": "n1.gate", "name": "ingress", "verdict": "yes", "says": "x", "after": "1s"}),
        json!({"ev": "note", "says": {"text": "x"}}),
    ] {
        let record = record_with(&records[3], event.clone());
        assert!(matches!(record.event, Event::Unknown(_)), "{record:?}");
        let again = serde_json::to_value(&record).unwrap();
        assert!(event.as_object().unwrap().iter().all(|(name, value)| again[name] == *value), "{again}");
        records.insert(4, record);
    }
    let after = RunState::replay(&plan, &records).unwrap();
    assert_eq!((after.unknown(), after.next(&plan)), (None, before.next(&plan)));
}

#[test]
fn a_run_with_unknown_steps_is_not_continued() {
    let plan = made();
    let known_records = open_run(&plan);
    let fault = json!({"kind": "no-quorum", "message": "x"});
    for (event, named) in [
        (json!({"ev": "defragged", "step": "n1.defrag", "pods": 3}), "n1.defrag"),
        (json!({"ev": "intent", "step": "n1.defrag", "try": 1}), "the step n1.defrag"),
        (json!({"ev": "outcome", "step": "n1.stage", "ok": false, "fault": fault, "took": "1s"}), "n1.stage"),
        (json!({"ev": "turn", "reached": "moved", "step": null, "asked": true, "why": "x"}), "`turn`"),
    ] {
        let mut records = known_records.clone();
        records.push(record_with(&known_records[7], event));
        let mut state = RunState::replay(&plan, &records).unwrap();
        assert!(state.unknown().is_some_and(|unknown| unknown.contains(named)), "{named}: {:?}", state.unknown());
        assert!(matches!(state.next(&plan), Command::Leave { .. }));
        assert_eq!((state.request_rollback(&plan, &Halt::CtrlC), state.is_over()), (None, false));
        // The records that follow are not checked, but the end of the run is recognised.
        for event in [
            json!({"ev": "outcome", "step": "n1.defrag", "ok": true, "took": "1s"}),
            json!({"ev": "intent", "step": "n1.fence", "try": 9}),
        ] {
            state.apply(&plan, &record_with(&known_records[7], event)).unwrap();
        }
        let end = Event::End { state: EndState::Committed, why: "x".into() };
        state.apply(&plan, &Record { event: end, ..known_records[7].clone() }).unwrap();
        assert_eq!((state.end(), state.is_over()), (Some(EndState::Committed), true));
    }
}

#[test]
fn an_unknown_end_still_ends_the_run() {
    let plan = made();
    let mut records = open_run(&plan);
    records.push(record_with(&records[7], json!({"ev": "end", "state": "handed-over", "why": "x"})));
    let state = RunState::replay(&plan, &records).unwrap();
    assert_eq!((state.end(), state.is_over()), (None, true));
    assert!(state.unknown().is_some_and(|unknown| unknown.contains("`end`")));
}
