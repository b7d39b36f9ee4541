//! Decides what a run does next, from its plan and the events in its journal.
//!
//! This crate defines the events, the state that follows from them, the next command, the decision to roll back, the limits for
//! attempts, and the end states. `belay-steps` declares what each step is. The engine does no I/O: its callers act and report the
//! results.

mod add_ons;
mod budget;
mod charts;
mod closing;
mod cluster;
mod command;
mod cordon;
mod dns_probe;
mod driver;
mod end;
mod event;
mod expectation;
mod follow_ups;
mod gate_result;
mod halt;
mod node_probe;
mod node_status;
mod object_health;
mod outage;
mod patience;
mod quorum;
mod restore_decision;
mod rollback_cause;
mod state;
mod status;
mod unknown;

pub use add_ons::{AddOnGate, AddOnReading};
pub use belay_steps::{Fault, FaultKind, GateAnswer, LeftOpen, OpenKind, Site, SiteAnswer, Verdict, WatchedSite};
pub use budget::{MAX_RESUMES, MAX_TRIES};
pub use charts::{ChartGate, ChartReading, ChartVerdict, describe_skipped};
pub use closing::{ClosingEvent, ClosingTask};
pub use cluster::{
    ClusterEnd, NodeStates, Permit, RollbackSlots, cluster_end, end_of_all, has_etcd_ahead, has_passed_gates,
    is_upgraded_soon, must_finish, permit,
};
pub use command::Command;
pub use cordon::drain_to_confirm;
pub use dns_probe::DnsProbe;
pub use driver::{Act, Answer, Circumstances, Driver, Finding};
pub use end::EndState;
pub use event::{Event, ProbeState, Record, done_at, first_intent};
pub use expectation::{Expectation, Proofs};
pub use follow_ups::{FollowUp, FollowUps, Regression};
pub use gate_result::GateResult;
pub use halt::Halt;
pub use node_probe::NodeProbe;
pub use node_status::{NodeState, NodeStatus};
pub use object_health::ObjectHealthGate;
pub use outage::Outage;
pub use patience::{Patience, StallReason};
pub use quorum::{Peer, keeps_api, keeps_quorum};
pub use restore_decision::RestoreDecision;
pub use rollback_cause::{RollbackCause, code_of_run};
pub use state::{IllegalEvent, NodeHistory, RunState, StepState};
pub use status::{Advice, PolicyLine, Proven, RunStatus, Status};
pub use unknown::Unknown;
