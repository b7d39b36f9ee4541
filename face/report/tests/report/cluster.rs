//! Tests the report of a run on several nodes, in every form.

use belay_engine::{EndState, Event};
use belay_facts::{RollbackMode, Span};
use belay_plan::StepKind;
use belay_report::{NodeReport, Report, Style};
use jiff::SignedDuration;

use crate::story::{self, Story};

/// The story of another node, which ends `later` seconds later.
fn on(node: &str, later: i64, mut story: Story) -> Story {
    for record in story.records.iter_mut().skip(1) {
        record.at += SignedDuration::from_secs(later);
    }
    let renamed = |text: String| text.replace("\"n1", &format!("\"{node}"));
    story.plan = serde_json::from_str(&renamed(serde_json::to_string(&story.plan).unwrap())).unwrap();
    story.records = serde_json::from_str(&renamed(serde_json::to_string(&story.records).unwrap())).unwrap();
    story
}

fn report_with(stories: &[Story], change: impl Fn(&mut NodeReport)) -> Report {
    let mut nodes: Vec<NodeReport> = stories
        .iter()
        .map(|it| NodeReport::from_journal(&it.plan, &it.records, &format!("<b>{}", it.plan.node())))
        .collect();
    nodes.iter_mut().for_each(change);
    stories[0].report_of_cluster(nodes)
}

/// The first node is the only server.
fn report(stories: &[Story]) -> Report {
    report_with(stories, |node| {
        if node.node != "n1" {
            node.way_back.class = RollbackMode::Swap;
        }
    })
}

fn text(report: &Report) -> String {
    belay_report::text(report, Style { width: 400, ..Style::default() }, None)
}

/// Regression: K3s was down after a kill, and the report said "API gap none seen".
#[test]
fn an_interrupted_run_claims_no_gap_and_names_the_guard() {
    let killed = text(&report(&[story::open(), on("a1", 0, Story::begin())]));
    assert!(killed.contains("API not measured\n"), "{killed}");
    assert!(killed.contains("n1 rolls back automatically 3 min 30 s after the interruption"), "{killed}");
    let mut server = story::resumed();
    let end = server.records.pop().unwrap();
    server.measured(&[(20_000, 5_000)]);
    server.records.push(end);
    let resumed = text(&report(&[server, on("a1", 0, story::committed())]));
    assert!(resumed.contains("API at least 5.0 s"), "{resumed}");
}

#[test]
fn only_a_guard_that_would_go_back_is_named() {
    let is_named = |until| {
        let mut story = Story::begin();
        story.forward(until);
        story.report().nodes[0].watchdog_warning().is_some()
    };
    let before = [
        StepKind::ArmGuard,
        StepKind::Stop,
        StepKind::SaveRollbackCopy,
        StepKind::Gate,
        StepKind::Soak,
        StepKind::Commit,
    ];
    assert_eq!(before.map(is_named), [false, false, true, true, false, false]);
}

#[test]
fn a_release_that_never_ran_is_not_blamed() {
    let report = report(&[story::committed(), on("a1", 500, story::refused_at_the_stop())]);
    let cause = "Cause: Could not stop K3s: the cordon is gone.";
    let headline =
        "On a1, the upgrade to v1.36.3+k3s1 failed and was rolled back. a1 runs v1.35.4+k3s1 and is healthy.";
    assert_eq!(report.verdict, format!("{headline} 1 of 2 nodes runs v1.36.3+k3s1. {cause}"));
    let alone = story::refused_at_the_stop();
    let headline = "Upgrade to v1.36.3+k3s1 failed and was rolled back. n1 runs v1.35.4+k3s1 and is healthy.";
    assert_eq!(alone.report().verdict, format!("{headline} {cause}"));
}

#[test]
fn the_command_for_the_rest_keeps_the_drain() {
    let report = report_with(&[story::committed(), on("a1", 500, story::kubelet_no())], |node| {
        let step = &mut node.steps[0];
        (step.kind, step.deadline) = (Some(StepKind::Drain), Some(Span::seconds(45)));
    });
    assert!(text(&report).contains(" belay upgrade --to v1.36.3+k3s1 --drain=45s\n"), "{:?}", report.next);
}

#[test]
fn a_node_that_went_back_decides_sign_headline_and_next() {
    let report = report(&[story::committed(), on("a1", 500, story::kubelet_no())]);
    assert_eq!((report.exit_code, report.result, report.state()), (Some(3), Some("halted"), Some(EndState::Restored)));
    assert_eq!(serde_json::json!(report)["nodes"], serde_json::json!(["n1", "a1"]));
    let headline = "On a1, the upgrade to v1.36.3+k3s1 failed and was rolled back. a1 runs v1.35.4+k3s1 and is healthy. \
                    1 of 2 nodes runs v1.36.3+k3s1.";
    let cause = "After K3s started: The node's lease was not renewed within 30 s of the start, although the API server \
                 is ready.";
    assert_eq!(report.verdict, format!("{headline} Cause: {cause}"));
    let text = text(&report);
    assert!(text.starts_with(&format!("↩ {headline}\n")), "{text}");
    assert!(text.contains("Downtime  API 8.1 s\n") && text.contains("took 9 min 35 s"), "{text}");
    assert!(text.contains("✗ a1: health check \"Kubelet\" [kubelet] failed"), "{text}");
    assert!(text.contains("options as before:\n            belay upgrade --to v1.36.3+k3s1\n"), "{text}");
    let markdown = belay_report::markdown(&report);
    assert!(markdown.contains(headline) && markdown.contains("| a1: Run health checks | failed |"), "{markdown}");
    let junit = belay_report::junit(&report).unwrap();
    assert!(junit.contains("classname=\"belay.a1\"") && junit.contains(" type=\"restored\">"), "{junit}");
}

/// Regression: such a run ended with "✓ 3 of 4 nodes run …" and "Next: nothing."
#[test]
fn a_node_that_needs_a_human_comes_before_all_others() {
    let report = report(&[story::committed(), on("a1", 100, story::kubelet_no()), on("a2", 100, story::needs_human())]);
    assert_eq!((report.exit_code, report.state()), (Some(4), Some(EndState::NeedsHuman)));
    let text = text(&report);
    assert!(
        text.starts_with("✗ a2 needs manual intervention.") && text.contains("affected: a1 (rolled back)."),
        "{text}"
    );
    assert!(text.contains("Next      Restore the previous token") && text.contains("K3s may be down on a2."), "{text}");
    assert!(belay_report::html(&report).contains("<header class=\"bad\">"));
}

#[test]
fn a_run_is_open_while_one_node_is() {
    let mut waits = Story::begin();
    waits.forward(StepKind::Baseline);
    let report = report(&[story::committed(), on("a1", 0, waits), on("a2", 100, story::open())]);
    assert_eq!((report.end.as_ref(), report.exit_code, report.result), (None, None, None));
    let says = "interrupted on a2 at the step \"Replace the binary\". It is not finished. 1 of 3 nodes runs";
    assert!(report.verdict.contains(says), "{}", report.verdict);
    assert!(report.next[1].starts_with("K3s may be down"), "{:?}", report.next);
}

#[test]
fn the_page_has_a_lane_the_steps_and_the_log_of_each_node() {
    let agents = (1..20).map(|number| on(&format!("a{number}"), number * 100, story::committed()));
    let report = report(&std::iter::once(story::committed()).chain(agents).collect::<Vec<_>>());
    assert_eq!(
        report.verdict,
        "Upgrade to v1.36.3+k3s1 succeeded. 20 of 20 nodes run v1.36.3+k3s1 and passed all health checks."
    );
    assert!(report.title().ends_with("on n1, a1, a2 and 17 more"));
    let page = belay_report::html(&report);
    assert_eq!(page.matches("<g class=\"lane\">").count(), 20);
    for part in ["id=\"node19-steps\"", "id=\"node19-gates\"", "<code>a19.swap</code>", "&lt;b&gt;a19"] {
        assert_eq!(page.matches(part).count(), 1, "{part}");
    }
}

/// Three servers that end 100 s after each other, with these outages as start and length in seconds.
fn client_gap(outages: [&[(u64, u64)]; 3], expected: Span) -> String {
    let server = |(index, outages): (usize, &[(u64, u64)])| {
        let mut story = story::committed();
        let end = story.records.pop().unwrap();
        story.records.retain(|record| !matches!(record.event, Event::Measured { .. }));
        story.measured(&outages.iter().map(|(from, gap)| (from * 1000, gap * 1000)).collect::<Vec<_>>());
        story.records.push(end);
        on(&format!("n{}", index + 1), i64::try_from(index).unwrap() * 100, story)
    };
    let stories: Vec<Story> = outages.into_iter().enumerate().map(server).collect();
    let report = report_with(&stories, |node| {
        (node.way_back.class, node.expect.api_gap) = (RollbackMode::Member, expected);
    });
    report.client_gap.unwrap().figure()
}

#[test]
fn a_client_notices_only_the_time_in_which_no_server_answers() {
    assert_eq!(client_gap([&[(20, 9)], &[(120, 6)], &[]], Span::ZERO), "none");
    assert_eq!(client_gap([&[(20, 9)], &[(22, 9)], &[(10, 15)]], Span::ZERO), "3.0 s");
    assert_eq!(client_gap([&[(20, 9)], &[(120, 6)], &[(220, 7)]], Span::ZERO), "none seen");
}

#[test]
fn the_outage_of_servers_without_a_majority_counts_once() {
    assert_eq!(client_gap([&[(20, 9)], &[(21, 9), (120, 6)], &[]], Span::seconds(10)), "16.0 s");
}

#[test]
fn an_interrupted_run_claims_no_gap_and_counts_its_resume_once() {
    let stories = [story::resumed(), on("a1", 0, story::resumed())];
    let report = report_with(&stories, |node| {
        node.api.outages.clear();
        // A guard that has acted raises the generation of its own node only.
        node.resumes[0].generation += u64::from(node.node == "n1");
    });
    assert_eq!((report.client_gap.unwrap().figure().as_str(), report.resumes.len()), ("not measured", 1));
}

#[test]
fn markdown_keeps_mentions_and_links_as_text() {
    let mut report = report(&[story::committed()]);
    report.headline = "@channel [l](http://e)".into();
    let markdown = belay_report::markdown(&report);
    assert!(markdown.contains("@\u{200b}channel [l]\u{200b}(http://e)"), "{markdown}");
}

#[test]
fn the_page_names_the_binary_of_each_processor_once() {
    let stories = [story::committed(), on("a1", 0, story::committed()), on("a2", 0, story::committed())];
    let report = report_with(&stories, |node| {
        if node.node != "n1" {
            (node.artifacts[0].arch, node.artifacts[0].sha256) = ("arm64".into(), belay_facts::Digest::of(b"arm"));
        }
    });
    assert_eq!(belay_report::html(&report).matches(">arm64<").count(), 1);
}

/// A chart can wait for the last server.
#[test]
fn an_add_on_that_arrives_with_a_later_node_is_not_left_open() {
    let leaving = |open| {
        let mut story = story::committed();
        for record in &mut story.records {
            if let Event::Outcome { step, proof, .. } = &mut record.event
                && step == "n1.soak"
            {
                *proof = serde_json::json!({ "left-open": &open });
            }
        }
        story
    };
    let chart = || vec![serde_json::json!({ "what": "add-on", "name": "traefik", "says": "old", "next": "wait" })];
    let reasons = |first, second| {
        let report = report(&[leaving(first), on("n2", 500, leaving(second))]);
        [&report.end, &report.nodes[0].end, &report.nodes[1].end].map(|end| end.clone().unwrap().why)
    };
    assert_eq!(reasons(chart(), vec![]), reasons(vec![], vec![]));
    assert_eq!(reasons(chart(), chart()).map(|why| why.contains("left open")), [true, false, true]);
}
