//! Tests what damage to the files of a rehearsal means for the next upgrade.

use belay_engine::{EndState, Event, Fault, FaultKind, Record};
use belay_facts::{RehearsalOutcome, Span};
use belay_plan::{Reached, RehearsalRequest, StepKind, rehearsal_plan};
use belay_runner::{RunDir, RunError, StateDir};
use serde_json::Value;

use crate::made::{facts, upgrade_request};

/// A rehearsal in which the new version did not start.
fn failed_rehearsal(state: &StateDir) -> RunDir {
    let upgrade = upgrade_request();
    let target = Some((upgrade.to, upgrade.artifacts[0].clone()));
    let (soak, date, own_checks) = (upgrade.soak, upgrade.date, Default::default());
    let request = RehearsalRequest { target, copy: None, ssh: None, soak, stays: false, own_checks, date };
    let (plan, facts) = rehearsal_plan(&facts(), request).unwrap();
    let dir = state.rehearsals().run(&plan.id);
    let mut journal = dir.create(&plan.to_yaml().unwrap(), &facts).unwrap();
    let start = plan.steps().find(|step| step.kind == StepKind::Start).unwrap().id.clone();
    let fault = Some(Fault::new(FaultKind::Failed, "it died"));
    let cause = belay_engine::RollbackCause {
        step: Some(start.clone()),
        fault: fault.clone(),
        ..belay_engine::RollbackCause::new(belay_facts::ErrorCode::StepFailed, "it died")
    };
    for event in [
        Event::Open {
            plan: plan.digest,
            from: plan.from.clone(),
            to: plan.to.clone(),
            by: "root".into(),
            belay: "0".into(),
        },
        Event::Intent { step: start.clone(), attempt: 1 },
        Event::Outcome { step: start, ok: false, proof: Value::Null, fault, took: Span::ZERO },
        Event::Turn { reached: Reached::Started, cause },
        Event::End { state: EndState::Restored, why: "it died".into() },
    ] {
        let at = jiff::Timestamp::UNIX_EPOCH;
        journal.append(&Record { run: plan.id.clone(), generation: 1, at, up: 1, boot: "b".into(), event }).unwrap();
    }
    dir
}

pub fn a_failed_rehearsal_still_counts_if_its_file_is_damaged() {
    let temp = tempfile::tempdir().unwrap();
    let (state, cluster) = (StateDir::new(temp.path()), facts().cluster.unwrap().id);
    let dir = failed_rehearsal(&state);
    dir.write("rehearsal.json", b"{\"run\0\0\0").unwrap();
    assert_eq!(state.rehearsals_of(&cluster).unwrap()[0].outcome, RehearsalOutcome::Failed);
    dir.write("journal", b"broken\n").unwrap();
    assert!(
        matches!(state.rehearsals_of(&cluster), Err(RunError::Damaged { path, .. }) if path.ends_with("rehearsal.json"))
    );
    // Unlike a missing permission, a loop of links also stops root.
    std::fs::remove_dir_all(dir.path()).unwrap();
    std::os::unix::fs::symlink(dir.path(), dir.path()).unwrap();
    assert!(state.rehearsals_of(&cluster).is_err(), "an inaccessible rehearsal is not an absent one");
    let all = dir.path().parent().unwrap();
    std::fs::remove_dir_all(all).unwrap();
    std::fs::write(all, "not a directory").unwrap();
    assert!(state.rehearsals_of(&cluster).is_err(), "an unreadable directory is not an empty one");
}
