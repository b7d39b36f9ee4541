//! Tests how the report shows the security posture.

use belay_engine::Event;
use belay_plan::GateName;
use belay_report::{NodeReport, Report, Style, html, markdown, text};
use serde_json::{Value, json};

use crate::story::{self, Story};

const HEADING: &str = "Security posture</h2>";

/// An upgrade whose gate found nothing, and whose soak found these changes.
fn story() -> Story {
    let change = |says: &str| json!([{ "control": "a-control", "says": says }]);
    let worse = json!([{ "control": "port-10255", "says": "port <10255> is open", "effect": "accepted" }]);
    let found = json!({ "worse": worse, "better": change("a lock"), "different": change("a list"), "same": 40,
        "unknown": ["proxy-metrics"] });
    let mut story = story::committed();
    for record in &mut story.records {
        match &mut record.event {
            Event::Gate { step, answer } if step == "n1.gate" && answer.name == GateName::Posture => {
                answer.evidence = json!({ "posture": { "same": 43 } });
            }
            Event::Outcome { step, proof, .. } if step == "n1.soak" => *proof = json!({ "posture": found }),
            _ => {}
        }
    }
    story
}

fn report(story: &Story) -> Report {
    story.report()
}

#[test]
fn every_form_shows_the_last_comparison() {
    let report = report(&story());
    let shown = text(&report, Style::default(), None);
    for line in [
        "security settings: 1 worse, 1 better, 1 changed, 40 unchanged, 1 not read",
        "worse: port <10255> is open; accepted",
        "better: a lock",
        "changed: a list",
    ] {
        assert!(shown.contains(line), "{line} is not in:\n{shown}");
    }
    assert!(markdown(&report).contains("\n- better: a lock\n"));
    let page = html(&report);
    assert!(page.contains("<td>port &lt;10255&gt; is open; accepted</td>") && page.contains("Unknown: proxy-metrics"));
    assert!(page.contains(HEADING));
    let json = serde_json::to_value(&report).unwrap();
    assert_eq!([&json["posture"][0]["node"], &json["posture"][0]["worse"][0]["effect"]], ["n1", "accepted"]);
}

#[test]
fn nodes_with_the_same_change_share_a_line() {
    let story = story();
    let node = |name: &str| {
        let mut node = NodeReport::from_journal(&story.plan, &story.records, "");
        (node.node, node.posture[0].node) = (name.to_owned(), name.to_owned());
        node
    };
    let report = story.report_of_cluster(vec![node("n1"), node("n2")]);
    let shown = text(&report, Style::default(), None);
    assert_eq!(shown.matches("better: a lock").count(), 1, "{shown}");
    assert!(shown.contains("better: a lock (on n1, n2)"), "{shown}");
}

#[test]
fn a_run_without_a_comparison_says_nothing_about_security() {
    let report = report(&story::committed());
    assert!(!html(&report).contains(HEADING));
    assert_eq!(serde_json::to_value(&report).unwrap()["posture"], Value::Null);
}
