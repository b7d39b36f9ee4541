//! Runs whole operations in process against a mock cluster, and makes their outside reads fail.
//!
//! Planners, runner, health checks and the API client are real. The helpers and the API servers are mocks, and time is
//! virtual, so a deadline of minutes costs milliseconds. Each test has its own network and mounts (`sandbox.rs`).

#![allow(
    clippy::unwrap_used,
    clippy::panic,
    clippy::indexing_slicing,
    clippy::print_stdout,
    clippy::large_enum_variant,
    reason = "a test stops where it fails, prints its counts, and has few operations"
)]

mod api;
mod applications;
mod blame;
mod bystanders;
mod chart_guard;
mod cluster;
mod crashes;
mod dead_share;
mod error_codes;
mod faults;
mod follow_ups;
mod helper;
mod judged_objects;
mod kept_data;
mod neighbour;
mod object_health;
mod objects;
mod operations;
mod planning;
mod policy_loop;
mod probes;
mod rehearsal;
mod reinstalls;
mod replica_sets;
mod restarts;
mod resumed_restore;
mod sandbox;
mod scenarios;
mod split_brain;
mod status;
mod sweep;
mod vanished;
mod volumes;
