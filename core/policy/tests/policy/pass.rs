//! Tests what a pass decides.

use belay_checks::Knowledge;
use belay_plan::Goal;
use belay_policy::{Decision, History, Memory, PastRun, PolicyStatus, Refusal, Situation, State, Switch, decide};

use crate::given::{at, file_with, got_worse, read, tag, upgrade};

/// It is noon, and the window is at night.
fn situation(more: &str) -> Situation {
    let spec = format!("version: v1.36.3+k3s1\nwindow: {{startTime: '02:00', endTime: '05:00'}}\n{more}");
    Situation {
        policy: read(&file_with(&spec)).unwrap(),
        switch: Switch { enabled: true, paused_until: None },
        approval: None,
        history: History::default(),
        release: tag("1.36.3"),
        running: vec![tag("1.35.4")],
        channel: None,
        proposed_plan: None,
        now: at("2027-01-09T12:00Z"),
    }
}

fn decided(situation: Situation, memory: &mut Memory) -> (&'static str, State) {
    let decision = decide(situation, &Knowledge::embedded().unwrap().releases, memory);
    let kind = match &decision {
        Decision::Rest(_) => "rest",
        Decision::Later(..) => "download",
        Decision::Work(work) if work.permission.is_some() => "upgrade",
        Decision::Work(_) => "plan",
    };
    (kind, decision.status(memory).state)
}

#[test]
fn a_pass_upgrades_only_in_the_window_and_with_the_approval() {
    let (night, new) = (at("2027-01-09T03:00Z"), |situation| decided(situation, &mut Memory::default()));
    assert_eq!(new(situation("")), ("download", State::Waiting));
    assert_eq!(new(Situation { now: night, ..situation("") }), ("upgrade", State::Due));
    assert_eq!(new(Situation { now: night, ..situation("approval: true") }), ("plan", State::Due));
    assert_eq!(new(Situation { now: night, running: vec![tag("1.36.5")], ..situation("") }), ("rest", State::UpToDate));
    let switch = Switch { enabled: true, paused_until: Some(at("2027-02-01T00:00Z")) };
    assert_eq!(new(Situation { now: night, switch, ..situation("") }), ("rest", State::Waiting));
}

#[test]
fn a_refusal_stands_until_the_policy_changes() {
    let (mut memory, status) = (Memory::default(), PolicyStatus::new(State::Blocked, String::new()));
    memory.refusal = Some(Refusal { at: at("2027-01-09T03:00Z"), options: vec!["--to=v1.36.3+k3s1".into()], status });
    assert_eq!(decided(situation(""), &mut memory), ("plan", State::Blocked));
    assert_eq!(decided(situation("without: [a1]"), &mut memory), ("download", State::Waiting));
}

#[test]
fn a_worse_follow_up_holds_the_next_upgrade_until_it_is_accepted() {
    let after = |runs| {
        let situation = Situation { now: at("2027-01-09T03:00Z"), history: History(runs), ..situation("") };
        decided(situation, &mut Memory::default())
    };
    assert_eq!(after(vec![got_worse(upgrade("1.35.4", 1), false)]), ("rest", State::Blocked));
    assert_eq!(after(vec![got_worse(upgrade("1.35.4", 1), true)]), ("upgrade", State::Due));
    assert_eq!(after(vec![got_worse(upgrade("1.35.3", 1), false), upgrade("1.35.4", 2)]), ("upgrade", State::Due));
    assert_eq!(after(vec![got_worse(upgrade("1.35.4", 1), false), upgrade("1.35.4", 2)]), ("rest", State::Blocked));
    let back = PastRun { goal: Goal::Restore, gave_up: Some(tag("1.35.9")), ..upgrade("1.35.4", 2) };
    assert_eq!(after(vec![got_worse(upgrade("1.35.9", 1), false), back]), ("upgrade", State::Due));
}

#[test]
fn canaries_and_waves_are_among_the_options_that_an_approval_covers() {
    let options = |more| situation(more).policy.upgrade_options(jiff::civil::date(2027, 1, 9));
    assert_eq!(
        options("canary: [a3, site=office]\natOnce: 25%"),
        ["--canary=a3", "--canary=site=office", "--at-once=25%"]
    );
    assert_eq!(options("atOnce: 3"), ["--at-once=3"]);
}

#[test]
fn after_a_missing_fact_the_next_pass_plans_again_and_after_a_fault_it_does_not() {
    let night = Situation { now: at("2027-01-09T03:00Z"), ..situation("") };
    let Decision::Work(work) = decide(night, &Knowledge::embedded().unwrap().releases, &mut Memory::default()) else {
        panic!("no work")
    };
    let holds =
        |status| Refusal { at: work.situation.now, options: Vec::new(), status }.is_fresh(at("2027-01-09T03:15Z"));
    assert_eq!([work.waits_for_facts(Vec::new()), work.blocked("a fault", Vec::new())].map(holds), [false, true]);
}

#[test]
fn a_pause_holds_until_its_end_and_a_policy_that_is_off_for_ever() {
    let (before, end) = (at("2027-01-31T23:59Z"), at("2027-02-01T00:00Z"));
    let switch = Switch { enabled: true, paused_until: Some(end) };
    assert_eq!([before, end].map(|now| switch.why_inactive(now)), [Some("the policy is paused"), None]);
    assert_eq!(Switch { enabled: false, ..switch }.why_inactive(end), Some("the policy is disabled"));
}

#[test]
fn a_finding_that_was_accepted_under_its_earlier_title_stays_accepted() {
    let mut run = got_worse(upgrade("1.35.4", 1), true);
    run.aftermath.accepted = vec!["A site does not answer any more (shop.example)".into()];
    run.aftermath.follow_ups.done[0].worse = vec!["An Ingress route no longer responds (shop.example)".into()];
    assert_eq!(run.worse().count(), 0);
}

#[test]
fn an_acceptance_with_an_id_does_not_cover_another_id_with_the_same_text() {
    let mut run = got_worse(upgrade("1.35.4", 1), true);
    run.aftermath.accepted_ids = vec!["facts-missing/services".into()];
    run.aftermath.follow_ups.done[0].worse = vec!["Belay could not look: a timeout".into()];
    run.aftermath.accepted = run.aftermath.follow_ups.done[0].worse.clone();
    run.aftermath.follow_ups.done[0].worse_ids = vec!["facts-missing/services+pods".into()];
    assert_eq!(run.worse().count(), 1);
}

#[test]
fn an_acceptance_follows_the_rule_and_not_its_title() {
    let mut run = got_worse(upgrade("1.35.4", 1), false);
    run.aftermath.follow_ups.done[0].worse_ids = vec!["belay-since-k3s-restarts".into()];
    assert_eq!(run.worse().count(), 1);
    let mut by_id = run.clone();
    by_id.aftermath.accepted_ids = vec!["belay-since-k3s-restarts".into()];
    assert_eq!(by_id.worse().count(), 0);
    run.aftermath.accepted = vec!["K3s has ended by itself since the upgrade (n1)".into()];
    assert_eq!(run.worse().count(), 0, "an earlier version stored no ID");
}
