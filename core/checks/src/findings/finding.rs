use std::cmp::Reverse;

use serde::{Deserialize, Serialize};

use crate::findings::accepted::Acceptance;
use crate::findings::subject::Subject;

/// The result of one rule for a node, for the cluster, or for the change between two versions.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Finding {
    pub rule: String,
    pub title: String,
    pub severity: Severity,
    pub verdict: Verdict,
    /// The affected node. `None` if the finding is not about a single node.
    pub node: Option<String>,
    pub means: String,
    pub fix: String,
    /// The facts behind the finding. If the verdict is `Unknown`, it begins with the missing facts.
    pub evidence: Vec<String>,
    /// References provided by the author of a bundle. Embedded rules have none.
    pub cases: Vec<String>,
    pub sources: Vec<String>,
    /// Set only when the policy accepts this risk today.
    pub accepted: Option<Acceptance>,
    /// The facts whose absence makes the verdict unknown, such as `node.cgroup`. They are not stored, because released versions refuse
    /// a finding with an unknown field.
    #[serde(skip)]
    pub missing: Vec<String>,
    /// What the evidence is about in folders of manifests. Like `missing`, these are not stored.
    #[serde(skip)]
    pub subjects: Vec<Subject>,
}

/// Whether this fact comes from Belay's release tables, and not from the cluster.
pub(crate) fn is_from_tables(fact: &str) -> bool {
    fact.starts_with("edge.")
}

impl Finding {
    /// Returns the file and line if the evidence ends with a location, such as `(/etc/rancher/k3s/config.yaml:3)` on a node, or
    /// `(deploy/web.yaml:3)` relative to the directory in which the user ran Belay.
    #[must_use]
    pub fn location_in_evidence(evidence: &str) -> Option<(&str, u32)> {
        let inner = evidence.strip_suffix(')')?;
        let mut depth = 1_u32;
        // The file name may contain parentheses, so search for the one that matches the closing parenthesis.
        let begin = inner.char_indices().rev().find_map(|(at, c)| {
            match c {
                ')' => depth = depth.saturating_add(1),
                '(' => depth = depth.saturating_sub(1),
                _ => {}
            }
            (depth == 0).then(|| at.saturating_add(1))
        })?;
        let (file, line) = inner.get(begin..)?.rsplit_once(':')?;
        let line = line.parse().ok().filter(|line| *line > 0)?;
        // An address with its port looks like a file with its line.
        let is_manifest = || [".yaml", ".yml", ".json"].iter().any(|end| file.to_ascii_lowercase().ends_with(end));
        (file.starts_with('/') || is_manifest()).then_some((file, line))
    }
}

/// How serious a finding is: `Info < Warn < Block`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, derive_more::Display)]
#[serde(rename_all = "kebab-case")]
#[display(rename_all = "lowercase")]
pub enum Severity {
    Info,
    Warn,
    Block,
}

/// Whether the risk is present. If a rule determines that it is not, there is no finding at all.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, derive_more::Display)]
#[serde(rename_all = "kebab-case")]
#[display(rename_all = "lowercase")]
pub enum Verdict {
    /// The rule needs a fact that is missing.
    Unknown,
    Yes,
}

/// Sorts the findings, worst first: accepted ones come last, the others by severity, certainty, rule and node.
pub(crate) fn sort(findings: &mut [Finding]) {
    findings.sort_by(|a, b| {
        let key = |f: &Finding| (f.accepted.is_some(), Reverse(f.severity), Reverse(f.verdict));
        key(a).cmp(&key(b)).then_with(|| (&a.rule, &a.node).cmp(&(&b.rule, &b.node)))
    });
}

/// Whether a finding blocks the upgrade, and nobody accepted it. An unknown finding blocks as well.
#[must_use]
pub fn blocks(findings: &[Finding]) -> bool {
    worst(findings) == Some(Severity::Block)
}

/// Whether findings block only because facts are missing.
#[must_use]
pub fn blocked_only_by_missing_facts(findings: &[Finding]) -> bool {
    // Retrying does not help if the information is missing from the tables.
    let may_be_read =
        |it: &Finding| it.verdict == Verdict::Unknown && it.missing.first().is_none_or(|fact| !is_from_tables(fact));
    let is_blocker = |finding: &&Finding| finding.accepted.is_none() && finding.severity == Severity::Block;
    blocks(findings) && findings.iter().filter(is_blocker).all(may_be_read)
}

/// Returns the worst severity among the findings that nobody accepted.
#[must_use]
pub fn worst(findings: &[Finding]) -> Option<Severity> {
    findings.iter().filter(|finding| finding.accepted.is_none()).map(|finding| finding.severity).max()
}

/// Whether a finding that nobody accepted has the severity `limit` or a worse one.
#[must_use]
pub fn reaches_limit(findings: &[Finding], limit: Severity) -> bool {
    worst(findings).is_some_and(|worst| worst >= limit)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_with_a_line_is_a_place_but_an_address_is_not() {
        let place = Finding::location_in_evidence;
        assert_eq!(place("x (/etc/rancher/k3s/config.yaml:3)"), Some(("/etc/rancher/k3s/config.yaml", 3)));
        assert_eq!(place("x, now policy/v1 (git/a (b).yaml:3)"), Some(("git/a (b).yaml", 3)));
        assert_eq!(place("x (deploy/a b.YAML:12)"), Some(("deploy/a b.YAML", 12)));
        for none in ["x", "listens (127.0.0.1:6443)", "x (unit:0)", "x (a.yaml)", "x (a.yaml:0)"] {
            assert_eq!(place(none), None, "{none}");
        }
    }
}
