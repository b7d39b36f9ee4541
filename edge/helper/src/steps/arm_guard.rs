//! `arm-guard`: arms the rollback watchdog. From then on, the node finishes the run on its own if the coordinator stops responding.

use belay_steps::ArmGuard;
use belay_wire::{ArmProof, Fault};

use crate::files::fault::refused;
use crate::node::effect::{Effect, Found};
use crate::node::guard_trial::try_guard;
use crate::node::lease::{Lease, SHORTEST};
use crate::node::record::Before;
use crate::node::run::NodeRun;
use crate::node::step::Step;
use crate::node::timer;

impl Effect for ArmGuard {
    fn probe(&self, step: &mut Step<'_>) -> Result<Found<ArmProof>, Fault> {
        let lease = self.lease;
        let is_journaled = step.run().lease == Some(lease) && !step.run().stood_down;
        // The step's result is the only evidence that the watchdog was tested.
        let was_tested = step.run().arm_proof.is_some();
        Ok(match (is_journaled, timer::is_armed(step)?) {
            (true, true) if was_tested => Found::Done(proof(step, lease)),
            (false, false) => Found::NotDone,
            _ => Found::Partial("the rollback watchdog is only partly armed".into()),
        })
    }

    fn before(&self, step: &mut Step<'_>) -> Result<Before, Fault> {
        let lease = self.lease;
        if lease < SHORTEST {
            return Err(refused(format!("a lease of {lease} is too short; the shortest is {SHORTEST}")));
        }
        if step.run().fenced.is_none() {
            return Err(refused(
                "this run has not fenced the node, so the boot unit that the rollback watchdog needs is not installed",
            ));
        }
        Ok(Before::default())
    }

    fn act(&self, step: &mut Step<'_>) -> Result<ArmProof, Fault> {
        Lease::renew(step.places, &step.mutation.run, step.mutation.generation)?;
        timer::arm(step)?;
        try_guard(step)?;
        Ok(proof(step, self.lease))
    }

    fn remembered(run: &NodeRun, proof: &ArmProof) -> bool {
        !run.stood_down && run.arm_proof.as_ref().is_some_and(|known| known.lease == proof.lease)
    }
}

fn proof(step: &Step<'_>, lease: belay_facts::Span) -> ArmProof {
    let timer = step.places.guard_timer().to_string_lossy().into_owned();
    ArmProof { lease, timer, boot_id: step.now().boot_id }
}
