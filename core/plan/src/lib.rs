//! Plans: what a run will do, in which order, and how it rolls back.
//!
//! This crate contains the planner, the format of plan files, their digest and lint, the rollback steps, the check that a plan is still
//! valid, and the preview of its effect on workloads. A plan is immutable and complete, so that `belay-engine`, which carries it out,
//! has no choices to make.

mod absence;
mod add_ons;
mod application_check;
mod application_check_file;
mod canary_volume;
mod chart_guard;
mod cluster_planner;
mod draft;
mod drain;
mod error;
mod expect;
mod file;
mod goal;
mod host_work;
mod inverse;
mod last_drill;
mod lease;
mod lint;
mod measures;
mod member;
mod node_plan;
mod part;
mod plan;
mod planner;
mod preconditions;
mod present;
mod preview;
mod reboot_planner;
mod refusal;
mod rehearsal_planner;
mod restarts;
mod restore_planner;
mod restore_source;
mod restored_servers;
mod rollback_plan;
mod rollback_planner;
mod room;
mod shared_data;
mod step;
mod storage;
mod volume_effects;
mod waves;

pub use absence::{Absence, BUDGET_RULE, LAST_REPLICA_RULE, RebootSurvey};
pub use add_ons::{ADD_ON_STAYS, AddOns, CHART_JOBS, DNS_DEPLOYMENT, KeptAddOn, Replaced, SpareDns};
pub use application_check::{ApplicationCheck, Question};
pub use application_check_file::{WrittenCheck, read_own_checks};
pub use belay_facts::RollbackMode;
pub use belay_steps::{GateName, ImageArchive, MultiServerRestore, StepKind};
pub use cluster_planner::{ClusterRequest, plan_cluster, plan_rollback, plan_whole_restore};
pub use drain::{Drain, Moving, Stay, may_leave, refusing_budget, workload_of};
pub use error::PlanError;
pub use expect::{Expect, Mebibytes};
pub use file::{CLUSTER_FORMAT, FORMAT, Outline};
pub use goal::Goal;
pub use host_work::{DrainRequest, HostWork, kured_of};
pub use inverse::Reached;
pub use last_drill::LastDrill;
pub use lint::Lint;
pub use node_plan::{Artifact, ClusterRef, NodePlan, NodeWork};
pub use part::Part;
pub use plan::{ClusterLint, Group, Plan, Server};
pub use planner::{BackupRequest, PlanRequest, backup_plan, plan};
pub use preconditions::{Changed, NodePreconditions, Preconditions};
pub use present::{datastore_damage, earlier_node, why_unreadable, with_earlier_cluster};
pub use preview::{
    Basis, Expected, Fate, Hold, MeasuredRun, MeasuredStep, Preview, PreviewRequest, Range, WorkloadPreview,
    WorkloadSource,
};
pub use reboot_planner::{Reboot, RebootRequest, USUAL_BOOT, plan_reboot};
pub use refusal::{Refusal, code_of_blockers, describe_blockers, etcd_restore_commands};
pub use rehearsal_planner::{CLONE, RehearsalRequest, rehearsal_plan, rollback_rehearsal_plan};
pub use restarts::{RestartChoice, Restarts};
pub use restore_planner::{BinaryRestoreRequest, RestoreRequest, Unread, binary_restore_plan, restore_plan};
pub use restore_source::RestoreSource;
pub use restored_servers::Members;
pub use rollback_plan::RollbackPlan;
pub use rollback_planner::{EarlierState, RollbackPlanner, joined_agents, nodes_to_roll_back};
pub use room::{NoRoom, ensure_room_for_backups};
pub use shared_data::{default_rollback_mode, disabled_features};
pub use step::Step;
pub use storage::StorageKind;
pub use volume_effects::{VolumeEffect, returning_volumes, volume_effects};
pub use waves::AtOnce;
