//! Tests what a cluster publishes, and what a follower makes of it.

use belay_engine::{ClusterEnd, EndState};
use belay_facts::{Digest, Since, Span};
use belay_plan::Goal;
use belay_policy::{ChannelFile, History, PastRun};
use proptest::prelude::*;

use crate::given::{at, got_worse, tag, upgrade};

/// With `publishAfter: 3d`, on this day of January.
fn published(runs: &[PastRun], day: u8) -> ChannelFile {
    let now = at(&format!("2027-01-{day:02}T00:00Z"));
    ChannelFile::of_history(&History(runs.to_vec()), &[], Span::seconds(3 * 86_400), now)
}

fn newest(runs: &[PastRun], day: u8) -> Option<String> {
    published(runs, day).release_for(&tag("1.36.0")).map(ToString::to_string)
}

#[test]
fn a_release_is_published_after_its_time_with_its_digest() {
    let runs = [upgrade("1.36.2", 1), upgrade("1.36.3", 10)];
    assert_eq!(newest(&runs[..1], 3), None);
    assert_eq!(newest(&runs, 12).unwrap(), "v1.36.2+k3s1");
    assert_eq!(newest(&runs, 13).unwrap(), "v1.36.3+k3s1");
    assert!(published(&runs, 13).to_text().contains(&Digest::of(b"1.36.3").to_string()));
    assert_eq!(published(&runs, 13).to_text(), published(&runs, 30).to_text());
}

#[test]
fn new_errors_that_an_earlier_version_stored_as_worse_hold_nothing() {
    let mut runs = [got_worse(upgrade("1.36.3", 1), false)];
    runs[0].aftermath.follow_ups.done[0].worse = vec!["K3s logs errors that the old version never logged (n1)".into()];
    assert_eq!(newest(&runs, 20).unwrap(), "v1.36.3+k3s1");
    assert_eq!(History(runs.to_vec()).worse_since_upgrade(), None);
}

#[test]
fn a_release_that_has_not_proven_itself_is_never_published() {
    let good = || upgrade("1.36.3", 1);
    let mut unseen = good();
    unseen.aftermath.follow_ups.after = vec![Span::seconds(600)];
    let taken_back = PastRun { goal: Goal::Restore, gave_up: Some(tag("1.36.3")), ..upgrade("1.36.2", 9) };
    for (why, runs) in [
        ("went back", vec![PastRun { end: Some(ClusterEnd::Whole(EndState::Restored)), ..good() }]),
        ("an agent went back", vec![PastRun { end: Some(ClusterEnd::Halted), ..good() }]),
        (
            "an add-on did not arrive, and an agent came later",
            vec![PastRun { has_add_ons: Some(false), ..good() }, good()],
        ),
        ("got worse", vec![got_worse(good(), false)]),
        ("got worse, and came to one more agent", vec![got_worse(good(), false), upgrade("1.36.3", 2)]),
        ("went back on one more agent", vec![good(), PastRun { end: None, gave_up: Some(tag("1.36.3")), ..good() }]),
        ("taken back by hand", vec![good(), PastRun { from: tag("1.36.2"), ..upgrade("1.36.4", 19) }]),
        ("its follow-up is missing", vec![unseen.clone()]),
        ("replaced without its follow-up", vec![unseen, upgrade("1.36.4", 19)]),
        ("taken back", vec![good(), taken_back]),
        ("replaced too early", vec![good(), got_worse(upgrade("1.36.4", 2), false)]),
    ] {
        assert_eq!(newest(&runs, 20), None, "{why}");
    }
    assert!(newest(&[got_worse(good(), true)], 20).is_some());
    let by_hand =
        ChannelFile::of_history(&History(vec![good()]), &[tag("1.36.2")], Span::ZERO, at("2027-02-01T00:00Z"));
    assert_eq!(by_hand.release_for(&tag("1.36.0")), None);
}

#[test]
fn a_failed_gitops_object_holds_a_release_until_a_follow_up_finds_it_healthy() {
    let left_unhealthy = Some(format!("{} (HelmRelease shop/till)", Since::UNHEALTHY_OBJECTS));
    let mut run = PastRun { left_unhealthy, ..upgrade("1.36.3", 1) };
    assert_eq!(newest(std::slice::from_ref(&run), 20), None);
    run = got_worse(run, false);
    run.aftermath.follow_ups.done[0].worse.clear();
    assert_eq!(newest(&[run], 20).unwrap(), "v1.36.3+k3s1");
}

#[test]
fn an_application_that_its_owner_broke_delays_the_publication_and_nothing_else() {
    let web = belay_facts::UnhealthyObject { name: "Deployment shop/web".into(), says: String::new() };
    let mut run = PastRun { left_changed: vec![web.clone()], ..upgrade("1.36.3", 1) };
    assert_eq!(History(vec![run.clone()]).worse_since_upgrade(), None);
    for changed in [vec![web], vec![]] {
        assert_eq!(newest(std::slice::from_ref(&run), 20), None);
        let at = jiff::Timestamp::UNIX_EPOCH;
        run.aftermath.follow_ups.done.push(belay_engine::FollowUp {
            after: belay_facts::Span::ZERO,
            at,
            worse: vec![],
            noticed: vec![],
            changed,
            worse_ids: Vec::new(),
        });
    }
    assert_eq!(newest(&[run], 20).unwrap(), "v1.36.3+k3s1");
}

#[test]
fn a_cluster_that_is_down_withdraws_but_adds_nothing() {
    let (first, second) = (upgrade("1.36.2", 1), upgrade("1.36.3", 10));
    let (one, both) = (published(std::slice::from_ref(&first), 20), published(&[first.clone(), second.clone()], 20));
    assert_eq!(one.clone().without_withdrawn(&History(vec![first.clone(), second.clone()])), one);
    assert_eq!(both.without_withdrawn(&History(vec![first, got_worse(second, false)])), one);
}

#[test]
fn a_follower_takes_one_minor_version_at_a_time() {
    let file = published(&[upgrade("1.35.4", 1), upgrade("1.35.9", 5), upgrade("1.36.3", 10)], 20);
    for (runs, takes) in [("1.32.1", "1.35.4"), ("1.34.1", "1.35.9"), ("1.35.4", "1.36.3"), ("1.37.1", "1.36.3")] {
        assert_eq!(file.release_for(&tag(runs)), Some(&tag(takes)), "from {runs}");
    }
}

#[test]
fn a_file_is_read_with_other_line_ends_and_later_fields() {
    let file = published(&[upgrade("1.36.3", 1)], 20);
    let text = format!("\u{feff}{}", file.to_text().replace('\n', "\r\n").replace("\"since", "\"new\": 1, \"since"));
    assert_eq!(ChannelFile::read(&text), Ok(file.clone()));
    assert!(ChannelFile::read(&file.to_text().replace("/v1", "/v2")).unwrap_err().contains("`channel/v2`"));
    assert!(ChannelFile::read("{}").unwrap_err().contains("lacks"));
}

proptest! {
    #[test]
    fn a_file_that_is_cut_short_is_refused(cut: prop::sample::Index) {
        let text = published(&[upgrade("1.36.2", 1), upgrade("1.36.3", 10)], 20).to_text();
        let rest: String = text.chars().take(cut.index(text.trim_end().len())).collect();
        prop_assert!(ChannelFile::read(&rest).is_err());
    }
}
