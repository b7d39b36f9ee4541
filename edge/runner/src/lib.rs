//! The coordinator, which is the part of the Belay process that gathers facts and executes a run on its nodes.
//!
//! This crate owns the run directories, the steps and the health checks. All decisions about a run are made by the
//! engine. `xtask/src/floors.rs` defines the dependency order of this crate's folders.

mod application_checks;
mod changed;
mod facts;
mod gates;
mod left_run;
mod leftover_pods;
mod linux;
mod records;
mod restarts;
mod run;
mod session;
mod since;
mod sites;
mod steps;
mod stored_copy;
pub mod timer;
mod vanished;

pub use application_checks::{ApplicationResult, run_application_checks};
pub use belay_cluster::{
    Api, ClusterError, EnrolmentPod, Kubeconfig, KubeconfigError, PolicyObject, ensure_job, policy_definition,
};
pub use facts::admin_api::open_api;
pub use facts::coming_up::gather_when_up;
pub use facts::gather::{Gathered, gather, gather_passwords, gather_userland};
pub use facts::objects::{gather_helm_releases, gather_inventory};
pub use facts::plan_reads::{
    add_healthy_storage, add_restart_candidates, kured_blockers, nodes_with_labels, survey_for_drain, survey_for_reboot,
};
pub use facts::traces::{has_k3s_service, trace_of_k3s};
pub use left_run::LeftRun;
pub use leftover_pods::{clean_up_abandoned, lift_leftover_cordons, remove_leftover_pods};
pub use records::auto_dir::AutoDir;
pub use records::clock::Clock;
pub use records::error::RunError;
pub use records::halt::HaltRequest;
pub use records::holding::Holding;
pub use records::interrupt::Interrupt;
pub use records::measured::measured_start;
pub use records::node_journal_entry::{NodeJournalEntry, disagreements};
pub use records::run_dir::{RunDir, folder_of_copies, name_of_copy};
pub use records::run_journal::NodeRecord;
pub use records::sink::{Progress, Sink};
pub use records::state_dir::StateDir;
pub use records::stored_run::StoredRun;
pub use run::abandon::abandon;
pub use run::runner::{Host, Hosts, Outcome, Runner};
pub use run::shutdown::shuts_down;
pub use session::ServerNode;
pub use since::{FailedRead, changed_since, gather_since, publish_regression_count, regressions_since_run};
pub use sites::own_cluster::{add_unwatched, hosts_served_by_cluster};
pub use stored_copy::{Identities, StoredCopy, Unopened, encryptor, read_recipients};
pub use vanished::{Compared, compare_objects};
