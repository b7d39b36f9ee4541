//! Everything that Belay shows to users and writes for other programs: reports, plans, findings and lists.
//!
//! Text, HTML, Markdown and JUnit are rendered from the [`Report`] of `belay-report-model`, whose types this crate
//! re-exports. It reads no files and makes no decisions.

mod add_ons_text;
mod advisories_text;
mod api_users_text;
mod approval_text;
mod changes_text;
mod check;
mod check_verdict;
mod cluster_text;
mod config_fix_text;
mod config_text;
mod dns_text;
mod findings_text;
mod host_text;
mod html;
mod impact_text;
mod junit;
mod knowledge_report;
mod knowledge_text;
mod markdown;
mod nodes_text;
mod objects_text;
mod plan_text;
mod posture_text;
mod preview_text;
mod reboot_text;
mod rehearsal_text;
mod restarts_text;
mod route_dot;
mod route_text;
mod routes_text;
mod rule_text;
mod rules_text;
mod run_list;
mod since_text;
mod software_text;
mod status_text;
mod style;
mod summary_text;
mod text;
mod versions_text;

pub use advisories_text::advisories_text;
pub use api_users_text::{api_users_text, folder_text};
pub use belay_report_model::{
    ApiGap, Attempt, ClientGap, Direction, Disturbed, EndReport, FactRow, FactsReport, Found, GateReport,
    JournalReport, LaterReport, Lost, LostObject, NodePosture, NodeReport, Noted, OutageReport, Receipt, Report,
    ResumeReport, RollbackReport, SavedObjects, StepOutcome, StepReport, Vanished, clock, count, date_and_time,
    duration, end_name, measured_run, names, planned_duration, proof_summary, restore_effects, size, step_failure,
    title,
};
pub use check::{CheckReport, check_junit, check_markdown, check_sarif};
pub use check_verdict::{CheckVerdict, Tally, api_scope_markdown, needs_node_text};
pub use cluster_text::cluster_plan_text;
pub use config_fix_text::config_fix_text;
pub use config_text::config_text;
pub use findings_text::{findings_text, known_text, merged_across_nodes, statement};
pub use html::html;
pub use junit::junit;
pub use knowledge_report::{BundleReport, KnowledgeReport};
pub use knowledge_text::knowledge_text;
pub use markdown::markdown;
pub use objects_text::objects_text;
pub use plan_text::{caveats_text, plan_text};
pub use preview_text::preview_text;
pub use rehearsal_text::past_rehearsals_text;
pub use route_dot::route_dot;
pub use route_text::{no_route_text, route_text};
pub use rule_text::rule_text;
pub use rules_text::rules_text;
pub use run_list::{RunAbout, RunLine, RunResult, runs_text};
pub use since_text::since_text;
pub use software_text::software_text;
pub use status_text::status_text;
pub use style::{Mark, Style};
pub use text::{outcome_text, text};
pub use versions_text::{hazards_text, versions_text};
