//! Tests the advisories of an upgrade in each form of the report.

use belay_checks::AdvisoryBalance;
use belay_report::{Report, Style, advisories_text, html, markdown, text};
use serde_json::{Value, json};

use crate::story::{self, Story};

const LINE: &str = "fixes 2 (1 critical) · leaves 1 · introduces 4: CVE-4, CVE-5, CVE-6 and 1 more · not counted, \
                    version unknown: runc · data as of 2026-08-21 (12 days ago)";

fn balance() -> AdvisoryBalance {
    let one = |number: u32| {
        json!({"id": format!("CVE-{number}"), "aliases": [], "severity": if number == 1 { "critical" } else { "low" },
            "component": "k3s", "problem": "<script>", "affected": ["<1.36.0"], "sources": []})
    };
    let list = |numbers: &[u32]| numbers.iter().copied().map(one).collect::<Value>();
    let balance = json!({"to": "v1.36.3+k3s1", "closes": list(&[1, 2]), "leaves": list(&[3]), "opens": list(&[4, 5, 6, 7]),
        "counted": [], "not-counted": ["runc"], "list-as-of": "2026-08-21", "list-days": 12, "own-records": 0});
    serde_json::from_value(balance).unwrap()
}

fn report(story: &Story, seen: bool) -> Report {
    Report { advisories: Some(AdvisoryBalance { seen, ..balance() }), ..story.report() }
}

fn words(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

#[test]
fn a_run_that_went_back_or_saw_nothing_afterwards_claims_no_closed_advisories() {
    assert_eq!(words(&advisories_text(&balance(), Style::default())), format!("! security advisories: {LINE}"));
    for (story, holds) in [(story::committed(), true), (story::committed(), false), (story::kubelet_no(), false)] {
        let report = report(&story, holds);
        assert_eq!(words(&text(&report, Style::default(), None)).contains(LINE), holds);
        assert_eq!(markdown(&report).contains("fixes 2"), holds);
        assert_eq!(html(&report).contains("applies only once"), !holds);
    }
}

#[test]
fn a_count_that_the_download_has_changed_says_so() {
    let line = advisories_text(&AdvisoryBalance { unlike_tables: true, ..balance() }, Style::default());
    assert!(words(&line).contains("counted from the download, whose components differ from Belay's tables"), "{line}");
}

#[test]
fn the_page_and_json_have_every_advisory() {
    let report = report(&story::committed(), true);
    let (page, json) = (html(&report), serde_json::to_string(&report).unwrap());
    assert!((1..=7).all(|number| [&page, &json].iter().all(|it| it.contains(&format!("CVE-{number}")))));
    assert!(page.contains("&lt;script&gt;") && !page.contains("<script>"));
}
