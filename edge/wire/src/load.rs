use belay_facts::Span;
use belay_vitals::LoadTexts;
use serde::{Deserialize, Serialize};

/// The load of the node at one point in time, as the kernel reported it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct LoadSample {
    /// The age of the sample. It is relative, so that the clocks of two machines need not be compared.
    pub ago: Span,
    pub texts: LoadTexts,
}
