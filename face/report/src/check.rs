use belay_checks::{AdvisoryBalance, ApiUser, Finding, RuleRow, Severity, reaches_limit};
use belay_facts::K3sVersion;

mod junit;
mod markdown;
mod sarif;

pub use junit::check_junit;
pub use markdown::check_markdown;
pub use sarif::check_sarif;

/// The result of a check, for a CI or a ticket.
#[derive(Clone, Copy, Debug)]
pub struct CheckReport<'a> {
    pub to: Option<&'a K3sVersion>,
    /// The new findings, or all if there is no baseline.
    pub findings: &'a [Finding],
    /// The findings that are in the baseline.
    pub known: &'a [Finding],
    /// The lowest severity that makes the check fail; `None` if no finding does.
    pub limit: Option<Severity>,
    /// Who must change what before the upgrade.
    pub users: &'a [ApiUser],
    pub advisories: Option<&'a AdvisoryBalance>,
    /// All rules that were checked.
    pub rules: &'a [RuleRow],
}

impl CheckReport<'_> {
    /// Whether a new finding that nobody has accepted makes the check fail.
    fn fails(&self, finding: &Finding) -> bool {
        self.limit.is_some_and(|limit| reaches_limit(std::slice::from_ref(finding), limit))
    }
}

/// The node to which a finding belongs, or `cluster`.
fn node_or_cluster(finding: &Finding) -> &str {
    finding.node.as_deref().unwrap_or("cluster")
}

/// The finding as one text: title, meaning, evidence and fix.
fn description(finding: &Finding) -> String {
    let evidence =
        if finding.evidence.is_empty() { String::new() } else { format!(" Found: {}.", finding.evidence.join("; ")) };
    format!("{}: {}{evidence} Fix: {}", finding.title, finding.means, finding.fix)
}
