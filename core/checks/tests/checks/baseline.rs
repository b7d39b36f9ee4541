use belay_checks::{Baseline, Verdict};
use serde_json::json;

use crate::fixture::Fixture;

#[test]
fn a_baseline_knows_only_the_findings_from_which_it_was_written() {
    let fixture = Fixture::of("fixtures/disk-space-red.json");
    let (found, facts) = (fixture.check(), &fixture.facts());
    let written = serde_json::to_string(&Baseline::from_findings(&found, facts)).unwrap();
    let baseline = Baseline::from_json(&written).unwrap();
    assert!(!found.is_empty() && found.iter().all(|finding| baseline.knows(finding, facts)));

    let mut changed = found[0].clone();
    changed.evidence = vec!["another day".to_owned()];
    assert!(baseline.knows(&changed, facts), "the evidence may change");
    changed.node = Some("n2".to_owned());
    assert!(!baseline.knows(&changed, facts), "the same finding on another node is new");
    let mut worse = found[0].clone();
    worse.verdict = if worse.verdict == Verdict::Yes { Verdict::Unknown } else { Verdict::Yes };
    assert!(!baseline.knows(&worse, facts), "an unknown finding is new once it is certain");
}

#[test]
fn evidence_from_a_repository_may_be_reworded() {
    for rule in ["folder-api-gone", "folder-unread", "folder-chart-excludes-target", "folder-software-outdated"] {
        let fixture = Fixture::of(&format!("fixtures/{rule}-red.json"));
        let (mut found, facts) = (fixture.check(), fixture.facts());
        let baseline = Baseline::from_findings(&found, &facts);
        let finding = found.iter_mut().find(|finding| finding.rule == format!("belay-{rule}")).unwrap();
        finding.evidence.iter_mut().for_each(|evidence| evidence.insert_str(0, "In other words: "));
        assert!(baseline.knows(finding, &facts), "{finding:?}");
        finding.evidence.push("the same (another.yaml:1)".to_owned());
        assert!(!baseline.knows(finding, &facts), "{finding:?}");
    }
}

#[test]
fn other_files_are_refused_as_a_baseline() {
    assert!(Baseline::from_json("[]").is_err());
    let other = json!({ "belay": "facts/v1", "findings": [] }).to_string();
    assert!(Baseline::from_json(&other).unwrap_err().to_string().contains("facts/v1"));
}
