//! The helper binary: it runs on a K3s node and changes K3s there, and nothing else.
//!
//! This crate makes and verifies every change to a node. It also owns the node's journal and fence, and the recovery at boot after a power
//! failure has interrupted a rollback. It makes no decisions: the coordinator, which is the Belay process that drives a run, requests one
//! step at a time ([`belay_wire::Op`]). The helper has no other operations and no shell, and offers no network service.
//!
//! The folders are layers. Each uses only those that follow it in this list: `requests`, `watchdog`, `steps`, `exchange`, `mutants`,
//! `backups`, `node`, `datastore`, `facts`, `files`. `cargo xtask layers` checks that.

mod mutants;
mod mutate;
mod serve;

mod backups;
mod clone;
mod datastore;
mod exchange;
mod facts;
mod files;
mod node;
mod relay;
mod requests;
mod steps;
mod watchdog;

#[cfg(feature = "fuzzing")]
#[doc(hidden)]
pub mod fuzzing;
#[cfg(test)]
mod tests;

pub use clone::CLONE_ERROR_PREFIX;
pub use clone::inside::become_clone;
pub use datastore::etcd::{Bolt, BoltError, Bucket, Leaf, Page, Store, StoreError, WalError, check_trailer};
pub use datastore::sqlite::{Database, DatabaseError};
pub use facts::config::Config;
pub use facts::credentials::credentials;
pub use facts::discovery::Installation;
pub use facts::userland::userland;
pub use files::clock::Now;
pub use files::node_paths::NodePaths;
pub use node::channel::Channel;
pub use node::journal::{CRASH_AFTER_RECORD, NodeJournal};
pub use node::lease::SignOfLife;
pub use node::record::{NodeEvent, NodeRecord};
pub use node::run::NodeRun;
pub use relay::relay;
pub use requests::inspect::inspect;
pub use requests::inventory::inventory;
pub use requests::observe::observe;
pub use requests::under_way::under_way;
pub use serve::{Link, ServeError, serve, serve_planner};
pub use watchdog::begin_tending;
pub use watchdog::guard::guard;
pub use watchdog::recover::recover;
