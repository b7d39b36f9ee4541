//! `hold`: keeps K3s down while the rows of the external database are exchanged, also across a boot.

use belay_steps::{Hold, HoldProof};
use belay_wire::Fault;

use crate::exchange::down::Down;
use crate::exchange::marker::create_marker;
use crate::exchange::rows::exchange_of;
use crate::files::fault::stale;
use crate::node::effect::{Effect, Found};
use crate::node::record::Before;
use crate::node::run::NodeRun;
use crate::node::step::Step;

impl Effect for Hold {
    fn probe(&self, step: &mut Step<'_>) -> Result<Found<HoldProof>, Fault> {
        Ok(match (&step.run().held, step.marker().exists()) {
            (Some(proof), true) => Found::Done(proof.clone()),
            (None, true) => Found::Partial("the marker file exists, but K3s is not verified to be stopped".into()),
            (_, false) => Found::NotDone,
        })
    }

    fn before(&self, _: &mut Step<'_>) -> Result<Before, Fault> {
        Ok(Before::default())
    }

    fn act(&self, step: &mut Step<'_>) -> Result<HoldProof, Fault> {
        // Create the marker file first: otherwise K3s could start between the check and the marker.
        create_marker(step, &step.server(), &step.rebuilt())?;
        Down::require(step).map_err(|fault| stale(fault.message))?;
        if step.run().loaded.is_some() {
            step.channel.progress("checking whether kine is still connected to the database", 0, 0);
            exchange_of(step)?.ensure_no_kine()?;
        }
        Ok(HoldProof { marker: step.marker().to_string_lossy().into_owned() })
    }

    fn remembered(run: &NodeRun, proof: &HoldProof) -> bool {
        run.held.as_ref() == Some(proof)
    }
}
