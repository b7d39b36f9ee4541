use std::collections::BTreeSet;

use belay_facts::Facts;
use serde::{Deserialize, Serialize};

use self::entries::entries_of;
use crate::findings::finding::{Finding, Verdict};

mod earlier;
mod entries;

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
/// change by themselves. But if it is about an object or a file in a repository that is not listed here, the finding is new.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct KnownFinding {
    rule: String,
    node: Option<String>,
    verdict: Verdict,
    /// The objects and files that the finding is about. Absent if the check had no manifests, or if an earlier version wrote it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    subjects: Option<BTreeSet<String>>,
    /// What earlier versions wrote instead of `subjects`.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    files: BTreeSet<String>,
}

impl KnownFinding {
    fn covers_subjects_of(&self, finding: &Finding, facts: &Facts) -> bool {
        match &self.subjects {
            Some(known) => entries_of(finding, facts.manifests.as_deref().unwrap_or_default()).is_subset(known),
            None => earlier::covers(&self.files, finding),
        }
    }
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
    /// Makes a baseline of the findings in these facts, and keeps their order.
    #[must_use]
    pub fn from_findings(findings: &[Finding], facts: &Facts) -> Self {
        let folders = facts.manifests.as_deref().unwrap_or_default();
        let known = |finding: &Finding| KnownFinding {
            rule: finding.rule.clone(),
            node: finding.node.clone(),
            verdict: finding.verdict,
            subjects: (facts.manifests.is_some() || !finding.subjects.is_empty()).then(|| entries_of(finding, folders)),
            files: BTreeSet::new(),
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
    pub fn knows(&self, finding: &Finding, facts: &Facts) -> bool {
        let same = |known: &KnownFinding| {
            known.rule == finding.rule
                && known.node == finding.node
                && known.verdict == finding.verdict
                && known.covers_subjects_of(finding, facts)
        };
        self.findings.iter().any(same)
    }
}
