//! Tests every form in which Belay shows checks, plans and runs.

#![allow(clippy::unwrap_used, clippy::panic, clippy::indexing_slicing, reason = "a test stops where it fails")]

mod add_ons;
mod advisories;
mod check;
mod check_verdict;
mod cluster;
mod html;
mod junit;
mod model;
mod posture;
mod preview;
mod route;
mod several_servers;
mod sites;
mod status;
#[path = "../../../../core/report/tests/story/mod.rs"]
mod story;
mod summary;
mod text;
