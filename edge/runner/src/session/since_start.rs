use std::collections::BTreeMap;
use std::time::Instant;

/// What the gates have seen since K3s was last started. A way back begins anew, so that the old version gets the same
/// time as the new one had.
#[derive(Default)]
pub struct SinceStart {
    /// When the gate `add-ons` was first asked.
    pub add_ons_asked: Option<Instant>,
    /// When the gate `routes` was first asked.
    pub sites_asked: Option<Instant>,
    /// When the gate `charts` was first asked.
    pub charts_asked: Option<Instant>,
    /// How often each job of a chart had failed when that gate first judged it.
    pub failures: BTreeMap<String, u32>,
}
