use serde::{Deserialize, Serialize};
use serde_json::Value;

/// Something that a run has not achieved, or has made worse, although it has ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeftOpen {
    pub what: OpenKind,
    /// The workload, chart, node or control.
    pub name: String,
    /// What Belay saw, as a clause.
    pub says: String,
    /// What to do about it.
    pub next: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum OpenKind {
    /// A workload or a chart of K3s itself.
    AddOn,
    /// A chart of the user.
    Chart,
    Node,
    Control,
}

impl LeftOpen {
    /// Its name in the evidence of a gate, and in the proof of a step.
    pub const FIELD: &str = "left-open";

    /// `None` if that gate or step has not looked at the add-ons.
    #[must_use]
    pub fn listed_in(proof: &Value) -> Option<Vec<Self>> {
        Vec::deserialize(proof.get(Self::FIELD)?).ok()
    }
}
