//! The model of a run's report: its figures, its verdict, the next steps, and the format `report/v1`.
//!
//! A [`Report`] is computed from the plan, the journal and the facts of a run. `belay-report` renders it as text, HTML,
//! Markdown and JUnit.

mod cluster_verdict;
mod data_impact;
mod measured_run;
mod model;
mod next_steps;
mod proof;
mod quantity;
mod reboot_verdict;
mod rehearsal_verdict;
mod verdict;
mod wording;

pub use cluster_verdict::BEFORE_COMMAND;
pub use data_impact::data_impact;
pub use measured_run::measured_run;
pub use model::{
    ApiGap, Attempt, ClientGap, Direction, Disturbed, EndReport, FactRow, FactsReport, Found, GateReport,
    JournalReport, LaterReport, Lost, LostObject, NodePosture, NodeReport, Noted, OutageReport, REJOIN_COMMAND,
    Receipt, Report, ResumeReport, RollbackReport, SavedObjects, StepOutcome, StepReport, Vanished,
    describe_consequences, rejoin_step, restore_effects,
};
pub use proof::{level_words, proof_summary};
pub use quantity::{
    between, clock, count, date_and_time, duration, end_name, names, planned_duration, short_digest, size, title,
};
pub use reboot_verdict::what_was_done;
pub use verdict::step_failure;
pub use wording::{capitalised, uncapitalised};
