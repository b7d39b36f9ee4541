//! Upgrades that nobody types (ADR 0033). `pass` has the order of what happens at each call of the timer.

mod announce;
mod look;
mod open_run;
pub mod pass;
pub mod source;
mod start;

pub use announce::{outlook_text, remove_metrics};
