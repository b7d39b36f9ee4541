//! How far a run has gone on its node.

use belay_facts::{Mutant, mutated};
use belay_plan::{NodePlan, Reached, Step, StepKind};

use super::{RunState, StepState};
use crate::FaultKind;
use crate::cluster::{STEPS_THAT_DISCARD_DATA, STEPS_THAT_END_PREPARATION};

impl RunState {
    /// Whether this run may hold the node: `fence` was begun, and the node did not refuse it because of another run.
    pub(super) fn may_hold_node(&self, plan: &NodePlan) -> bool {
        plan.steps().filter(|step| step.kind == StepKind::Fence).any(|step| match self.step(&step.id) {
            StepState::Pending => self.begun.contains(&step.id),
            StepState::Failed { fault } => fault.kind != FaultKind::Refused,
            StepState::Intended | StepState::Done { .. } => true,
        })
    }

    /// Whether a step was ever started.
    #[must_use]
    pub fn has_begun(&self, id: &str) -> bool {
        self.begun.contains(id)
    }

    /// Whether this node has left the preparation phase, which all nodes go through together.
    #[must_use]
    pub fn has_left_preparation(&self, node: &str) -> bool {
        let mut kinds = self.begun.iter().filter_map(|id| id.strip_prefix(node)?.strip_prefix('.'));
        kinds.any(|name| STEPS_THAT_END_PREPARATION.iter().any(|kind| kind.name() == name))
    }

    /// Whether the node may have rebooted for this run.
    #[must_use]
    pub fn has_begun_reboot(&self, plan: &NodePlan) -> bool {
        plan.steps().any(|step| step.kind == StepKind::Reboot && self.begun.contains(&step.id))
    }

    /// Forgets a refused reboot. It left the node unchanged, so the run can still end without a reboot.
    pub(super) fn forget_refused_reboot(&mut self, plan: &NodePlan, id: &str) {
        let is_refused = matches!(self.step(id), StepState::Failed { fault } if fault.kind == FaultKind::Refused);
        if is_refused && plan.steps().any(|step| step.id == id && step.kind == StepKind::Reboot) {
            self.begun.remove(id);
        }
    }

    /// How far the forward steps have progressed. A step counts as soon as it has started, because it may have had its effect.
    #[must_use]
    pub fn reached(&self, plan: &NodePlan) -> Reached {
        let is_done = |step: &Step| matches!(self.step(&step.id), StepState::Done { .. });
        let has_begun_kind = |kind| {
            let has_begun = |step: &Step| {
                if mutated(Mutant::ReachedByOutcome) { is_done(step) } else { self.begun.contains(&step.id) }
            };
            plan.steps().any(|step| step.kind == kind && has_begun(step))
        };
        // `restore` replaces the data, so once it has started, a rollback needs the rollback copy.
        if [StepKind::Start, StepKind::Crash, StepKind::Reboot]
            .into_iter()
            .chain(STEPS_THAT_DISCARD_DATA)
            .any(has_begun_kind)
        {
            Reached::Started
        } else if has_begun_kind(StepKind::Stop) {
            Reached::Stopped
        } else {
            Reached::Prepared
        }
    }
}
