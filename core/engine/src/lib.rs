//! Decides what a run does next, from its plan and the events in its journal.
//!
//! Owns the events, the state that follows from them, the next command, the turn to the way back, the limits for
//! attempts, and the end states. `belay-steps` declares what each step is. The engine does no I/O: others act and tell
//! it the result.

mod accord;
mod budget;
mod cluster;
mod command;
mod cordon;
mod dns_probe;
mod driver;
mod end;
mod event;
mod fault;
mod follow_ups;
mod gate;
mod halt;
mod left_open;
mod node_probe;
mod patience;
mod quorum;
mod site;
mod state;
mod status;
mod unknown;

pub use accord::Accord;
pub use budget::{MAX_RESUMES, MAX_TRIES};
pub use cluster::{
    ClusterEnd, NodeStates, Permit, WaysBack, cluster_end, has_etcd_ahead, has_passed_gates, is_turn_near, must_finish,
    permit,
};
pub use command::Command;
pub use cordon::{NEEDLESS, NOT_DRAINED, drain_to_confirm};
pub use dns_probe::DnsProbe;
pub use driver::{Act, Answer, Circumstances, Driver, Finding};
pub use end::EndState;
pub use event::{Event, ProbeState, Record, TurnCause};
pub use fault::{Fault, FaultKind};
pub use follow_ups::{FollowUp, FollowUps};
pub use gate::{GateAnswer, Outage, Verdict};
pub use halt::Halt;
pub use left_open::{LeftOpen, OpenKind};
pub use node_probe::NodeProbe;
pub use patience::{Patience, WaitingIsPointless};
pub use quorum::{Peer, keeps_api, keeps_quorum};
pub use site::{Site, SiteAnswer, WatchedSite};
pub use state::{IllegalEvent, NodeTale, RunState, StepState};
pub use status::{Advice, NodeState, NodeStatus, PolicyLine, Proven, RunStatus, Status};
pub use unknown::Unknown;
