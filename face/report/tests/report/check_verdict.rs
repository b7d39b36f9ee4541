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
    }
}

fn verdict(facts: &Facts, findings: &[Finding], known: &[Finding], other_warnings: usize) -> String {
    let to = "v1.37.1+k3s1".parse().unwrap();
    let verdict = CheckVerdict { to: Some(&to), facts, findings, known, unreached: &[], other_warnings };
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
