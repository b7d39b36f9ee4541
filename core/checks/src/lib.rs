//! Finds the risks of an upgrade: evaluates rules over the facts of a cluster and returns findings.
//!
//! This crate owns the rules and the tables about releases, flags and APIs (`knowledge/`), and it evaluates them. The
//! crates in `edge/` read the facts, and `core/plan` decides what follows from a finding. The crate is pure: callers
//! pass the current date.
//!
//! Its folders are layers, and each uses only those after it: `schedule`, `check`, `config`, `apis`, `software`, `knowledge`,
//! `releases`, `tables`, `rules`, `findings`. `cargo xtask layers` checks this.

mod apis;
mod check;
mod config;
mod findings;
mod knowledge;
mod releases;
mod rules;
mod schedule;
mod software;
mod tables;

pub use apis::api_user::{ApiFate, ApiSource, ApiUser};
pub use apis::api_users::{EndingKind, api_users, ending_kinds};
pub use check::advisories::{advisory_balance, advisory_balance_after_run};
pub use check::ask_rules::{VersionChange, check, check_for};
pub use check::baseline::{Baseline, BaselineError};
pub use check::download::{DROPS_ACCESS_LIMIT, findings_before_download};
pub use check::later_hops::add_later_hops;
pub use check::space::Space;
pub use check::table::{RuleRow, table};
pub use config::diff::{ConfigLine, Fate, config_diff};
pub use config::fix::{ConfigEdit, ConfigFix, DropIn, NeedsYou, Reason, config_fix};
pub use config::patch::{PatchError, config_patch};
pub use findings::accepted::{Acceptance, AcceptedRisks};
pub use findings::error::KnowledgeError;
pub use findings::finding::{Finding, Severity, Verdict, blocked_only_by_missing_facts, blocks, reaches_limit, worst};
pub use findings::subject::Subject;
pub use knowledge::age::{Age, Aged};
pub use knowledge::bundle::Bundle;
pub use knowledge::clash::Clash;
pub use knowledge::counts::Counts;
pub use knowledge::known::{Knowledge, RULE_IDS};
pub use knowledge::mark::BundleMark;
pub use knowledge::signer::Signer;
pub use releases::advisory::balance::{AdvisoryBalance, CountedAdvisory, CountedComponent};
pub use releases::advisory::component::AdvisoryComponent;
pub use releases::advisory::entry::Advisory;
pub use releases::advisory::list::Advisories;
pub use releases::advisory::osv::OsvRecord;
pub use releases::advisory::rating::Rating;
pub use releases::components::Components;
pub use releases::contents::Contents;
pub use releases::release::{Hazard, Release, Releases};
pub use releases::route::{Avoided, CurrentVersion, Hop, NoRoute, ReleaseGraph, Route};
pub use releases::survey::{Channel, MinorLine, Support, Survey};
pub use releases::wanted::Wanted;
pub use rules::object_condition::ObjectCondition;
pub use rules::rule::{Operation, Rule, Scope};
pub use schedule::{Candidate, Decision, Freeze, Obstacle, RECONCILIATION_INTERVAL, Schedule, Window};
pub use software::installed::{InstalledAddOn, InstalledSoftware};
pub use software::kube_version::KubeVersionRange;
pub use tables::changed::ChangedFlags;
pub use tables::flags::K3sFlags;
pub use tables::removed::{EndingApi, Gone, GoneIn, LockedGate, Removed};
pub use tables::replacements::{Replacement, Replacements};
pub use tables::software_version::SoftwareVersion;
pub use tables::tested::{TestedRange, TestedVersions};
