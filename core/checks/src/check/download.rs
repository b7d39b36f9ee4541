//! Runs the preflight checks before the target release is downloaded, so that a blocked upgrade fails early.
//!
//! Two things are known only after the download: the digest of the K3s binary, which shows whether an earlier rehearsal (a trial
//! upgrade on a clone of a server) tested that same binary, and the Helm charts inside the binary. Findings that depend on either
//! are omitted here.

use belay_facts::{Facts, K3sVersion};

use crate::findings::finding::Finding;

/// The rule that blocks if a chart in the target ignores a Helm value that restricts access. Before the download, the rule can use
/// only Belay's table of renamed values, which the actual chart may contradict.
pub const DROPS_ACCESS_LIMIT: &str = "belay-chart-drops-access-limit";
/// The rule that blocks a minor upgrade of a cluster with etcd-only servers until a rehearsal has passed.
const NOT_REHEARSED: &str = "belay-split-not-rehearsed";

/// Calls `evaluate_rules` on the facts, and returns only the findings that the download of the release `to` cannot change.
///
/// # Errors
/// If `evaluate_rules` fails.
pub fn findings_before_download<E>(
    mut facts: Facts,
    to: &K3sVersion,
    evaluate_rules: impl FnOnce(&Facts) -> Result<Vec<Finding>, E>,
) -> Result<Vec<Finding>, E> {
    let has_rehearsal = facts.rehearsal_of(to).is_some();
    // A rehearsal that recorded the digest of its binary counts only for that binary, and none has been downloaded yet.
    let downloaded_binaries = [];
    facts.keep_rehearsals_of(&downloaded_binaries);
    let mut findings = evaluate_rules(&facts)?;
    findings.retain(|finding| finding.rule != DROPS_ACCESS_LIMIT);
    if has_rehearsal {
        // The rehearsal may turn out to match the download, so it is too early to report that there is none.
        findings.retain(|finding| finding.rule != NOT_REHEARSED);
    }
    Ok(findings)
}

#[cfg(test)]
mod tests {
    use belay_facts::Digest;
    use serde_json::{Value, from_value, json};

    use super::*;

    #[test]
    fn a_rehearsal_of_an_unknown_binary_neither_blocks_nor_is_missed() {
        let base: Value = serde_json::from_str(include_str!("../../fixtures/base.json")).unwrap();
        let mut facts: Facts = from_value(base["facts"].clone()).unwrap();
        let rules = |facts: &Facts| {
            let judge = |seen: &Facts| {
                assert_eq!(seen.rehearsals, []);
                from_value(json!([DROPS_ACCESS_LIMIT, NOT_REHEARSED, "other"].map(|rule| json!({
                    "rule": rule, "title": "", "severity": "block", "verdict": "yes", "means": "", "fix": "",
                    "evidence": [], "cases": [], "sources": [],
                }))))
            };
            let found = findings_before_download(facts.clone(), &"v1.36.3+k3s1".parse().unwrap(), judge).unwrap();
            Vec::from_iter(found.into_iter().map(|it| it.rule))
        };
        assert_eq!(rules(&facts), [NOT_REHEARSED, "other"]);
        let failed = json!({
            "run": "r", "at": facts.taken_at, "cluster": "c", "from": "v1.35.4+k3s1", "to": "v1.36.3+k3s1", "drill": false,
            "binary": Digest::of(b"k3s"), "setup": facts.setup(), "outcome": "failed", "why": "", "objects": {},
            "refused": [], "warnings": [], "notes": [],
        });
        facts.rehearsals.push(from_value(failed).unwrap());
        assert_eq!(rules(&facts), ["other"]);
        facts.rehearsals[0].setup = None;
        assert_eq!(rules(&facts), [NOT_REHEARSED, "other"], "it had another configuration");
    }
}
