//! Tests plans: their steps, previews and stored forms.

#![allow(clippy::unwrap_used, clippy::panic, clippy::indexing_slicing, reason = "a test stops where it fails")]

mod absence;
mod add_ons;
mod cluster;
mod databases;
mod given;
mod going_back;
mod host_work;
mod later;
mod planner;
mod preview;
mod reboot;
mod restarts;
mod restore;
mod servers;
mod split;
mod waves;
