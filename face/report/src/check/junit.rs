use belay_checks::Finding;
use quick_junit::{TestCaseStatus, TestSuite};

use super::{CheckReport, description, node_or_cluster};
use crate::junit::{case, failed, printable, skipped};

/// The result of a check as JUnit XML: a test case for each finding, and one for each rule without a finding.
///
/// Findings that fail because of `--fail-on` are a `failure` with their severity as its type. Accepted and known
/// findings are `skipped`. All others pass, with their text in `system-out`.
pub fn check_junit(report: &CheckReport<'_>) -> Result<String, quick_junit::SerializeError> {
    let of_finding = |finding: &Finding, is_known: bool| {
        let with = |status| case(&format!("check.{}", node_or_cluster(finding)), &finding.rule, status);
        match &finding.accepted {
            Some(accepted) => with(skipped(&format!("accepted by {} until {}", accepted.by, accepted.until))),
            None if is_known => with(skipped("known: in the baseline")),
            None if report.fails(finding) => with(failed(&finding.severity.to_string(), &description(finding))),
            None => with(TestCaseStatus::success()).set_system_out(printable(&description(finding))).clone(),
        }
    };
    let has_no_finding = |id: &str| report.findings.iter().chain(report.known).all(|finding| finding.rule != id);
    let passed = report.rules.iter().filter(|rule| has_no_finding(&rule.id));
    let mut suite = TestSuite::new("check");
    suite.add_test_cases(report.findings.iter().map(|finding| of_finding(finding, false)));
    suite.add_test_cases(report.known.iter().map(|finding| of_finding(finding, true)));
    suite.add_test_cases(passed.map(|rule| case("check", &rule.id, TestCaseStatus::success())));
    let to = report.to.map(|to| format!(" --to {to}")).unwrap_or_default();
    quick_junit::Report::new(format!("belay check{to}")).add_test_suite(suite).to_string()
}
