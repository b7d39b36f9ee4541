use belay_cluster::VolumeFailure;
use belay_engine::{AddOnGate, ChartGate, ObjectHealthGate};
use belay_steps::Restart;
use belay_vitals::{ChartState, HealthReading};
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::restarts::Successor;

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
    pub object_health: ObjectHealthGate,
    /// The last one, and until when it counts.
    pub health_reading: Option<(Instant, HealthReading)>,
    pub volume: CanaryVolume,
    pub restarted: Option<Restarted>,
}

#[derive(Default)]
pub struct CanaryVolume {
    /// The attempt that is running. It stops when this is dropped.
    pub attempt: JoinSet<Result<(), VolumeFailure>>,
    /// That of the last attempt.
    pub result: Option<Result<(), VolumeFailure>>,
}

/// The operator restarts in the soak.
#[derive(Default)]
pub struct Restarted {
    pub restarts: Vec<Restart>,
    pub successors: Vec<Successor>,
    /// No later server restarts them again.
    pub is_final: bool,
    /// No other health check has run since.
    pub is_fresh: bool,
}
