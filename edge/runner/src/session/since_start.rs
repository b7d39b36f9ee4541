use belay_cluster::ChartState;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

/// What the gates have seen since K3s was last started. A way back begins anew, so that the old version gets the same
/// time as the new one had.
#[derive(Default)]
pub struct SinceStart {
    /// Since when the gate `add-ons` waits for K3s alone, and not for Helm.
    pub add_ons_asked: Option<Instant>,
    /// When the gate `routes` was first asked.
    pub sites_asked: Option<Instant>,
    /// When the gate `charts` was first asked, or its jobs last got a new beginning.
    pub charts_asked: Option<Instant>,
    /// How often each job of a chart had failed when that gate first judged it.
    pub failures: BTreeMap<String, u32>,
    /// The jobs that have had to wait for the definitions of another chart.
    pub held_back: BTreeSet<String>,
    /// Since when Helm's record of each chart is bad.
    pub bad_records: BTreeMap<String, Instant>,
    /// The UIDs of the jobs that Belay has deleted, for each chart.
    pub repeated: BTreeMap<String, Vec<String>>,
    /// The chart whose job must run again.
    pub to_repeat: Option<ChartState>,
    /// What the gate `charts` waited for when it was last asked.
    pub chart_work: Option<String>,
}
