use std::io::Write;
use std::sync::{Arc, Mutex};

use belay_engine::{Event, Verdict};
use belay_plan::Plan;
use belay_report::Style;

use super::*;
use crate::story;

#[derive(Clone, Default)]
struct Captured(Arc<Mutex<Vec<u8>>>);

impl Write for Captured {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        self.0.lock().unwrap().extend_from_slice(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}

fn plain(story: &story::Story, style: Style) -> String {
    let captured = Captured::default();
    let mut display =
        Display::with_screen(&Plan::of_one(story.plan.clone()), style, Screen::Plain(Box::new(captured.clone())));
    story.records.iter().for_each(|record| display.event(story.plan.node(), record));
    let written = captured.0.lock().unwrap().clone();
    String::from_utf8(written).unwrap().replace(&story.plan.id, "2026-11-23-3fa9")
}

/// The default style of the command line, on a narrow terminal.
fn brief() -> Style {
    Style { brief: true, width: 80, ..Style::default() }
}

fn live(story: &story::Story, style: Style) -> String {
    let mut lines = RecordLines::new(&story.plan, style);
    let shown: Vec<String> = story.records.iter().flat_map(|record| lines.live(record)).collect();
    shown.join("\n").replace(&story.plan.id, "2026-11-23-3fa9")
}

/// Compares the text with a golden file. `BELAY_GOLDEN=write cargo test` rewrites the file; review the difference
/// before you commit it.
fn assert_golden(name: &str, text: &str) {
    let path = format!("{}/src/display/golden/{name}.txt", env!("CARGO_MANIFEST_DIR"));
    if std::env::var("BELAY_GOLDEN").is_ok_and(|value| value == "write") {
        std::fs::write(&path, text).unwrap();
    }
    let golden = std::fs::read_to_string(&path).unwrap();
    assert!(golden == text, "{path} differs; the text is now:\n{text}");
}

#[test]
fn plain_lines_of_a_run_that_goes_back() {
    assert_golden("plain", &plain(&story::kubelet_no(), Style::default()));
}

#[test]
fn brief_log_of_a_run_that_goes_back() {
    assert_golden("plain-brief", &plain(&story::kubelet_no(), brief()));
}

#[test]
fn a_brief_log_has_a_line_for_each_step_and_the_cause_once() {
    let story = story::committed();
    let steps = story.records.iter().filter(|it| matches!(it.event, Event::Outcome { .. })).count();
    assert_eq!(plain(&story, brief()).lines().count(), steps + 1, "the title and the steps; the summary has the end");
    let mut story = story::kubelet_no();
    for record in &mut story.records {
        if let Event::Outcome { fault: Some(fault), .. } = &mut record.event {
            fault.message += " Its log says: no room";
        }
    }
    let shown = plain(&story, brief());
    assert!(shown.contains("16:40:57   Its log says: no room\n"), "{shown}");
    assert_eq!(shown.matches("lease was not renewed").count(), 1, "{shown}");
    assert!(shown.contains("Rolling back to v1.35.4+k3s1\n"), "{shown}");
    assert!(shown.lines().last().unwrap().contains("✓ Cleaned up"), "{shown}");
}

#[test]
fn only_the_log_of_a_single_server_says_why_its_guard_went_back() {
    let says = "the rollback watchdog on n1 took over: Belay had not contacted the node for 212s";
    let story = story::guarded(says);
    let single = Plan::of_one(story.plan.clone());
    let one_of_a_cluster = Plan { belay: "plan/v2".to_owned(), ..single.clone() };
    for (plan, times) in [(single, 1), (one_of_a_cluster, 0)] {
        for show in [RecordLines::logged, RecordLines::live] {
            let mut lines = lines_of_nodes(&plan, brief()).remove("n1").unwrap();
            let shown: Vec<String> = story.records.iter().flat_map(|record| show(&mut lines, record)).collect();
            let shown = shown.join(" ").split_whitespace().collect::<Vec<_>>().join(" ");
            assert_eq!(shown.matches(says).count(), times, "{shown}");
            assert!(shown.contains("Rolling back to v1.35.4"), "{shown}");
        }
    }
}

#[test]
fn a_soak_that_leaves_a_problem_is_not_shown_as_healthy() {
    assert!(plain(&story::committed(), brief()).contains("✓ Stayed healthy in the soak"));
    let chart = serde_json::json!({ "what": "add-on", "name": "traefik", "says": "its job fails", "next": "fix it" });
    for problem in [
        serde_json::json!({ "left-open": [chart] }),
        serde_json::json!({ "unfinished": "CoreDNS is not ready" }),
        serde_json::json!({ "routes-problem": "Ingress routes could not be checked" }),
    ] {
        let mut story = story::committed();
        for record in &mut story.records {
            if let Event::Outcome { step, proof, .. } = &mut record.event
                && step == "n1.soak"
            {
                *proof = problem.clone();
            }
        }
        for shown in [plain(&story, brief()), live(&story, brief()), plain(&story, Style::default())] {
            let line = shown.lines().find(|line| line.contains("a problem remains")).expect(&shown);
            assert!(line.contains("soak") && !line.contains('✓') && !shown.contains("Stayed healthy"), "{shown}");
        }
    }
}

#[test]
fn every_screen_says_that_a_step_is_repeated() {
    let mut story = story::committed();
    for record in &mut story.records {
        if let Event::Intent { step, attempt } = &mut record.event {
            *attempt = if step == "n1.gate" { 2 } else { 1 };
        }
    }
    for shown in [plain(&story, brief()), live(&story, brief()), live(&story, Style::default())] {
        let repeated: Vec<&str> = shown.lines().filter(|line| line.contains("attempt")).collect();
        assert!(matches!(repeated[..], [line] if line.ends_with("Run health checks: retrying, attempt 2")), "{shown}");
    }
}

#[test]
fn only_a_node_that_has_committed_counts_as_done() {
    for (story, line) in [(story::committed(), "1 of 2 nodes done"), (story::kubelet_no(), "0 of 2 nodes done")] {
        let screen = Screen::Plain(Box::new(Captured::default()));
        let mut display = Display::with_screen(&Plan::of_one(story.plan.clone()), Style::default(), screen);
        display.lines.insert("a1".to_owned(), RecordLines::new(&story.plan, Style::default()));
        story.records.iter().for_each(|record| display.event(story.plan.node(), record));
        assert!(display.status_line().starts_with(line), "{}", display.status_line());
    }
}

#[test]
fn live_lines_of_a_run_that_goes_back() {
    assert_golden("live", &live(&story::kubelet_no(), Style::default()));
}

#[test]
fn brief_live_lines_of_a_run_that_goes_back() {
    let shown = live(&story::kubelet_no(), brief());
    assert_golden("live-brief", &shown);
    assert!(shown.lines().all(|line| line.chars().count() <= brief().width), "{shown}");
}

#[test]
fn live_lines_of_a_run_that_was_resumed() {
    assert_golden("resumed", &live(&story::resumed(), Style::default()));
}

#[test]
fn plain_output_has_one_line_per_record_and_can_be_ascii() {
    for story in [story::kubelet_no(), story::needs_human(), story::resumed(), story::unchanged()] {
        let shown = plain(&story, Style { ascii: true, ..Style::default() });
        assert_eq!(shown.lines().count(), story.records.len());
        assert!(shown.is_ascii(), "{shown}");
    }
}

#[test]
fn the_live_display_shows_every_gate_that_did_not_say_yes() {
    let story = story::kubelet_no();
    let (detailed, shown) = (live(&story, Style::default()), live(&story, brief()));
    for record in &story.records {
        if let Event::Gate { answer, .. } = &record.event
            && answer.verdict != Verdict::Yes
        {
            assert!(detailed.contains(&format!("health check {} failed", answer.name)), "{detailed}");
            assert!(shown.contains(&format!("Health check \"{}\" failed", answer.name.title())), "{shown}");
        }
    }
}

#[test]
fn the_current_step_is_the_latest_unfinished_one() {
    let story = story::open();
    let mut lines = RecordLines::new(&story.plan, Style::default());
    for record in &story.records {
        lines.live(record);
    }
    assert_eq!(lines.current_step(), Some("n1.swap"));
    let ended = story::committed();
    let mut lines = RecordLines::new(&ended.plan, Style::default());
    for record in &ended.records {
        lines.live(record);
    }
    assert_eq!(lines.current_step(), None);
}

#[test]
fn the_api_line_shows_the_current_outage_and_then_the_last_one() {
    let mut api = ApiWatch::default();
    assert_eq!(api.status_line(), "");
    api.record_probe(true, Span::seconds(1));
    assert_eq!(api.status_line(), "API up · no downtime so far");
    api.record_probe(false, Span::seconds(10));
    api.record_probe(false, Span::seconds(14));
    assert_eq!(api.status_line(), "API down for about 4 s");
    api.record_probe(true, Span::millis(16_200));
    assert_eq!(api.status_line(), "API up · last downtime about 6 s");
}

#[test]
fn one_of_several_nodes_has_one_line_and_prints_only_its_trouble() {
    let shown = |story: &story::Story| {
        let mut lines = RecordLines::new(&story.plan, Style::default()).with_node_names(2);
        assert!(lines.idle_line().ends_with("waiting"));
        let printed: Vec<String> = story.records.iter().flat_map(|record| lines.live(record)).collect();
        (printed, lines.idle_line().split_whitespace().collect::<Vec<_>>().join(" "))
    };
    assert_eq!(shown(&story::committed()), (Vec::new(), "✓ n1 committed".to_owned()));
    let (printed, line) = shown(&story::kubelet_no());
    assert!(printed[0].starts_with("✗ n1: health check kubelet failed"), "{printed:?}");
    assert_eq!(line, "↩ n1 rolled back");
}
