//! The rollback of a plan: which steps undo a run from each point.
//!
//! `SwapBack` restores only the previous binary, and `PutBack` also restores the rollback copy of the datastore. `Gate` runs the health
//! checks.

use belay_facts::{RollbackMode, Undo};
use belay_steps::Asked;

use crate::{Goal, NodePlan, Step, StepKind};

/// How far a run has progressed on its node when the rollback starts. This determines the steps of the rollback.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Reached {
    /// `stop` never started. K3s runs as before, and Belay only removes its own files.
    Prepared,
    /// `stop` has started, but `start` has not. The new version never ran, so only the old version has written the data.
    Stopped,
    /// `start` has started, so the new version may have written data; or `restore` has started, so the data may have been replaced; or
    /// the node may have rebooted.
    Started,
    /// The first rollback in mode `binary` was attempted and failed. The old version may have written data as well, so the rollback
    /// copy is restored next. The forward steps never reach this point.
    SwappedBack,
}

impl Reached {
    pub const ALL: [Self; 4] = [Self::Prepared, Self::Stopped, Self::Started, Self::SwappedBack];

    /// The part of a step's id that follows the node. It differs between the first and the second rollback, so that ids are unique.
    const fn prefix(self) -> &'static str {
        match self {
            Self::Prepared | Self::Stopped | Self::Started => "back.",
            Self::SwappedBack => "back2.",
        }
    }
}

impl NodePlan {
    /// The steps of the rollback from this point, in order. Every rollback uses these steps.
    #[must_use]
    pub fn inverse(&self, reached: Reached) -> Vec<Step> {
        use StepKind::{Cleanup, Gate, PutBack, Start, Stop, SwapBack};
        let kinds: &[StepKind] = match (reached, self.undo_from(reached)) {
            (Reached::Prepared, _) => &[Cleanup],
            _ if self.goal == Goal::Reboot => &[],
            // No data has been replaced yet, and restarting K3s would be useless, because it was not working before.
            (Reached::Stopped, _) if self.way_back.class == RollbackMode::Aside => &[Cleanup],
            (Reached::Stopped, _) => &[SwapBack, Start, Gate, Cleanup],
            (_, Some(Undo::Binary)) => &[Stop, SwapBack, Start, Gate, Cleanup],
            (_, Some(Undo::Copy)) => &[Stop, PutBack, Start, Gate, Cleanup],
            (_, None) => &[],
        };
        let mut steps = Vec::new();
        let node = self.node();
        let find_forward = |kind| self.steps().find(|step| step.kind == kind);
        for &kind in kinds {
            // A rollback step has the deadline of the step that it undoes or repeats.
            let forward_step = match kind {
                // Without data of its own, a node has no step `keep`.
                SwapBack | PutBack => find_forward(StepKind::SaveRollbackCopy).or_else(|| find_forward(StepKind::Swap)),
                // A run on a clone has no `commit`, and a drill has neither `start` nor `gate`.
                Cleanup => find_forward(StepKind::Commit).or_else(|| find_forward(StepKind::Fence)),
                Start => find_forward(Start).or_else(|| find_forward(StepKind::Crash)),
                Gate => find_forward(Gate).or_else(|| find_forward(StepKind::Baseline)),
                other => find_forward(other),
            };
            let Some(forward_step) = forward_step else { continue };
            let mut step = Step::new(node, reached.prefix(), kind, forward_step.deadline);
            if kind == Gate {
                step.gates = forward_step.gates.iter().copied().filter(|gate| gate.is(Asked::Rollback)).collect();
                step.not_asked = forward_step.not_asked.clone();
            }
            steps.push(step);
        }
        steps
    }

    /// How to undo the change from this point. `None` if the new version cannot have run, or if the rollback mode has no further
    /// option.
    fn undo_from(&self, reached: Reached) -> Option<Undo> {
        let attempt = match reached {
            Reached::Prepared | Reached::Stopped => return None,
            Reached::Started => 0,
            Reached::SwappedBack => 1,
        };
        self.way_back.class.undos().get(attempt).copied()
    }

    /// The rollback mode that applies from this point.
    #[must_use]
    pub const fn rollback_mode_from(&self, reached: Reached) -> RollbackMode {
        match reached {
            Reached::Prepared => RollbackMode::Untouched,
            Reached::Stopped | Reached::Started => self.way_back.class,
            Reached::SwappedBack => match self.way_back.class {
                class @ (RollbackMode::Aside | RollbackMode::LastMember) => class,
                _ => RollbackMode::Keep,
            },
        }
    }

    /// Whether the run can roll back from this point. If it cannot, the engine retries a failed step, and then ends the run as needing
    /// manual intervention.
    #[must_use]
    pub const fn can_roll_back_from(&self, reached: Reached) -> bool {
        let forward_only = matches!(self.way_back.class, RollbackMode::Aside | RollbackMode::LastMember)
            || matches!(self.goal, Goal::Reboot);
        !(forward_only && matches!(reached, Reached::Started | Reached::SwappedBack))
    }

    /// Whether a second rollback follows if the one from this point fails.
    #[must_use]
    pub fn has_second_rollback_from(&self, reached: Reached) -> bool {
        reached == Reached::Started && self.way_back.class.undos().len() > 1
    }

    /// The step with this id, among the forward steps and those of every rollback.
    #[must_use]
    pub fn any_step(&self, id: &str) -> Option<Step> {
        let find_in_rollbacks =
            || Reached::ALL.into_iter().flat_map(|reached| self.inverse(reached)).find(|step| step.id == id);
        self.steps().find(|step| step.id == id).cloned().or_else(find_in_rollbacks)
    }
}
