//! Runs the program `belay` as a user does, without a cluster.

#![allow(clippy::unwrap_used, clippy::panic, clippy::indexing_slicing, reason = "a test stops where it fails")]

mod bad_input;
mod bundles;
mod knowing;
mod laptop;
mod later;
mod logs;
mod manifests;
mod proofs;
mod software;
#[path = "../../../../core/report/tests/story/mod.rs"]
mod story;
