use belay_checks::{Finding, RuleRow, Severity, Verdict};
use serde_json::{Value as Json, json};

use super::{CheckReport, description, node_or_cluster};

/// The result of a check as SARIF 2.1.0 (https://docs.oasis-open.org/sarif/sarif/v2.1.0/), for code scanning.
///
/// A node is a logical location, and evidence of the form `file:line` gives a physical one. Each place in a manifest
/// folder is a result of its own, because scanners show only one place for a result. Accepted findings are suppressed,
/// with their reason. `baselineState` says which findings are in the baseline.
#[must_use]
pub fn check_sarif(report: &CheckReport<'_>, version: &str) -> Json {
    let new = report.findings.iter().flat_map(|finding| results(finding, "new"));
    let results: Vec<Json> = new.chain(report.known.iter().flat_map(|finding| results(finding, "unchanged"))).collect();
    json!({
        "$schema": "https://json.schemastore.org/sarif-2.1.0.json",
        "version": "2.1.0",
        "runs": [{
            "tool": { "driver": {
                "name": "belay",
                "version": version,
                "rules": report.rules.iter().map(rule).collect::<Vec<_>>(),
            } },
            "properties": { "to": report.to.map(ToString::to_string) },
            "results": results,
        }],
    })
}

fn rule(rule: &RuleRow) -> Json {
    json!({
        "id": rule.id,
        "shortDescription": { "text": rule.title },
        "fullDescription": { "text": rule.means },
        "help": { "text": rule.fix },
        "defaultConfiguration": { "level": level(rule.severity) },
        "properties": { "sources": rule.sources },
    })
}

fn results(finding: &Finding, state: &str) -> Vec<Json> {
    let logical = json!({ "logicalLocations": [{ "name": node_or_cluster(finding), "kind": "resource" }] });
    let (in_folders, others): (Vec<&String>, Vec<&String>) = finding
        .evidence
        .iter()
        .partition(|evidence| Finding::location_in_evidence(evidence).is_some_and(|(file, _)| !file.starts_with('/')));
    if in_folders.is_empty() {
        let locations = std::iter::once(logical).chain(others.into_iter().filter_map(|evidence| physical(evidence)));
        return vec![result(finding, state, &description(finding), "", locations.collect())];
    }
    let result_for = |evidence: &String| {
        let text = format!("{}: {evidence}. {} Fix: {}", finding.title, finding.means, finding.fix);
        result(finding, state, &text, evidence, physical(evidence).into_iter().chain([logical.clone()]).collect())
    };
    in_folders.into_iter().map(result_for).collect()
}

fn result(finding: &Finding, state: &str, text: &str, evidence: &str, locations: Vec<Json>) -> Json {
    let suppressions: Vec<Json> = finding
        .accepted
        .iter()
        .map(|accepted| {
            let why = format!("{} (by {}, until {})", accepted.reason, accepted.by, accepted.until);
            json!({ "kind": "external", "status": "accepted", "justification": why })
        })
        .collect();
    json!({
        "ruleId": finding.rule,
        "level": level(finding.severity),
        "kind": if finding.verdict == Verdict::Unknown { "open" } else { "fail" },
        "message": { "text": text },
        "locations": locations,
        "baselineState": state,
        "suppressions": suppressions,
        "partialFingerprints": { "rule-and-place/v1": format!("{}@{}{}", finding.rule, node_or_cluster(finding), without_line(evidence)) },
    })
}

/// The evidence without its line number, so that the result stays the same when lines are added above it.
fn without_line(evidence: &str) -> String {
    evidence.rsplit_once(':').map_or_else(String::new, |(before, _)| format!("@{before}"))
}

/// The physical location of evidence that contains `file:line`; `None` for any other.
fn physical(evidence: &str) -> Option<Json> {
    let (file, line) = Finding::location_in_evidence(evidence)?;
    let region = json!({ "startLine": line });
    let artifact = if file.starts_with('/') {
        json!({ "uri": format!("file://{file}") })
    } else {
        json!({ "uri": uri_path(file), "uriBaseId": "%SRCROOT%" })
    };
    Some(json!({ "physicalLocation": { "artifactLocation": artifact, "region": region } }))
}

/// Encodes a path for a URI.
fn uri_path(path: &str) -> String {
    let mut uri = String::with_capacity(path.len());
    for byte in path.bytes() {
        if byte.is_ascii_alphanumeric() || b"/-._~".contains(&byte) {
            uri.push(char::from(byte));
        } else {
            uri.push_str(&format!("%{byte:02X}"));
        }
    }
    uri
}

const fn level(severity: Severity) -> &'static str {
    match severity {
        Severity::Info => "note",
        Severity::Warn => "warning",
        Severity::Block => "error",
    }
}
