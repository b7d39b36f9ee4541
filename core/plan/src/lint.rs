//! The rules that every plan must keep, checked whenever a plan file is read.
//!
//! Owns the rules about a plan itself. Whether the plan still fits the cluster is for `Plan::ensure_still_valid`.

use std::collections::BTreeSet;
use std::fmt;

use belay_facts::{Span, WayClass};

use crate::lease::shortest_lease;
use crate::{AddOns, Goal, Plan, Step, StepKind};

/// A rule that a plan breaks. The cause is a bug in the planner, or an edited file with a forged digest.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Lint {
    NoSteps,
    RepeatedStep(String),
    StrangeNode {
        step: String,
        node: String,
    },
    /// `first` must come before `then` on the same node, because it protects the way back.
    Order {
        node: String,
        first: StepKind,
        then: StepKind,
    },
    NoDeadline(String),
    /// The plan stops K3s without a guard, so the node could not go back if the coordinator disappeared. Plans of early
    /// versions have no guard.
    Unguarded {
        node: String,
    },
    /// The guard could act while the coordinator only waits for a step.
    ShortLease {
        step: String,
        lease: Span,
        shortest: Span,
    },
    SoakWithoutLength(String),
    GateAsksNothing(String),
    /// The id is unsafe or does not match the digest. It becomes part of file names on the coordinator and on nodes.
    Id(String),
    /// Plans with this goal and this way back do not have such a step.
    WrongWay(String),
    /// A restore does not name its source, or another plan names one.
    RestoresNothing,
    /// A plan with this goal, or between these versions, cannot have this class of way back.
    WrongClass(WayClass),
}

impl fmt::Display for Lint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NoSteps => f.write_str("it has no steps"),
            Self::RepeatedStep(id) => write!(f, "step {id} occurs twice"),
            Self::StrangeNode { step, node } => write!(f, "step {step} is for {node}, which is not a node of its wave"),
            Self::Order { node, first, then } => write!(f, "on {node}, {first} must come before {then}"),
            Self::NoDeadline(id) => write!(f, "step {id} has no deadline"),
            Self::Unguarded { node } => {
                write!(f, "on {node}, there is no arm-guard before stop, so the node could not go back by itself")
            }
            Self::ShortLease { step, lease, shortest } => {
                write!(f, "step {step} has a lease of {lease}; the deadlines of the steps after it need {shortest}")
            }
            Self::SoakWithoutLength(id) => {
                write!(f, "step {id} does not say how long to soak, or its deadline is shorter")
            }
            Self::GateAsksNothing(id) => write!(f, "step {id} has no gates"),
            Self::Id(id) => write!(f, "its id `{id}` is not a date and four hex digits of its digest"),
            Self::RestoresNothing => f.write_str("its goal and its field `restore` contradict each other"),
            Self::WrongClass(class) => write!(f, "its way back cannot be of class {class}"),
            Self::WrongWay(id) => write!(f, "step {id} does not belong in a plan with this goal"),
        }
    }
}

impl Plan {
    /// The optional steps that this plan must have.
    fn wanted_steps(&self) -> Vec<StepKind> {
        let copies = self.backup_to.as_ref().map(|_| StepKind::CopyBackup);
        let stays = self.steps().map(|step| step.kind).find(|kind| *kind == StepKind::Stay);
        let of_add_ons = self.add_ons.iter().flat_map(AddOns::steps);
        copies
            .into_iter()
            .chain(self.boot_backup.then_some(StepKind::BootBackup))
            .chain(stays)
            .chain(of_add_ons)
            .collect()
    }

    /// All rules that this plan breaks.
    #[must_use]
    pub fn lint(&self) -> Vec<Lint> {
        let mut lints = Vec::new();
        let safe = |c: char| c.is_ascii_alphanumeric() || c == '-';
        if !self.id.chars().all(safe) || !self.id.ends_with(&format!("-{}", self.digest.short(4))) {
            lints.push(Lint::Id(self.id.clone()));
        }
        if self.steps().next().is_none() {
            lints.push(Lint::NoSteps);
        }
        if (self.goal == Goal::Restore) != self.restore.is_some() {
            lints.push(Lint::RestoresNothing);
        }
        let same_minor = self.from.minor_name() == self.to.minor_name();
        let fits = match self.way_back.class {
            class if self.goal.is_on_clone() => class == WayClass::Keep,
            WayClass::Keep | WayClass::Swap | WayClass::Member | WayClass::LastMember => self.goal != Goal::Backup,
            WayClass::Binary => self.goal == Goal::Upgrade && same_minor,
            WayClass::Untouched => self.goal == Goal::Backup,
            WayClass::Aside => self.goal == Goal::Restore,
        };
        if !fits {
            lints.push(Lint::WrongClass(self.way_back.class));
        }
        let mut seen = BTreeSet::new();
        let expected = self.goal.steps(self.way_back.class, &self.wanted_steps());
        for wave in &self.waves {
            for step in &wave.steps {
                if !seen.insert(&step.id) {
                    lints.push(Lint::RepeatedStep(step.id.clone()));
                }
                if !wave.nodes.contains(&step.node) {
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
                let asks = matches!(step.kind, StepKind::Baseline | StepKind::Gate | StepKind::Soak);
                if asks && step.gates.is_empty() {
                    lints.push(Lint::GateAsksNothing(step.id.clone()));
                }
            }
            for node in &wave.nodes {
                let steps = || wave.steps.iter().filter(|step| step.node == *node);
                let kinds: Vec<StepKind> = steps().map(|step| step.kind).collect();
                let mut expected = expected.clone();
                if expected.contains(&StepKind::ArmGuard) && !kinds.contains(&StepKind::ArmGuard) {
                    lints.push(Lint::Unguarded { node: node.clone() });
                    expected.retain(|kind| *kind != StepKind::ArmGuard);
                }
                lints.extend(wrong_order(node, &expected, &kinds));
                let shortest = shortest_lease(steps());
                lints.extend(
                    steps().find(|step| step.kind == StepKind::ArmGuard).and_then(|step| short_lease(step, shortest)),
                );
            }
        }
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
