//! Resets the state when a user resumes a run that had ended because it needed manual intervention.

use belay_plan::{NodePlan, Reached, Step, StepKind};

use super::{RunState, StepState};

impl RunState {
    /// Continues a run after manual intervention. Failed steps may be retried, and their attempt counters are reset. If a health check
    /// had failed, the user may have restarted K3s since, so `start` is repeated and reports which K3s process runs now.
    pub(super) fn reset_after_intervention(&mut self, plan: &NodePlan) {
        self.end = None;
        self.was_preparation_undone = self.has_left_preparation(plan.node());
        // Ending the run disarmed the watchdog, so it must be armed again before K3s is stopped. Later in the run the coordinator must
        // not do this: the run may have ended on the node, which then refuses to arm a watchdog.
        if self.reached(plan) == Reached::Prepared {
            for step in plan.steps().filter(|step| step.kind == StepKind::ArmGuard) {
                self.steps.remove(&step.id);
            }
        }
        let forward: Vec<Step> = plan.steps().cloned().collect();
        let sequences = Reached::ALL.into_iter().map(|reached| plan.inverse(reached)).chain([forward]);
        for sequence in sequences {
            let has_failed = |step: &Step| matches!(self.steps.get(&step.id), Some(StepState::Failed { .. }));
            if sequence.iter().any(|step| matches!(step.kind, StepKind::Gate | StepKind::Soak) && has_failed(step)) {
                for step in sequence.iter().filter(|step| step.kind == StepKind::Start) {
                    self.steps.remove(&step.id);
                }
            }
        }
        self.tries.retain(|step, _| matches!(self.steps.get(step), Some(StepState::Done { .. })));
        self.steps.retain(|_, state| matches!(state, StepState::Done { .. }));
        self.resumes = 0;
    }

    /// Why the node must no longer be asked to reboot. Ending a run uncordons the node, releases kured's lock and calls the hooks, and
    /// a resume does not repeat the corresponding preparation steps.
    #[must_use]
    pub fn reason_against_reboot(&self) -> Option<&'static str> {
        self.was_preparation_undone.then_some(
            "the run ended before the node received the reboot request, which undid the preparation for the reboot",
        )
    }
}
