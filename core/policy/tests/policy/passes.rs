use belay_checks::Wanted;
use belay_engine::{ClusterEnd, EndState};
use belay_plan::Goal;
use belay_policy::{Allowance, History, Memory, PastRun, PolicyStatus, Situation, State};
use jiff::ToSpan as _;

use crate::given::{at, file_with, read, tag};

fn allowance(target: &str) -> Allowance {
    Allowance {
        target: tag(target),
        given: at("2027-01-09T01:00Z"),
        until: Some(at("2027-01-09T04:00Z")),
        boot: "first".into(),
        approval: None,
    }
}

fn after_run(to: &str, target: &str, end: EndState) -> History {
    History(vec![PastRun {
        from: tag("1.35.4"),
        id: "run".into(),
        goal: Goal::Upgrade,
        to: tag(to),
        end: Some(ClusterEnd::Whole(end)),
        needs_human: end == EndState::NeedsHuman,
        failure: None,
        gave_up: (end == EndState::Restored).then(|| tag(to)),
        allowance: Some(allowance(target)),
        binaries: Default::default(),
        has_add_ons: Some(true),
        left_unhealthy: None,
        left_changed: Vec::new(),
        is_regular: false,
        aftermath: Default::default(),
        code: None,
    }])
}

#[test]
fn a_run_stops_k3s_only_in_its_window_and_before_a_boot() {
    let may = |now, boot| allowance("1.36.5").may_stop_k3s(at(now), boot);
    assert!(may("2027-01-09T03:59Z", "first"));
    assert!(!may("2027-01-09T04:00Z", "first") && !may("1970-01-01T00:00Z", "first"));
    assert!(!may("2027-01-09T01:05Z", "second"));
    assert!(Allowance { until: None, ..allowance("1.36.5") }.may_stop_k3s(at("2028-01-01T00:00Z"), "second"));
}

#[test]
fn a_hop_that_went_back_holds_its_target_until_the_cluster_is_past_it() {
    let history = after_run("1.35.9", "1.36.5", EndState::Restored);
    let holds = |release, running| history.went_back(&tag(release), &[tag(running)]).is_some();
    assert!(holds("1.35.9", "1.34.1") && holds("1.36.5", "1.34.1"));
    assert!(!holds("1.35.10", "1.34.1") && !holds("1.36.5", "1.35.9"));
}

#[test]
fn a_release_that_no_node_runs_after_its_commit_went_back() {
    let history = after_run("1.36.5", "1.36.5", EndState::Committed);
    assert!(history.went_back(&tag("1.36.5"), &[tag("1.36.3")]).is_some());
    // An old agent has joined.
    assert!(history.went_back(&tag("1.36.5"), &[tag("1.36.3"), tag("1.36.5")]).is_none());
}

#[test]
fn only_hops_and_attempts_wait_for_the_next_window() {
    let waits = |to, end, release| after_run(to, "1.36.5", end).last_start(&tag(release)).is_some();
    assert!(waits("1.35.9", EndState::Committed, "1.36.6") && waits("1.36.5", EndState::Unchanged, "1.36.5"));
    assert!(!waits("1.36.5", EndState::Restored, "1.36.6"));
}

#[test]
fn the_age_counts_for_each_channel_from_its_first_sight() {
    let (mut memory, first, later) = (Memory::default(), at("2027-01-01T00:00Z"), at("2027-01-05T00:00Z"));
    let mut see = |channel: &str, now| memory.see(&Wanted::Channel(channel.into()), &tag("1.36.5"), now);
    assert_eq!([see("latest", first), see("latest", later), see("stable", later)], [first, first, later]);
}

#[test]
fn an_outage_is_told_once_and_only_if_it_lasts() {
    let mut memory = Memory::default();
    let mut tells = |hour: i32, state| {
        memory.note_pass(PolicyStatus::new(state, format!("at {hour}")), at("2027-01-01T00:00Z") + hour.hours());
        memory.news().cloned().map(|news| memory.told = Some(news)).is_some()
    };
    assert!(tells(0, State::Waiting) && !tells(1, State::NoAnswer) && !tells(2, State::Waiting));
    assert!(!tells(3, State::NoAnswer) && !tells(8, State::NoAnswer));
    assert!(tells(9, State::NoAnswer) && !tells(10, State::NoAnswer) && tells(11, State::Waiting));
}

#[test]
fn a_run_needs_a_human_until_a_later_one_commits() {
    let mut history = after_run("1.36.5", "1.36.5", EndState::NeedsHuman);
    assert!(history.unfinished().is_some());
    history.0.extend(after_run("1.36.5", "1.36.5", EndState::Committed).0);
    assert_eq!(history.unfinished(), None);
}

#[test]
fn only_the_step_into_a_minor_that_the_tables_lack_needs_an_approval() {
    let releases = belay_checks::Knowledge::embedded().unwrap().releases;
    let needs = |running: &[&str], release| {
        let running: Vec<_> = running.iter().map(|it| tag(it)).collect();
        belay_policy::enters_unknown_minor(&releases, &running, &tag(release))
    };
    assert!(needs(&["1.37.3"], "1.38.0") && needs(&["1.38.4"], "1.39.1"));
    assert!(!needs(&["1.36.6"], "1.37.9") && !needs(&["1.38.0"], "1.38.1"));
    // The next hop is of a known minor.
    assert!(!needs(&["1.36.6"], "1.38.0"));
    // The window closed after the server.
    assert!(!needs(&["1.37.3", "1.38.0"], "1.38.0"));
}

#[test]
fn a_download_before_the_window_is_made_once_for_each_hop_and_hourly_while_it_fails() {
    let (release, running) = (tag("1.36.6"), vec![tag("1.34.1")]);
    let failed = belay_policy::EarlyDownload {
        at: at("2027-01-01T00:00Z"),
        release: release.clone(),
        running: running.clone(),
        got: None,
    };
    assert!(failed.settles(&release, &running, at("2027-01-01T00:45Z")));
    let later = at("2027-01-01T01:00Z");
    assert!(!failed.settles(&release, &running, later));
    let done = belay_policy::EarlyDownload { got: Some(tag("1.35.9")), ..failed };
    assert!(done.settles(&release, &running, later));
    assert!(!done.settles(&release, &[tag("1.35.9")], later) && !done.settles(&tag("1.36.7"), &running, later));
}

fn rebooting(spec: &str, history: History, now: &str) -> Situation {
    let window = "channel: stable\nwindow: {startTime: '01:00', endTime: '04:00'}";
    Situation {
        policy: read(&file_with(&format!("{window}\n{spec}"))).unwrap(),
        switch: Default::default(),
        approval: None,
        history,
        release: tag("1.36.5"),
        running: vec![tag("1.36.5")],
        channel: None,
        proposed_plan: None,
        now: at(now),
    }
}

#[test]
fn a_reboot_needs_its_key_and_a_window_without_another_run() {
    let may = |spec, history, now| rebooting(spec, history, now).may_reboot().map(|it| it.until.unwrap());
    let (none, upgraded) = (History::default, || after_run("1.36.5", "1.36.5", EndState::Committed));
    assert_eq!(may("reboot: true", none(), "2027-01-09T02:00Z"), Some(at("2027-01-09T04:00Z")));
    assert_eq!(may("reboot: false", none(), "2027-01-09T02:00Z"), None);
    assert_eq!(may("reboot: true", none(), "2027-01-09T04:00Z"), None);
    assert_eq!(may("reboot: true\nfreeze: [{from: 2027-01-09, to: 2027-01-09}]", none(), "2027-01-09T02:00Z"), None);
    assert_eq!(may("reboot: true", upgraded(), "2027-01-09T02:00Z"), None);
    assert_eq!(may("reboot: true", upgraded(), "2027-01-10T02:00Z"), Some(at("2027-01-10T04:00Z")));
    assert_eq!(read(&file_with("channel: stable\nupdate: true")).unwrap_err().0, 5);
}

#[test]
fn a_reboot_does_not_hide_the_last_attempt_at_a_release() {
    let mut history = after_run("1.36.5", "1.36.5", EndState::Unchanged);
    let later = Allowance { given: at("2027-01-10T01:00Z"), ..allowance("1.36.5") };
    history.0.push(PastRun { goal: Goal::Reboot, to: tag("1.36.4"), allowance: Some(later), ..history.0[0].clone() });
    assert_eq!(history.last_start(&tag("1.36.5")), Some(at("2027-01-09T01:00Z")));
}
