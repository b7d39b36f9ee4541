//! The planner's rehearsals in the engine: whatever fails, the run never commits, and only the target is blamed.

use belay_engine::{Command, Event, Fault, FaultKind, Halt, Record, RunState};
use belay_facts::RehearsalOutcome::{Failed, Halted, Held, NotTried};
use belay_facts::{Digest, Facts, Rehearsal, Span};
use belay_plan::{Artifact, NodePlan, RehearsalRequest, rehearsal_plan};
use belay_rehearsal::result;
use serde_json::Value;

fn facts() -> Facts {
    let base: Value = serde_json::from_str(include_str!("../../../checks/fixtures/base.json")).unwrap();
    Facts::from_json(&base["facts"].to_string()).unwrap()
}

fn plan(to: Option<&str>) -> NodePlan {
    NodePlan::from_yaml(&rehearsal_plan(&facts(), request(to)).unwrap().0.to_yaml().unwrap()).unwrap()
}

#[test]
fn a_clone_is_refused_where_no_program_can_start() {
    let mut facts = facts();
    facts.nodes[0].disks.get_mut("state").unwrap().no_exec = Some(true);
    let refusal = rehearsal_plan(&facts, request(None)).unwrap_err();
    assert_eq!(refusal.to_string(), "no clone can start, because /var/lib/belay is mounted noexec");
}

fn request(to: Option<&str>) -> RehearsalRequest {
    let artifact = Artifact {
        name: "k3s".into(),
        arch: "amd64".into(),
        sha256: Digest::of(b"new"),
        size: 1,
        source: String::new(),
        trust: String::new(),
    };
    RehearsalRequest {
        target: to.map(|to| (to.parse().unwrap(), artifact)),
        copy: None,
        ssh: None,
        soak: Span::seconds(20),
        stays: true,
        own_checks: Default::default(),
        date: "2026-11-23".parse().unwrap(),
    }
}

/// Runs a plan in which the step `at` fails with a fault, or is preceded by Ctrl-C. Also returns the steps taken.
fn run(plan: &NodePlan, at: &str, fault: Option<FaultKind>) -> (Rehearsal, String) {
    let (facts, mut records, mut taken) = (facts(), Vec::new(), Vec::new());
    let (from, to) = (plan.from.clone(), plan.to.clone());
    let mut events = vec![Event::Open { plan: plan.digest, from, to, by: String::new(), belay: String::new() }];
    loop {
        let record = |event| Record {
            run: plan.id.clone(),
            generation: 1,
            at: facts.taken_at,
            up: 0,
            boot: String::new(),
            event,
        };
        records.extend(events.into_iter().map(record));
        let state = RunState::replay(plan, &records).unwrap();
        let command = match state.next(plan) {
            Command::Do { step, .. } if step.id == format!("clone.{at}") && fault.is_none() => {
                state.request_rollback(plan, &Halt::CtrlC).unwrap()
            }
            command => command,
        };
        events = match command {
            Command::Do { step, attempt } => {
                let name = step.id.strip_prefix("clone.").unwrap().to_owned();
                let fault = fault.filter(|_| name == at).map(|kind| Fault::new(kind, "no"));
                taken.push(name);
                let outcome = Event::Outcome {
                    step: step.id.clone(),
                    ok: fault.is_none(),
                    proof: Value::Null,
                    fault,
                    took: Span::ZERO,
                };
                vec![Event::Intent { step: step.id, attempt }, outcome]
            }
            Command::Turn { reached, cause } => vec![Event::Turn { reached, cause }],
            Command::End { state, why } => vec![Event::End { state, why }],
            Command::Finished { .. } => return (result(plan, &records, Some(&facts)).unwrap(), taken.join(" ")),
            other => panic!("{other:?}"),
        };
    }
}

#[test]
fn a_run_on_a_clone_always_goes_back() {
    let back = "back.stop back.put-back back.start back.gate back.release";
    for (to, forward) in [
        (Some("v1.36.3+k3s1"), "clone fence stage baseline stop keep swap start gate soak stay"),
        (None, "clone fence baseline stop keep crash"),
    ] {
        let (found, steps) = run(&plan(to), "", None);
        assert_eq!((found.outcome, found.drill, steps), (Held, to.is_none(), format!("{forward} {back}")));
    }
}

#[test]
fn only_the_target_and_the_way_back_count_against_an_upgrade() {
    let plan = plan(Some("v1.36.3+k3s1"));
    for (at, fault, expected) in [
        ("clone", Some(FaultKind::Failed), NotTried),
        ("baseline", Some(FaultKind::GateNo), NotTried),
        ("keep", Some(FaultKind::Space), NotTried),
        ("start", Some(FaultKind::Space), NotTried),
        ("start", Some(FaultKind::Deadline), Failed),
        ("soak", Some(FaultKind::GateNo), Failed),
        ("back.gate", Some(FaultKind::GateNo), Failed),
        ("gate", Some(FaultKind::Inconclusive), NotTried),
        ("back.put-back", Some(FaultKind::Space), NotTried),
        ("soak", None, Halted),
        ("stay", None, Held),
    ] {
        assert_eq!(run(&plan, at, fault).0.outcome, expected, "{at}: {fault:?}");
    }
}

#[test]
fn a_rehearsal_counts_for_a_week_and_for_the_same_server_only() {
    let plan = plan(Some("v1.36.3+k3s1"));
    let failed = run(&plan, "start", Some(FaultKind::Failed)).0;
    let counts = |change: &dyn Fn(&mut Facts)| {
        let mut facts = Facts { rehearsals: vec![failed.clone()], ..facts() };
        change(&mut facts);
        facts.rehearsal_of(&plan.to).map(|past| past.outcome)
    };
    let hours = jiff::SignedDuration::from_hours;
    assert_eq!(counts(&|facts| facts.taken_at += hours(7 * 24 - 1)), Some(Failed));
    assert_eq!(counts(&|facts| facts.taken_at += hours(7 * 24)), None);
    assert_eq!(counts(&|facts| facts.nodes[0].config.digest = Some(Digest::of(b"edited"))), None);
    assert_eq!(counts(&|facts| facts.nodes[0].binary.as_mut().unwrap().digest = Digest::of(b"other")), None);
    assert_eq!(counts(&|facts| facts.rehearsals[0].to = "v1.36.5+k3s1".parse().unwrap()), None);
    assert_eq!(counts(&|facts| facts.rehearsals.push(Rehearsal { outcome: NotTried, ..failed.clone() })), Some(Failed));
    assert_eq!(counts(&|facts| facts.rehearsals.push(Rehearsal { outcome: Held, ..failed.clone() })), Some(Held));
}
