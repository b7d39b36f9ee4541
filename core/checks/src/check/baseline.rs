use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::findings::finding::{Finding, Verdict};

/// The format that this build writes and reads.
const FORMAT: &str = "baseline/v1";

/// Known findings, for a CI job that should fail only on new ones. A baseline does not change what blocks an upgrade: users must
/// fix such a finding, or accept it by name with a reason and an end date.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Baseline {
    belay: String,
    findings: Vec<KnownFinding>,
}

/// A finding counts as known if rule, node and certainty are the same. Its evidence may differ, because days and sizes
/// change by themselves. But if the evidence names a repository file that is not listed here, the finding is new.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct KnownFinding {
    rule: String,
    node: Option<String>,
    verdict: Verdict,
    /// The evidence from repository files, without line numbers: those move when somebody edits other lines.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    files: BTreeSet<String>,
}

/// Returns the evidence from repository files, without line numbers.
fn evidence_in_files(finding: &Finding) -> BTreeSet<String> {
    // An absolute path is a file on a node.
    let is_in_repository =
        |evidence: &&String| Finding::location_in_evidence(evidence).is_some_and(|(file, _)| !file.starts_with('/'));
    let without_line = |evidence: &String| evidence.rsplit_once(':').map(|(before, _)| before.to_owned());
    finding.evidence.iter().filter(is_in_repository).filter_map(without_line).collect()
}

/// Why a text cannot be used as a baseline.
#[derive(Debug, thiserror::Error)]
pub enum BaselineError {
    #[error("this baseline could not be read as JSON: {0}")]
    Json(#[from] serde_json::Error),
    #[error("this baseline has format `{0}`, but this build reads `{FORMAT}`")]
    Format(String),
}

impl Baseline {
    /// Makes a baseline of `findings` and keeps their order.
    #[must_use]
    pub fn from_findings(findings: &[Finding]) -> Self {
        let known = |finding: &Finding| KnownFinding {
            rule: finding.rule.clone(),
            node: finding.node.clone(),
            verdict: finding.verdict,
            files: evidence_in_files(finding),
        };
        Self { belay: FORMAT.to_owned(), findings: findings.iter().map(known).collect() }
    }

    /// Reads a baseline.
    ///
    /// # Errors
    /// If the text is not JSON of this shape, or has another format version.
    pub fn from_json(text: &str) -> Result<Self, BaselineError> {
        let found: Self = serde_json::from_str(text)?;
        if found.belay == FORMAT {
            Ok(found)
        } else {
            Err(BaselineError::Format(found.belay.chars().take(40).collect()))
        }
    }

    /// Whether the baseline contains this finding.
    #[must_use]
    pub fn knows(&self, finding: &Finding) -> bool {
        let same = |known: &KnownFinding| {
            known.rule == finding.rule
                && known.node == finding.node
                && known.verdict == finding.verdict
                && evidence_in_files(finding).is_subset(&known.files)
        };
        self.findings.iter().any(same)
    }
}
