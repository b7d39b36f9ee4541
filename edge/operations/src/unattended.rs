//! Unattended upgrades (ADR 0033). `pass` defines the sequence of each reconciliation that the timer starts.

mod announce;
mod backups;
mod hop;
mod newer_plan;
mod observe;
mod open_run;
mod publish;
mod reboot;
mod reconciliation;
mod request;
mod source;
mod stall;

pub use announce::remove_metrics;
pub use backups::{forget_retention, retention_here};
pub(crate) use reconciliation::make_pass;
pub use reconciliation::preview_reconciliation;
pub use request::upgrade_by_settings;
pub use source::Source;
pub(crate) use stall::Watchdog;
