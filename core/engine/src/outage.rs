use belay_facts::Span;
use serde::{Deserialize, Serialize};

/// A period in which the probe got no good answer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Outage {
    /// Start of the last successful request before the outage.
    pub from: jiff::Timestamp,
    /// End of the first successful request after the outage; `None` while it lasts.
    pub to: Option<jiff::Timestamp>,
    pub gap: Span,
    /// The number of failed requests by cause, such as `refused`, `timeout` or `status 503`.
    pub causes: std::collections::BTreeMap<String, u64>,
}

impl Outage {
    /// The cause of requests that never left this machine, because the connection to the node was lost.
    pub const UNSEEN: &str = "connection to the node lost";

    /// Whether nothing is known about the API in this period, because only the connection to the node was lost.
    #[must_use]
    pub fn is_unseen(&self) -> bool {
        !self.causes.is_empty() && self.causes.keys().all(|cause| cause == Self::UNSEEN)
    }
}
