//! Tests the first line of a check, and the merging of findings.

use belay_checks::{Finding, Severity, Verdict};
use belay_facts::{Facts, KubeNode};
use belay_report::{CheckVerdict, Style, Tally, merged_across_nodes};

fn facts(others: &[&str]) -> Facts {
    let base: serde_json::Value =
        serde_json::from_str(include_str!("../../../../core/checks/fixtures/base.json")).unwrap();
    let mut facts = Facts::from_json(&base["facts"].to_string()).unwrap();
    let nodes = others.iter().map(|name| KubeNode { name: (*name).to_owned(), ..KubeNode::default() });
    facts.cluster.as_mut().unwrap().nodes.extend(nodes);
    facts
}

fn finding(severity: Severity, node: &str, evidence: &str) -> Finding {
    Finding {
        rule: format!("belay-{severity}"),
        title: "The disk is slow".to_owned(),
        severity,
        verdict: Verdict::Yes,
        node: Some(node.to_owned()),
        means: String::new(),
        fix: format!("Run `kubectl drain {node}`, but keep a1-data."),
        evidence: vec![evidence.to_owned()],
        cases: Vec::new(),
        sources: Vec::new(),
        accepted: None,
        missing: Vec::new(),
        subjects: Vec::new(),
    }
}

fn verdict(facts: &Facts, findings: &[Finding], known: &[Finding], other_warnings: usize) -> String {
    let to = "v1.37.1+k3s1".parse().unwrap();
    let verdict = CheckVerdict { to: Some(&to), facts, findings, known, unreached: &[], other_warnings, age: None };
    verdict.text(Style { width: 200, ..Style::default() }).trim_end().to_owned()
}

#[test]
fn the_verdict_says_whether_the_upgrade_can_go_ahead() {
    let (alone, note, blocker) =
        (facts(&[]), [finding(Severity::Info, "n1", "")], [finding(Severity::Block, "n1", "")]);
    assert_eq!(
        verdict(&alone, &note, &[], 0),
        "✓ Ready to upgrade to v1.37.1+k3s1: no blockers, no warnings, 1 note. Checked n1, the only node."
    );
    assert!(verdict(&alone, &blocker, &[], 0).starts_with("✗ Cannot upgrade to v1.37.1+k3s1 yet: 1 blocker,"));
    assert!(verdict(&alone, &[], &blocker, 0).contains("1 more in the baseline, which still block"));
}

#[test]
fn a_check_that_missed_nodes_is_not_ready() {
    assert_eq!(
        verdict(&facts(&["a1", "a2"]), &[], &[], 0),
        "! Incomplete check for v1.37.1+k3s1: no blockers, no warnings. Checked 1 of 3 nodes, but not a1, a2."
    );
    let without_api = Facts { cluster: None, ..facts(&[]) };
    assert!(verdict(&without_api, &[], &[], 0).starts_with("! Incomplete check"));
}

#[test]
fn a_warning_above_the_verdict_is_counted() {
    assert!(
        verdict(&facts(&[]), &[], &[], 1).starts_with("! Ready to upgrade to v1.37.1+k3s1: no blockers, 1 warning.")
    );
}

#[test]
fn findings_that_differ_only_by_their_node_are_one() {
    let findings = [
        finding(Severity::Warn, "a1", "9 ms"),
        finding(Severity::Info, "a1", ""),
        finding(Severity::Warn, "a2", "7 ms"),
    ];
    let merged = merged_across_nodes(&findings);
    assert_eq!(merged[0].node.as_deref(), Some("a1, a2"));
    assert_eq!(merged[0].fix, "Run `kubectl drain NODE`, but keep a1-data.");
    assert_eq!(merged[0].evidence, ["a1: 9 ms", "a2: 7 ms"]);
    assert_eq!(merged[1..], findings[1..2], "a single finding keeps its node's name");
    assert_eq!(Tally::of(&findings).to_string(), "no blockers, 1 warning, 1 note");
}

#[test]
fn manifests_with_parts_that_were_not_read_are_not_ready() {
    let place = serde_json::json!({ "file": "a.yaml", "line": 1, "name": "HelmRelease a", "template": false });
    let unread = [1, 9].map(|line| serde_json::json!({ "file": "b.yaml", "line": line, "why": "" }));
    let folder = serde_json::json!({
        "dir": ".", "files": 2, "objects": 1, "apis": [], "unread": unread, "chart_references": [place],
    });
    let manifests = Some(vec![serde_json::from_value(folder).unwrap()]);
    assert_eq!(
        verdict(&Facts { manifests, ..Facts::empty(jiff::Timestamp::UNIX_EPOCH) }, &[], &[], 0),
        "! Incomplete check for v1.37.1+k3s1: no blockers, no warnings. No cluster was checked. 1 file could not be read. \
         1 chart or add-on was not compared with the target."
    );
}

#[test]
fn the_age_of_the_data_follows_the_verdict_and_is_no_warning() {
    let facts = facts(&[]);
    let verdict = CheckVerdict {
        to: None,
        facts: &facts,
        findings: &[],
        known: &[],
        unreached: &[],
        other_warnings: 0,
        age: Some("old"),
    };
    let text = verdict.text(Style::default());
    assert!(
        text.starts_with("✓ Checked the current state: no blockers, no warnings.") && text.ends_with("\n· old\n"),
        "{text}"
    );
}

#[test]
fn details_hide_nothing_and_a_brief_text_starts_with_what_needs_action() {
    let evidence: Vec<String> = (1..=9).map(|number| format!("seen-{number}")).collect();
    let long = |severity| Finding { evidence: evidence.clone(), ..finding(severity, "n1", "") };
    let old = Finding { rule: "belay-release-end-of-life".to_owned(), ..finding(Severity::Warn, "n1", "end") };
    let mut findings = vec![old, long(Severity::Warn), long(Severity::Info)];
    findings.extend((1..=6).map(|number| finding(Severity::Block, &format!("b{number}"), "same")));
    let details = belay_report::findings_text(&findings, true, Style::default());
    assert!(details.matches("seen-9").count() == 2 && details.contains("b6") && !details.contains("more"), "{details}");
    let brief = belay_report::findings_text(&findings, false, Style { brief: true, ..Style::default() });
    assert!(
        brief.find("seen-1").unwrap() < brief.find("end-of-life").unwrap() && brief.contains("and 6 more"),
        "{brief}"
    );
}
