//! Tests plans for a healthy server: their steps, digest, rules and ways back, and when they become stale.

use belay_checks::{Finding, Severity, Verdict};
use belay_facts::{DatastoreKind, Digest, Facts, Span};
use belay_plan::{
    Artifact, BackupRequest, GateName, Goal, Lint, NodePlan, Part, PlanError, PlanRequest, Reached, Refusal,
    RollbackMode, StepKind, backup_plan, plan,
};
use proptest::prelude::*;

mod backup;
mod downtime;

fn facts() -> Facts {
    let base: serde_json::Value = serde_json::from_str(include_str!("../../../checks/fixtures/base.json")).unwrap();
    let facts = base.get("facts").cloned().unwrap_or(base);
    Facts::from_json(&facts.to_string()).unwrap()
}

fn request() -> PlanRequest {
    PlanRequest {
        charts_may_fail: false,
        add_ons: Default::default(),
        own_checks: Default::default(),
        to: "v1.36.3+k3s1".parse().unwrap(),
        artifacts: vec![Artifact {
            name: "k3s".into(),
            arch: "amd64".into(),
            sha256: Digest::of(b"new"),
            size: 107_667_618,
            source: "/releases/v1.36.3+k3s1/k3s".into(),
            trust: "sums in the same directory".into(),
        }],
        soak: Span::seconds(60),
        accepted: Vec::new(),
        ssh: None,
        class: RollbackMode::Keep,
        parts: Vec::new(),
        backup_to: None,
        date: "2026-11-23".parse().unwrap(),
    }
}

fn backup(to: Option<&str>) -> BackupRequest {
    let date = "2026-11-23".parse().unwrap();
    BackupRequest { ssh: None, backup_to: to.map(str::to_owned), boots: false, reason: None, date }
}

fn made() -> NodePlan {
    plan(&facts(), &[], &request()).unwrap()
}

#[test]
fn the_same_input_gives_the_same_bytes() {
    assert_eq!(made().to_yaml().unwrap(), made().to_yaml().unwrap());
}

#[test]
fn the_posture_is_asked_on_the_way_forward_and_on_no_way_back() {
    let (plan, asks) = (made(), |step: &belay_plan::Step| step.gates.contains(&GateName::Posture));
    let forward: Vec<StepKind> = plan.steps().filter(|step| asks(step)).map(|step| step.kind).collect();
    assert_eq!(forward, [StepKind::Baseline, StepKind::Gate, StepKind::Soak]);
    assert!(!belay_plan::Reached::ALL.into_iter().flat_map(|reached| plan.inverse(reached)).any(|step| asks(&step)));
}

#[test]
fn only_the_soak_asks_for_charts_and_only_if_the_user_did_not_accept_that_they_fail() {
    let steps_with_charts = |plan: &NodePlan| -> Vec<StepKind> {
        plan.steps().filter(|step| step.gates.contains(&GateName::Charts)).map(|step| step.kind).collect()
    };
    assert_eq!(steps_with_charts(&made()), [StepKind::Soak]);
    let accepted = plan(&facts(), &[], &PlanRequest { charts_may_fail: true, ..request() }).unwrap();
    assert_eq!(steps_with_charts(&accepted), []);
}

#[test]
fn a_plan_breaks_no_rule_and_reads_back_unchanged() {
    let plan = made();
    assert_eq!(plan.lint(), []);
    assert_eq!(NodePlan::from_yaml(&plan.to_yaml().unwrap()).unwrap(), plan);
    assert_eq!(plan.id, format!("2026-11-23-{}", plan.digest.short(4)));
}

#[test]
fn an_edited_plan_is_refused() {
    let text = made().to_yaml().unwrap();
    let edited = text.replacen("60s", "1s", 1);
    assert_ne!(edited, text);
    assert!(matches!(NodePlan::from_yaml(&edited), Err(PlanError::Edited { .. })));
    assert!(matches!(NodePlan::from_yaml("belay: plan/v9\n"), Err(PlanError::Format(_))));
    assert!(matches!(NodePlan::from_yaml("<!DOCTYPE html>"), Err(PlanError::Yaml(_))));
}

#[test]
fn a_plan_with_a_forged_digest_must_still_keep_the_rules() {
    let mut plan = made();
    plan.work.steps.retain(|step| step.kind != StepKind::ProveBackup);
    plan.digest = plan.content_digest();
    plan.id = format!("2026-11-23-{}", plan.digest.short(4));
    let text = plan.to_yaml().unwrap();
    let Err(PlanError::Lint(lints)) = NodePlan::from_yaml(&text) else {
        panic!("a plan without a receipt was accepted")
    };
    assert!(lints.iter().any(|lint| matches!(lint, Lint::Order { .. })), "{lints:?}");
}

#[test]
fn an_id_that_is_a_path_is_refused() {
    let mut plan = made();
    plan.id = format!("../../etc-{}", plan.digest.short(4));
    assert!(matches!(NodePlan::from_yaml(&plan.to_yaml().unwrap()), Err(PlanError::Lint(_))));
}

#[test]
fn deadlines_depend_on_the_node() {
    let plan = made();
    let facts = facts();
    let unit = facts.nodes[0].unit.as_ref().unwrap();
    let step = |kind| plan.steps().find(|step| step.kind == kind).unwrap();
    assert_eq!(step(StepKind::Stop).deadline, unit.timeout_stop + Span::seconds(30));
    assert!(step(StepKind::Start).deadline >= Span::seconds(120));
}

/// The file of a changed plan, with a digest that matches, as a forger would write it.
fn with_new_digest(mut plan: NodePlan) -> String {
    plan.digest = plan.content_digest();
    plan.id = format!("2026-11-23-{}", plan.digest.short(4));
    plan.to_yaml().unwrap()
}

fn arm_guard_step(plan: &mut NodePlan) -> &mut belay_plan::Step {
    plan.work.steps.iter_mut().find(|step| step.kind == StepKind::ArmGuard).unwrap()
}

/// The guard must not act while the coordinator only waits for a step.
#[test]
fn the_lease_is_longer_than_every_deadline_after_it_and_the_lint_finds_a_shorter_one() {
    let mut plan = made();
    let lease = arm_guard_step(&mut plan).lease.unwrap();
    assert_eq!(lease, Span::seconds(210));
    let after = plan.steps().skip_while(|step| step.kind != StepKind::ArmGuard).filter(|s| s.kind != StepKind::Soak);
    assert!(after.map(|step| step.deadline).all(|deadline| deadline + Span::seconds(30) <= lease));
    arm_guard_step(&mut plan).lease = Some(Span::seconds(209));
    let short = |lint: &Lint| matches!(lint, Lint::ShortLease { lease, .. } if *lease == Span::seconds(209));
    assert!(plan.lint().iter().any(short), "{:?}", plan.lint());
    arm_guard_step(&mut plan).lease = None;
    assert!(plan.lint().iter().any(|lint| matches!(lint, Lint::ShortLease { .. })), "a missing lease is too short");
    assert!(matches!(NodePlan::from_yaml(&with_new_digest(plan)), Err(PlanError::Lint(_))));
}

/// The coordinator keeps asking the node during a soak, so the lease need not cover the length of the soak.
#[test]
fn the_lease_grows_with_a_long_start_but_not_with_a_long_soak() {
    let mut long = plan(&facts(), &[], &PlanRequest { soak: Span::seconds(3600), ..request() }).unwrap();
    assert_eq!(arm_guard_step(&mut long).lease, Some(Span::seconds(210)));
    let mut facts = facts();
    facts.nodes[0].unit.as_mut().unwrap().last_start = Some(Span::seconds(300));
    let mut slow = plan(&facts, &[], &request()).unwrap();
    let start = slow.steps().find(|step| step.kind == StepKind::Start).unwrap().deadline;
    assert!(arm_guard_step(&mut slow).lease.unwrap() >= start + Span::seconds(30));
    assert_eq!(slow.lint(), []);
}

/// Runs of early versions, whose plans have no guard, can be shown, resumed and rolled back, but such a plan cannot be
/// applied.
#[test]
fn a_plan_without_a_guard_is_read_for_an_existing_run_but_not_applied() {
    let mut plan = made();
    plan.work.steps.retain(|step| step.kind != StepKind::ArmGuard);
    let text = with_new_digest(plan);
    let Err(PlanError::Lint(lints)) = NodePlan::from_yaml(&text) else { panic!("it was accepted") };
    assert_eq!(lints, [Lint::Unguarded { node: "n1".into() }]);
    let read = NodePlan::from_run_yaml(&text).unwrap();
    assert!(!text.contains("lease:") && read.to_yaml().unwrap() == text, "reading adds nothing to it");
}

#[test]
fn the_guard_is_armed_just_before_every_stop() {
    let copies = [StepKind::CopyBackup];
    for kinds in [Goal::Upgrade.steps(RollbackMode::Keep, &copies), Goal::Restore.steps(RollbackMode::Keep, &[])] {
        let stop = kinds.iter().position(|kind| *kind == StepKind::Stop).unwrap();
        assert_eq!(kinds[stop - 1], StepKind::ArmGuard, "{kinds:?}");
    }
    assert!(
        !Goal::Backup.steps(RollbackMode::Untouched, &copies).contains(&StepKind::ArmGuard),
        "a backup stops nothing"
    );
}

fn part(name: &str, from: Option<&str>, to: Option<&str>) -> Part {
    Part { name: name.into(), from: from.map(str::to_owned), to: to.map(str::to_owned) }
}

/// The request for an upgrade that may go back by class `binary`: no part that writes to disk changes its minor
/// version.
fn binary() -> PlanRequest {
    let same = |name| part(name, Some("1.2"), Some("1.2"));
    PlanRequest {
        charts_may_fail: false,
        own_checks: Default::default(),
        to: "v1.35.5+k3s1".parse().unwrap(),
        class: RollbackMode::Binary,
        parts: ["etcd", "kine", "containerd"].map(same).into(),
        ..request()
    }
}

#[test]
fn class_binary_has_a_second_way_back_with_other_step_ids() {
    use StepKind::{Cleanup, Gate, PutBack, SaveRollbackCopy, Start, Stop, SwapBack};
    let plan = plan(&facts(), &[], &binary()).unwrap();
    assert_eq!(plan.lint(), []);
    assert_eq!(NodePlan::from_yaml(&plan.to_yaml().unwrap()).unwrap(), plan);
    assert!(plan.to_yaml().unwrap().contains("class: binary"));
    assert!(plan.steps().any(|step| step.kind == SaveRollbackCopy), "the stopped copy is always made");
    let back = |reached| plan.inverse(reached).into_iter().map(|step| step.kind).collect::<Vec<_>>();
    assert_eq!(back(Reached::Stopped), [SwapBack, Start, Gate, Cleanup]);
    assert_eq!(back(Reached::Started), [Stop, SwapBack, Start, Gate, Cleanup]);
    assert_eq!(back(Reached::SwappedBack), [Stop, PutBack, Start, Gate, Cleanup]);
    let ids = |reached| plan.inverse(reached).into_iter().map(|step| step.id).collect::<Vec<_>>();
    let (first, second) = (ids(Reached::Started), ids(Reached::SwappedBack));
    assert!(second.iter().all(|id| !first.contains(id) && plan.any_step(id).is_some()), "{first:?} {second:?}");
    assert!(plan.has_second_rollback_from(Reached::Started) && !plan.has_second_rollback_from(Reached::SwappedBack));
    // Class `keep` has no second way back.
    let keep = made();
    assert_eq!(keep.inverse(Reached::SwappedBack), []);
    assert!(Reached::ALL.into_iter().all(|reached| !keep.has_second_rollback_from(reached)));
}

#[test]
fn the_data_stays_by_default_unless_the_earlier_version_may_be_unable_to_read_it() {
    let etcd =
        |from, to| vec![part("etcd", from, to), part("kine", None, None), part("containerd", Some("2.2"), Some("2.3"))];
    let (same, moves) = (etcd(Some("3.6"), Some("3.6")), etcd(Some("3.5"), Some("3.6")));
    for (datastore, from, to, parts, obstacle) in [
        (DatastoreKind::Sqlite, "v1.35.4", "v1.35.5", &moves, ""),
        (DatastoreKind::Etcd, "v1.35.4", "v1.36.3", &same, ""),
        (DatastoreKind::Sqlite, "v1.34.4", "v1.35.5", &same, "Kubernetes 1.34 has not been tested on the data of 1.35"),
        (DatastoreKind::Etcd, "v1.35.4", "v1.35.5", &moves, "etcd changes from 3.5 to 3.6"),
        (
            DatastoreKind::Etcd,
            "v1.35.4",
            "v1.35.5",
            &etcd(None, Some("3.6")),
            "the etcd version of one of the releases is unknown",
        ),
    ] {
        let mut facts = facts();
        facts.nodes[0].datastore.as_mut().unwrap().kind = datastore;
        facts.nodes[0].binary.as_mut().unwrap().version = format!("{from}+k3s1").parse().ok();
        let request = PlanRequest { to: format!("{to}+k3s1").parse().unwrap(), parts: parts.clone(), ..binary() };
        let found = match plan(&facts, &[], &request) {
            Err(Refusal::Binary { against, .. }) => against.join("; "),
            other => other.unwrap().lint().iter().map(ToString::to_string).collect(),
        };
        assert_eq!(found, obstacle);
        let class = belay_plan::default_rollback_mode(&facts, &request);
        assert_eq!(class == RollbackMode::Binary, obstacle.is_empty());
        assert!(plan(&facts, &[], &PlanRequest { class, ..request }).unwrap().way_back.why.contains(obstacle));
    }
}

#[test]
fn the_lint_finds_a_class_that_does_not_fit_the_plan() {
    let mut upgrade = made();
    upgrade.way_back.class = RollbackMode::Binary;
    assert!(upgrade.lint().contains(&Lint::WrongClass(RollbackMode::Binary)), "another minor of Kubernetes");
    upgrade.way_back.class = RollbackMode::Untouched;
    assert!(upgrade.lint().contains(&Lint::WrongClass(RollbackMode::Untouched)));
    let mut backup = backup_plan(&facts(), backup(None)).unwrap();
    backup.way_back.class = RollbackMode::Keep;
    assert!(backup.lint().contains(&Lint::WrongClass(RollbackMode::Keep)));
}

#[test]
fn the_way_back_explains_what_another_minor_of_etcd_means() {
    let mut facts = facts();
    let etcd = |old: &str, new: &str| PlanRequest { parts: vec![part("etcd", Some(old), Some(new))], ..request() };
    let why = |facts: &Facts, request| plan(facts, &[], &request).unwrap().way_back.why;
    assert!(!why(&facts, etcd("3.6", "3.7")).contains("etcd"), "this server has SQLite");
    facts.nodes[0].datastore.as_mut().unwrap().kind = DatastoreKind::Etcd;
    assert!(why(&facts, etcd("3.6", "3.7")).contains("etcd changes from 3.6 to 3.7"));
    assert!(!why(&facts, etcd("3.6", "3.6")).contains("etcd"));
}

#[test]
fn gates_that_cannot_answer_are_listed_as_not_asked() {
    let mut facts = facts();
    facts.cluster.as_mut().unwrap().dns = None;
    facts.cluster.as_mut().unwrap().canary = None;
    let plan = plan(&facts, &[], &request()).unwrap();
    for kind in [StepKind::Baseline, StepKind::Gate] {
        let step = plan.steps().find(|step| step.kind == kind).unwrap();
        assert_eq!(step.not_asked, [GateName::Dns, GateName::CanaryPod], "{kind}");
        assert!(!step.gates.contains(&GateName::Dns));
    }
}

#[test]
fn a_finding_blocks_the_plan_also_if_it_is_only_possible() {
    for verdict in [Verdict::Yes, Verdict::Unknown] {
        let finding = Finding {
            rule: "belay-x".into(),
            title: "x".into(),
            severity: Severity::Block,
            verdict,
            node: None,
            means: String::new(),
            fix: String::new(),
            evidence: Vec::new(),
            cases: Vec::new(),
            sources: Vec::new(),
            accepted: None,
            missing: Vec::new(),
            subjects: Vec::new(),
        };
        let refusal = plan(&facts(), std::slice::from_ref(&finding), &request()).unwrap_err();
        assert!(matches!(refusal, Refusal::Blocked(_)));
        let listed_as_possible =
            refusal.to_string().contains("cannot be ruled out, since facts are missing: x (belay-x)");
        assert_eq!(listed_as_possible, verdict == Verdict::Unknown, "{refusal}");
        assert!(matches!(made().ensure_still_valid(&facts(), &[finding]), Err(PlanError::Blocked(_))));
    }
}

#[test]
fn a_plan_is_stale_if_its_facts_changed_and_the_error_names_them() {
    let plan = made();
    assert!(plan.ensure_still_valid(&facts(), &[]).is_ok());
    let mut later = facts();
    later.taken_at = "2027-01-01T00:00:00Z".parse().unwrap();
    later.nodes[0].memory = None;
    assert!(plan.ensure_still_valid(&later, &[]).is_ok(), "age alone does not make a plan stale");
    let mut other = facts();
    other.cluster.as_mut().unwrap().id = "another".into();
    let error = plan.ensure_still_valid(&other, &[]).unwrap_err();
    assert!(error.to_string().contains("UID of kube-system"), "{error}");
    let mut edited = facts();
    edited.nodes[0].config.digest = Some(Digest::of(b"edited"));
    let error = plan.ensure_still_valid(&edited, &[]).unwrap_err();
    assert!(error.to_string().contains("the configuration on"), "{error}");
}

#[test]
fn the_way_back_depends_on_how_far_the_run_went() {
    let plan = made();
    let kinds = |reached| plan.inverse(reached).into_iter().map(|step| step.kind).collect::<Vec<_>>();
    use StepKind::{Cleanup, Gate, PutBack, Start, Stop, SwapBack};
    assert_eq!(kinds(Reached::Prepared), [Cleanup]);
    assert_eq!(kinds(Reached::Stopped), [SwapBack, Start, Gate, Cleanup]);
    assert_eq!(kinds(Reached::Started), [Stop, PutBack, Start, Gate, Cleanup]);
    let forward: Vec<String> = plan.steps().map(|step| step.id.clone()).collect();
    for step in plan.inverse(Reached::Started) {
        assert!(!forward.contains(&step.id), "{} occurs twice", step.id);
        assert!(step.deadline > Span::ZERO);
    }
}

proptest! {
    #[test]
    fn any_text_is_refused_or_is_a_plan_with_a_valid_digest(text in "\\PC{0,200}") {
        if let Ok(plan) = NodePlan::from_yaml(&text) {
            prop_assert_eq!(plan.content_digest(), plan.digest);
        }
    }

    #[test]
    fn a_larger_datastore_never_shortens_a_deadline(a in 0u64..1_000_000_000, b in 0u64..1_000_000_000) {
        let with = |size| {
            let mut facts = facts();
            facts.nodes[0].datastore.as_mut().unwrap().size = size;
            plan(&facts, &[], &request()).unwrap()
        };
        let (small, large) = (with(a.min(b)), with(a.max(b)));
        for (s, l) in small.steps().zip(large.steps()) {
            prop_assert!(s.deadline <= l.deadline, "{}", s.id);
        }
    }
}
