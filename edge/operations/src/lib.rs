//! The operations of Belay. [`operate`] takes a [`Request`], plans it, asks the user for confirmation, and runs the plan.
//! Commands and the policy both use this sequence, which is defined in `operation.rs`.
//!
//! This crate gathers the input for the decisions in `core`, and uses `belay-runner` to carry them out. It prints nothing: plans
//! and reports go to a [`Screen`], and notes to the `log`. `xtask/src/floors.rs` defines the layering of its folders.

pub mod abandon;
mod admission;
pub mod approve;
pub mod audit;
pub mod check;
pub mod config_export;
mod context;
pub mod defaults;
pub mod enrolment;
mod error;
mod exit;
mod given_file;
mod logins;
mod operation;
mod phases;
mod plan_inputs;
mod planners;
mod prepared;
pub mod prune;
mod readers;
pub mod request;
mod root;
mod runs;
pub mod status;
pub mod tend;
pub mod unattended;
pub mod weekly;

// The sample runs of the report's tests.
#[cfg(test)]
#[path = "../../../core/report/tests/story/mod.rs"]
mod story;

pub use context::{Context, Meter, Screen, today};
pub use error::{Detail, Error, Kind, LostWrites};
pub use exit::Exit;
pub use given_file::read_plan;
pub use logins::inventory::Inventory;
pub use logins::link::{node_name, open_link};
pub use operation::{Outcome, operate};
pub use plan_inputs::application_checks::read_check_file;
pub use plan_inputs::components::learn_hops;
pub use plan_inputs::judge::running_version;
pub use plan_inputs::target::{may_exist, target_release, unknown_release};
pub use prepared::{Begin, Ended, Prepared};
pub use readers::facts::{gather_facts, read_saved_facts, write_facts_for_planner};
pub use readers::report::read_report;
pub use request::{Mode, Request};
pub use root::{ensure_root, ensure_root_on_server, is_root};
pub use runs::notify::{default_notify_file, notify_file, recipients};
pub use runs::on_clone::remove_leftover_clone;
pub use runs::run::{find_run, hosts};
pub use runs::tending::{disable_timer_if_idle, open_run};
