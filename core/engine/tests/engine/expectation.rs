//! What the gates compare with, and which proofs they refuse.

use belay_engine::{Event, Expectation, Proofs, Record, RunState};
use belay_facts::Span;
use belay_plan::StepKind;
use serde_json::{Value, json};

use crate::model::{facts, made};

fn baseline() -> Value {
    let site = json!({ "site": { "url": "https://shop/", "door": "192.0.2.1:443" }, "answer": { "took": "1s" } });
    let evidence = json!({ "sites": [site], "reached": ["dns"], "reading": {}, "health": {} });
    let yes = |name| json!({ "name": name, "verdict": "yes", "says": "", "after": "1s", "evidence": evidence });
    let web = json!({ "kind": "Deployment", "namespace": "shop", "name": "web", "desired": 2, "ready": 2 });
    let gates = made().any_step("n1.baseline").unwrap().gates;
    json!({ "answers": Vec::from_iter(gates.into_iter().map(yes)), "workloads": [web] })
}

/// What a step expects after these proofs, in the node's boot `b`.
fn expected(kind: StepKind, proofs: &[(&str, Value)]) -> Result<Expectation, String> {
    let plan = made();
    let (from, to) = (plan.from.clone(), plan.to.clone());
    let mut events = vec![Event::Open { plan: plan.digest, from, to, by: "root".into(), belay: "0".into() }];
    for (step, proof) in proofs {
        let (step, proof) = (format!("n1.{step}"), proof.clone());
        events.push(Event::Intent { step: step.clone(), attempt: 1 });
        events.push(Event::Outcome { step, ok: true, proof, fault: None, took: Span::ZERO });
    }
    let at = jiff::Timestamp::UNIX_EPOCH;
    let record = |event| Record { run: plan.id.clone(), generation: 1, at, up: 7, boot: "c".into(), event };
    let records: Vec<Record> = events.into_iter().map(record).collect();
    let state = RunState::replay(&plan, &records).unwrap();
    let proofs = Proofs::read(&plan, &state, &[("n1", &state)]).map_err(|error| error.to_string())?;
    Ok(Expectation::new((&plan, kind), (&state, &records), proofs, &facts(), ("c", "b")))
}

#[test]
fn the_gates_compare_the_new_version_with_the_baseline() {
    let before = expected(StepKind::Baseline, &[]).unwrap();
    assert_eq!((before.version, before.posture, before.start_begun), (made().from, None, None));
    let after = expected(StepKind::Gate, &[("baseline", baseline())]).unwrap();
    assert_eq!((after.version, after.workloads[0].ready), (made().to, 2));
    assert_eq!((after.sites[0].site.url.as_str(), after.reached), ("https://shop/", ["dns".to_owned()].into()));
}

#[test]
fn only_a_boot_of_the_node_excuses_another_invocation() {
    for (boot, invocation) in [("b", Some("i2")), ("earlier", None)] {
        let start = json!({ "invocation": "i2", "main-pid": 1, "boot-id": boot, "took": "1s" });
        let found = expected(StepKind::Soak, &[("start", start)]).unwrap();
        assert_eq!((found.invocation.as_deref(), found.rebooted), (invocation, invocation.is_none()));
        assert_eq!(found.start_begun_since_boot, Some(Span::millis(7)));
    }
}

#[test]
fn a_baseline_with_a_renamed_field_is_an_error_and_no_empty_list() {
    for field in ["answers", "workloads", "ready", "evidence", "sites", "url", "reached", "reading", "health"] {
        let renamed = baseline().to_string().replace(&format!("\"{field}\":"), "\"other\":").parse().unwrap();
        let error = expected(StepKind::Gate, &[("baseline", renamed)]).expect_err(field);
        assert!(error.starts_with("the result of n1.baseline in the journal cannot be read"), "{error}");
    }
}

#[test]
fn only_a_way_back_may_be_done_without_a_proof() {
    assert_eq!(belay_steps::stored::read::<belay_steps::Start>("n1.back.start", &Value::Null), Ok(None));
    assert!(expected(StepKind::Gate, &[("start", Value::Null)]).is_err());
    let unanswered = json!({ "answers": [], "workloads": [] });
    for damaged in [("baseline", Value::Null), ("baseline", unanswered), ("start", json!({})), ("stage", json!({}))] {
        assert!(expected(StepKind::Gate, std::slice::from_ref(&damaged)).unwrap_err().contains(damaged.0));
    }
}
