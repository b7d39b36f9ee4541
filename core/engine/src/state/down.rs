//! Whether K3s may be down because of this run.

use belay_plan::{NodePlan, Step, StepKind};

use super::{RunState, StepState};

impl RunState {
    /// Whether the forward steps have yet to stop K3s, for the first time or again after a reboot.
    #[must_use]
    pub fn has_stop_ahead(&self, plan: &NodePlan) -> bool {
        let is_ahead = |step: &Step| match step.kind {
            StepKind::Stop => !self.is_done(&step.id),
            StepKind::Reboot => !self.has_begun(&step.id),
            _ => false,
        };
        self.turn.is_none() && plan.steps().any(is_ahead)
    }

    /// Whether K3s may be down because of this run: from when a `stop` begins until a `start` has succeeded. During this time Belay
    /// does not halt, not even if it cannot write its journal.
    #[must_use]
    pub fn may_be_down(&self, plan: &NodePlan) -> bool {
        if self.end.is_some() {
            return false;
        }
        let forward: Vec<Step> = plan.steps().cloned().collect();
        let has_begun_stop = |steps: &[Step]| steps.iter().any(|s| s.kind == StepKind::Stop && self.tries(&s.id) > 0);
        let has_finished_start = |steps: &[Step]| {
            let mut starts = steps.iter().filter(|step| step.kind == StepKind::Start).peekable();
            starts.peek().is_some() && starts.all(|step| matches!(self.step(&step.id), StepState::Done { .. }))
        };
        match &self.turn {
            None => has_begun_stop(&forward) && !has_finished_start(&forward),
            Some((reached, _)) => {
                let rollback = plan.inverse(*reached);
                let went_down = if rollback.iter().any(|step| step.kind == StepKind::Stop) {
                    // Until the rollback begins its own `stop`, K3s is in the state in which the forward steps left it.
                    has_begun_stop(&rollback) || !has_finished_start(&forward)
                } else {
                    has_begun_stop(&forward)
                };
                went_down && !has_finished_start(&rollback)
            }
        }
    }
}
