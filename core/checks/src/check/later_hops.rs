//! An upgrade across several minor versions takes several upgrades, called hops. This module warns before the first hop about
//! installed software that a later hop does not support.

use belay_facts::Facts;

use crate::check::ask_rules::{VersionChange, check};
use crate::findings::accepted::AcceptedRisks;
use crate::findings::finding::{Finding, Severity, sort};
use crate::knowledge::known::Knowledge;

/// Adds the findings about installed software for the whole upgrade `path` to the findings of the first hop.
///
/// A blocker of a later hop is only a warning here, because the release that fixes it may require the first hop. Belay checks
/// again before each hop.
pub fn add_later_hops(
    findings: &mut Vec<Finding>,
    facts: &Facts,
    path: &VersionChange,
    knowledge: &Knowledge,
    policy: &AcceptedRisks,
) {
    let is_about_software = |it: &Finding| knowledge.rule(&it.rule).is_some_and(|rule| rule.needs_software);
    let mut path_findings = check(facts, path, knowledge, policy);
    path_findings.retain(is_about_software);
    // If a rule has a finding in both lists, keep one. A blocker of the first hop stays. Otherwise the finding for the whole path
    // stays, because it includes the evidence for the first hop.
    findings.retain(|first| first.severity == Severity::Block || path_findings.iter().all(|it| it.rule != first.rule));
    path_findings.retain(|it| findings.iter().all(|first| first.rule != it.rule));
    for finding in path_findings.iter_mut().filter(|it| it.severity == Severity::Block) {
        finding.severity = Severity::Warn;
        finding.title.push_str(" (this blocks a later hop)");
    }
    findings.extend(path_findings);
    sort(findings);
}
