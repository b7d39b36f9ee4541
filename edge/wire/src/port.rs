use belay_facts::Span;
use serde::{Deserialize, Serialize};

/// Whether any process listened on the API's port. The node asks its kernel ten times a second.
///
/// All times are relative to now, so that the clocks of two machines need not be compared.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct PortHistory {
    pub port: u16,
    /// How many times the node has checked the port.
    pub looks: u64,
    /// Every period without a listener, in order.
    pub closed: Vec<PortClosed>,
}

/// A period without a listener. It is never underestimated: it lasts from the last check that found a listener to the next check that
/// found one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct PortClosed {
    /// How long ago the period began.
    pub began: Span,
    /// How long ago it ended; `None` while it lasts.
    pub ended: Option<Span>,
}
