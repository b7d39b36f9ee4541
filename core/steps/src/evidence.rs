//! The results of health checks.

use belay_facts::Span;
use belay_posture::{Comparison, Reading};
use belay_vitals::HealthBaseline;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::{GateName, KnownSite, LeftOpen, WatchedSite};

/// The result of a health check, with its evidence.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GateAnswer {
    pub name: GateName,
    pub verdict: Verdict,
    /// One sentence for users.
    pub says: String,
    /// The facts on which the verdict is based, by name.
    #[serde(default)]
    pub evidence: serde_json::Value,
    /// Time from the first attempt to the verdict.
    pub after: Span,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Verdict {
    Yes,
    No,
    /// The deadline expired without enough evidence to pass or fail the check.
    Inconclusive,
}

/// The parts of a health check's evidence that Belay reads back later.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Evidence {
    /// The addresses that `network` reached before the stop.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reached: Option<Vec<String>>,
    /// The Ingress routes that responded to the `routes` check before the stop.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sites: Option<Vec<KnownSite>>,
    /// The Ingress routes that have regressed since then.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lost: Option<Vec<WatchedSite>>,
    /// What `posture` read before the stop.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reading: Option<Reading>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub posture: Option<Comparison>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub left_open: Option<Vec<LeftOpen>>,
    /// What `object-health` read before the stop.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub health: Option<HealthBaseline>,
    /// Whether `canary-volume` got its volume before the stop.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub provisioned: Option<bool>,
    /// The add-on whose rollout did not complete.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub add_on: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lease_renewed: Option<bool>,
    /// From the start of K3s to the first lease of its kubelet.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub up_after: Option<Span>,
    /// The `Result` property of K3s' unit, as `invocation` read it from systemd.
    #[serde(rename = "result", skip_serializing_if = "Option::is_none")]
    pub unit_result: Option<String>,
    /// The workloads or Helm jobs because of which the check does not pass, each as `[KIND ]NAMESPACE/NAME`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub subjects: Vec<String>,
    /// Additional measurements. Reports show them, but no decision depends on them.
    #[serde(flatten)]
    pub details: Value,
}

impl Evidence {
    /// Parses the evidence for a message or a report, which omits anything unreadable. Health checks use [`BaselineProof::evidence`].
    ///
    /// [`BaselineProof::evidence`]: crate::BaselineProof::evidence
    #[must_use]
    pub fn shown_in(evidence: &Value) -> Self {
        Self::deserialize(evidence).unwrap_or_default()
    }
}
