use belay_engine::{AddOnGate, ChartGate};
use belay_vitals::ChartState;
use tokio::time::Instant;

/// What the gates have seen since K3s was last started. A way back begins anew, so that the old version gets the same
/// time as the new one had.
#[derive(Default)]
pub struct SinceStart {
    pub add_ons: AddOnGate,
    /// When the gate `routes` was first asked.
    pub sites_asked: Option<Instant>,
    pub charts: ChartGate,
    /// The chart whose job must run again.
    pub to_repeat: Option<ChartState>,
}
