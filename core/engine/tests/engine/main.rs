//! Plays runs against models of nodes and clusters.

#![allow(
    clippy::unwrap_used,
    clippy::panic,
    clippy::indexing_slicing,
    clippy::print_stdout,
    reason = "a test stops where it fails"
)]

mod cluster;
mod expectation;
mod model;
mod node_status;
mod protocol;
mod put_back_elsewhere;
mod rollout;
mod saga;
