//! What the coordinator's crates need of their own machine: its certificates, the user's programs and shares, and digests of files.

mod file_digest;
pub mod program;
pub mod share;
pub mod web;

pub use file_digest::digest_of;
