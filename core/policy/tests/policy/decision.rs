use belay_checks::{Candidate, Decision, Freeze, Schedule, Window};
use belay_facts::Span;
use belay_policy::PolicyStatus;
use jiff::civil::{Time, Weekday};
use jiff::tz::TimeZoneDatabase;
use jiff::{Timestamp, ToSpan as _};
use proptest::collection::vec;
use proptest::option::weighted;
use proptest::prelude::*;

use crate::given::{MANUAL, at, file_with, policy_of_manual, read, tag};

/// Clocks that change by an hour, by half an hour, by two hours, at midnight, and never.
const ZONES: [&str; 9] = [
    "Europe/Berlin",
    "America/New_York",
    "Australia/Lord_Howe",
    "Antarctica/Troll",
    "America/Havana",
    "America/Santiago",
    "Pacific/Chatham",
    "Asia/Kathmandu",
    "UTC",
];
const DAY: i64 = 86_400;

fn seen_at(first_seen: Timestamp) -> Candidate {
    Candidate { release: tag("1.36.5"), first_seen, paused_until: None, last_start: None, lacks_approval: false }
}

fn says(policy: &str, candidate: &Candidate, now: &str) -> String {
    let schedule = read(policy).unwrap().schedule;
    match schedule.may_start(candidate, at(now)) {
        Decision::Go { until } => {
            format!("goes until {}", until.map_or("any time".into(), |at| schedule.local_time(at)))
        }
        Decision::Wait { obstacles, next } => PolicyStatus::waiting(&schedule, &obstacles, next).says,
    }
}

#[test]
fn the_policy_of_the_manual_says_what_the_manual_shows() {
    let says = |now| says(policy_of_manual(), &seen_at(at("2026-12-22T06:00Z")), now);
    assert_eq!(says("2026-12-25T07:00Z"), MANUAL.lines().find(|line| line.starts_with("waiting:")).unwrap());
    assert_eq!(says("2027-01-09T00:59:59Z"), "waiting: outside the maintenance window. Next: Sat 2027-01-09 02:00");
    assert_eq!(says("2027-01-09T01:00Z"), "goes until Sat 2027-01-09 05:00");
    assert_eq!(says("2027-01-09T04:00Z"), "waiting: outside the maintenance window. Next: Sun 2027-01-10 02:00");
}

#[test]
fn each_window_has_one_run_and_without_one_each_day() {
    let ran = Candidate { last_start: Some(at("2027-01-09T01:05Z")), ..seen_at(at("2026-01-01T00:00Z")) };
    assert_eq!(
        says(policy_of_manual(), &ran, "2027-01-09T03:00Z"),
        "waiting: a run already took place in this maintenance window. Next: Sun 2027-01-10 02:00"
    );
    assert_eq!(
        says(&file_with("channel: stable"), &ran, "2027-01-09T03:00Z"),
        "waiting: the last run started less than a day ago. Next: Sun 2027-01-10 01:15 UTC"
    );
}

#[test]
fn a_window_that_the_clocks_skip_opens_a_week_later() {
    let policy = file_with(
        "version: 1.36.5\nwindow: {days: [sun], startTime: '02:00', endTime: '02:45', timeZone: Europe/Berlin}",
    );
    assert_eq!(
        says(&policy, &seen_at(at("2027-01-01T00:00Z")), "2027-03-21T12:00Z"),
        "waiting: outside the maintenance window. Next: Sun 2027-04-04 02:00"
    );
}

#[test]
fn a_freeze_without_end_has_no_next_start() {
    let policy = file_with("version: 1.36.5\nfreeze: [{from: 2027-01-01, to: 9999-12-31}]");
    assert_eq!(
        says(&policy, &seen_at(at("2027-01-01T00:00Z")), "2027-03-21T12:00Z"),
        "waiting: frozen until 9999-12-31. Next: never"
    );
}

/// Judges a moment as a person does, with a calendar and the clock on the wall.
fn is_allowed(schedule: &Schedule, candidate: &Candidate, at: Timestamp) -> bool {
    let wall = schedule.zone.to_datetime(at);
    let is_open = schedule.window.as_ref().is_none_or(|Window { days, start, end }| {
        let opened_today = days.contains(&wall.weekday()) && wall.time() >= *start;
        if start < end {
            opened_today && wall.time() < *end
        } else {
            opened_today || days.contains(&wall.weekday().previous()) && wall.time() < *end
        }
    });
    is_open
        && !schedule.freezes.iter().any(|freeze| (freeze.from..=freeze.to).contains(&wall.date()))
        && at >= candidate.first_seen + schedule.minimum_age.duration()
        && candidate.paused_until.is_none_or(|until| at >= until)
}

fn clocks_change_near(schedule: &Schedule, at: Timestamp) -> bool {
    schedule.zone.to_offset(at - 5.hours()) != schedule.zone.to_offset(at + 5.hours())
}

prop_compose! {
    fn windows()(days in vec(1..=7_i8, 1..12), start in prop_oneof![-120..240, 0..1440], length in prop_oneof![15..180, 15..=1440]) -> Window {
        let days = days.into_iter().map(|day| Weekday::from_monday_one_offset(day).unwrap()).collect();
        let time = |minutes: i32| Time::midnight() + minutes.minutes();
        Window { days, start: time(start), end: time(start + length) }
    }
}

prop_compose! {
    /// Two of three moments are near a change of the clocks.
    fn cases()(
        zone in proptest::sample::select(&ZONES[..]),
        day in 0..1500_i64,
        from_change in prop_oneof![-DAY / 8..DAY / 8, -7 * DAY..0, 0..180 * DAY],
        window in weighted(0.9, windows()),
        freezes in vec((-10..15_i64, 0..8_i64), 0..4),
        (age, minimum_age) in (0..30 * DAY, 0..10 * DAY),
        pause in weighted(0.2, -5 * DAY..5 * DAY),
        last_start in weighted(0.2, 0..DAY),
    ) -> (Schedule, Candidate, Timestamp) {
        let zone = TimeZoneDatabase::bundled().get(zone).unwrap();
        let some_day = at("2026-01-01T00:00Z") + (day * DAY).seconds();
        let now = zone.following(some_day).next().map_or(some_day, |change| change.timestamp()) + from_change.seconds();
        let date = |days: i64| zone.to_datetime(now).date() + days.days();
        let freezes = freezes.iter().map(|(from, days)| Freeze { from: date(*from), to: date(from + days), why: None });
        let (freezes, minimum_age) = (freezes.collect(), Span::seconds(minimum_age.unsigned_abs()));
        let candidate = Candidate {
            paused_until: pause.map(|pause| now + pause.seconds()),
            last_start: last_start.map(|ago| now - ago.seconds()),
            ..seen_at(now - age.seconds())
        };
        (Schedule { minimum_age, window, freezes, zone }, candidate, now)
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 10_000, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn it_starts_only_when_allowed_and_at_each_next((schedule, candidate, now) in cases()) {
        let start = match schedule.may_start(&candidate, now) {
            Decision::Go { .. } => now,
            Decision::Wait { next, .. } => next.unwrap(),
        };
        let Decision::Go { until } = schedule.may_start(&candidate, start) else {
            return Err(TestCaseError::fail(format!("it does not go at {start}")));
        };
        let until = until.unwrap_or(start + 240.hours());
        for moment in start.series(15.minutes()).take_while(|at| *at < until).chain([start, until - 1.second()]) {
            prop_assert!(is_allowed(&schedule, &candidate, moment), "it may stop K3s at {moment}");
        }
        let passes = start.series(-15.minutes()).skip(1).take_while(|at| *at >= now);
        for pass in passes.filter(|pass| is_allowed(&schedule, &candidate, *pass)) {
            let has_reason = candidate.last_start.is_some() || clocks_change_near(&schedule, pass);
            prop_assert!(has_reason, "it waits until {start}, and could go at {pass}");
        }
        let unapproved = schedule.may_start(&Candidate { lacks_approval: true, ..candidate }, start);
        prop_assert!(matches!(unapproved, Decision::Wait { .. }), "it goes without its approval");
    }
}
