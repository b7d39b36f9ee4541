//! The link from the Belay process (the coordinator) to the helper on a node.
//!
//! This crate implements the channel to a helper, including its handshake and deadlines. It uses a pipe for the local machine and SSH for
//! any other. It has one method for each request to the helper, except for the steps of a run, which the runner sends.

mod api_transport;
mod certificates;
mod clone;
mod config_export;
mod connect;
mod error;
mod fetch;
mod held;
mod inspect;
mod link;
#[cfg(feature = "mock-nodes")]
pub mod mock;
mod objects;
mod own_helper;
mod permissions;
mod prune;
mod recent_log;
mod restorable;
mod ssh;
mod userland;
mod without_root;

pub use api_transport::ApiTransport;
pub use belay_wire::{
    APPROVAL_NAMESPACE, APPROVERS, Abandonment, ApprovalTerms, Approve, Difference, Earlier, EarlierNode, Held,
    Leftover, LeftoverKind, LostObject, NODE_STATE, Restorable, SignedApproval,
};
pub use certificates::read_presented_certificate;
pub use error::{Away, LinkError};
pub use inspect::Inspected;
pub use link::{HelperIdentity, Link};
pub use ssh::{SshError, SshSettings, end_idle_logins, run_script, ssh_settings};
