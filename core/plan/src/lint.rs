//! The rules that every plan must satisfy, checked whenever a plan file is read.
//!
//! These rules concern only the plan itself. `NodePlan::ensure_still_valid` checks whether it still matches the cluster.

use std::collections::BTreeSet;

use belay_facts::{DatastoreKind, RollbackMode, Span};

use crate::lease::shortest_lease;
use crate::{AddOns, Goal, NodePlan, Step, StepKind};

/// A rule that a plan breaks. The cause is a bug in the planner, or an edited file with a forged digest.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Lint {
    #[error("it has no steps")]
    NoSteps,
    #[error("step {0} occurs twice")]
    RepeatedStep(String),
    #[error("step {step} is for {node}, which is not the node of its plan")]
    StrangeNode { step: String, node: String },
    /// `first` must come before `then` on the same node, because a safe rollback depends on it.
    #[error("on {node}, {first} must come before {then}")]
    Order { node: String, first: StepKind, then: StepKind },
    #[error("step {0} has no deadline")]
    NoDeadline(String),
    /// The plan stops K3s without a watchdog, so the node could not roll back if the coordinator disappeared. Plans from early versions
    /// have no watchdog.
    #[error("on {node}, there is no arm-guard before stop, so the node could not roll back automatically")]
    Unguarded { node: String },
    /// The watchdog could act while the coordinator is only waiting for a step.
    #[error("step {step} has a lease of {lease}; the deadlines of the steps after it need {shortest}")]
    ShortLease { step: String, lease: Span, shortest: Span },
    #[error("step {0} has no soak duration, or its deadline is shorter than the soak")]
    SoakWithoutLength(String),
    #[error("step {0} has no health checks")]
    GateAsksNothing(String),
    /// The id is unsafe or does not match the digest. It becomes part of file names on the coordinator and on nodes.
    #[error("its id `{0}` is not a date and four hex digits of its digest")]
    Id(String),
    /// Plans with this goal and rollback mode do not have such a step.
    #[error("step {0} does not belong in a plan with this goal")]
    WrongWay(String),
    /// A restore does not name its source, or another plan names one.
    #[error("its goal and its field `restore` contradict each other")]
    RestoresNothing,
    /// A plan with this goal, or between these versions, cannot have this rollback mode.
    #[error("`{0}` in its field `way-back` is not valid for its goal or its versions")]
    WrongClass(RollbackMode),
}

impl NodePlan {
    /// The optional steps that this plan must have.
    pub(crate) fn wanted_steps(&self) -> Vec<StepKind> {
        let has = |kind| self.steps().any(|step| step.kind == kind);
        let datastore = self.preconditions.touched.first().map_or(DatastoreKind::External, |node| node.datastore);
        let has_database = self.way_back.class == RollbackMode::External && datastore != DatastoreKind::External;
        let backs_up = self.backup_to.is_some() || has(StepKind::Backup) || has_database;
        let exchanges_rows = has(StepKind::LoadRows) || has(StepKind::ExchangeRows);
        let optional = [
            (StepKind::ReceiveBackup, self.restore.as_ref().is_some_and(|source| source.copy_of.is_some())),
            (StepKind::Backup, backs_up),
            (StepKind::ProveBackup, backs_up),
            (StepKind::CopyBackup, self.backup_to.is_some()),
            (StepKind::BootBackup, self.boot_backup),
            (StepKind::LoadRows, exchanges_rows),
            (StepKind::Hold, datastore.is_sql_server()),
            (StepKind::ExchangeRows, exchanges_rows),
            (StepKind::Baseline, has(StepKind::Baseline)),
            (StepKind::GuardCharts, !self.guarded_charts.is_empty()),
            (StepKind::RestartOperators, has(StepKind::RestartOperators)),
            (StepKind::Stay, has(StepKind::Stay)),
        ];
        let wanted = optional.into_iter().filter_map(|(kind, is_wanted)| is_wanted.then_some(kind));
        wanted
            .chain(self.add_ons.iter().flat_map(AddOns::steps))
            .chain(self.host.steps().map(|(kind, _)| kind))
            .collect()
    }

    /// The rules that the plan of an existing run breaks. It may lack the watchdog, as plans from early versions do.
    #[must_use]
    pub fn lints_of_run(&self) -> Vec<Lint> {
        let mut lints = self.lint();
        lints.retain(|lint| !matches!(lint, Lint::Unguarded { .. }));
        lints
    }

    /// All rules that this plan breaks.
    #[must_use]
    pub fn lint(&self) -> Vec<Lint> {
        let mut lints = Vec::new();
        let is_safe = |c: char| c.is_ascii_alphanumeric() || c == '-';
        if !self.id.chars().all(is_safe) || !self.id.ends_with(&format!("-{}", self.digest.short(4))) {
            lints.push(Lint::Id(self.id.clone()));
        }
        if self.steps().next().is_none() {
            lints.push(Lint::NoSteps);
        }
        if self.goal != Goal::Rehearse && (self.goal == Goal::Restore) != self.restore.is_some() {
            lints.push(Lint::RestoresNothing);
        }
        let same_minor = self.from.minor_name() == self.to.minor_name();
        let is_mode_valid = match self.way_back.class {
            mode if self.goal.is_on_clone() => mode == RollbackMode::Keep,
            mode if self.goal == Goal::Reboot => {
                matches!(
                    mode,
                    RollbackMode::Untouched | RollbackMode::Swap | RollbackMode::Member | RollbackMode::External
                )
            }
            RollbackMode::Keep
            | RollbackMode::Swap
            | RollbackMode::Member
            | RollbackMode::LastMember
            | RollbackMode::External => self.goal != Goal::Backup,
            RollbackMode::Binary if self.verifies_data => self.goal != Goal::Backup,
            RollbackMode::Binary => self.goal == Goal::Upgrade && same_minor,
            RollbackMode::Untouched => self.goal == Goal::Backup,
            RollbackMode::Aside => self.goal == Goal::Restore,
        };
        if !is_mode_valid {
            lints.push(Lint::WrongClass(self.way_back.class));
        }
        let mut step_ids = BTreeSet::new();
        let mut expected = self.goal.steps(self.way_back.class, &self.wanted_steps());
        let node = &self.work.node;
        for step in self.steps() {
            if !step_ids.insert(&step.id) {
                lints.push(Lint::RepeatedStep(step.id.clone()));
            }
            if step.node != *node {
                lints.push(Lint::StrangeNode { step: step.id.clone(), node: step.node.clone() });
            }
            if step.deadline == Span::ZERO {
                lints.push(Lint::NoDeadline(step.id.clone()));
            }
            if !expected.contains(&step.kind) {
                lints.push(Lint::WrongWay(step.id.clone()));
            }
            if step.kind == StepKind::Soak && step.length.is_none_or(|length| length >= step.deadline) {
                lints.push(Lint::SoakWithoutLength(step.id.clone()));
            }
            let runs_health_checks = matches!(step.kind, StepKind::Baseline | StepKind::Gate | StepKind::Soak);
            if runs_health_checks && step.gates.is_empty() {
                lints.push(Lint::GateAsksNothing(step.id.clone()));
            }
        }
        let kinds: Vec<StepKind> = self.steps().map(|step| step.kind).collect();
        if expected.contains(&StepKind::ArmGuard) && !kinds.contains(&StepKind::ArmGuard) {
            lints.push(Lint::Unguarded { node: node.clone() });
        }
        // Plans from earlier versions may lack the steps that were added since.
        expected.retain(|kind| !kind.declaration().applies.is_added || kinds.contains(kind));
        lints.extend(wrong_order(node, &expected, &kinds));
        let shortest = shortest_lease(self.steps());
        lints.extend(
            self.steps().find(|step| step.kind == StepKind::ArmGuard).and_then(|step| short_lease(step, shortest)),
        );
        lints
    }
}

fn short_lease(step: &Step, shortest: Span) -> Option<Lint> {
    let lease = step.lease.unwrap_or(Span::ZERO);
    (lease < shortest).then(|| Lint::ShortLease { step: step.id.clone(), lease, shortest })
}

/// The first pair of steps that is missing or in the wrong order.
fn wrong_order(node: &str, expected: &[StepKind], kinds: &[StepKind]) -> Option<Lint> {
    for (first, then) in expected.iter().zip(expected.iter().skip(1)) {
        let position = |kind| kinds.iter().position(|k| k == kind);
        let in_order = matches!((position(first), position(then)), (Some(a), Some(b)) if a < b);
        if !in_order {
            return Some(Lint::Order { node: node.to_owned(), first: *first, then: *then });
        }
    }
    None
}
