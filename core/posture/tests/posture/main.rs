//! Tests how readings are made and compared.

#![allow(clippy::unwrap_used, clippy::panic, clippy::indexing_slicing, reason = "a test stops where it fails")]

mod captured;
mod controls;
mod ports;
mod services;
mod settings;
