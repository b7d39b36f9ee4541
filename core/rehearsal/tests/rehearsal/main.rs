//! Tests what a rehearsal compares, and what its journal means.

#![allow(clippy::unwrap_used, clippy::panic, clippy::indexing_slicing, reason = "a test stops where it fails")]

mod compare;
mod result;
