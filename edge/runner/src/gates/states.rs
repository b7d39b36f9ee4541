//! What the health checks remember between two attempts, and for how long.

use belay_engine::AddOnGate;

use super::{canary_pod, canary_volume, charts, checks, network, object_health, objects, operators, peers, routes};
use crate::vanished::LossSearch;

/// The state of each health check that has one, for one node. It is not journalled, so a resumed run starts without it.
#[derive(Default)]
pub struct GateStates {
    pub canary_pod: canary_pod::State,
    pub checks: checks::State,
    pub network: network::State,
    pub objects: objects::State,
    pub peers: peers::State,
    pub user_objects: LossSearch,
    pub since_start: SinceStart,
}

/// The state that each start of K3s resets. After a rollback the previous version therefore gets as much time as the
/// new one had.
#[derive(Default)]
pub struct SinceStart {
    pub add_ons: AddOnGate,
    pub canary_volume: canary_volume::State,
    pub charts: charts::State,
    pub object_health: object_health::State,
    /// `None` until the soak has restarted the operators.
    pub operators: Option<operators::Restarted>,
    pub routes: routes::State,
    pub connections: network::Schedule,
}
