//! `load-rows`: writes the rows of a backup into a new table of the external database, while K3s still runs.

use belay_steps::{LoadProof, LoadRows};
use belay_wire::Fault;

use crate::exchange::rows::{exchange_of, stored_rows};
use crate::files::fault::refused;
use crate::node::effect::{Effect, Found};
use crate::node::record::Before;
use crate::node::run::NodeRun;
use crate::node::step::Step;

impl Effect for LoadRows {
    /// `exchange-rows` counts the rows again, so the journal is enough here.
    fn probe(&self, step: &mut Step<'_>) -> Result<Found<LoadProof>, Fault> {
        Ok(match &step.run().loaded {
            Some(proof) => Found::Done(proof.clone()),
            None if step.run().load_intended => Found::Partial("the new table may lack rows".into()),
            None => Found::NotDone,
        })
    }

    fn before(&self, step: &mut Step<'_>) -> Result<Before, Fault> {
        match step.run().rebuilt {
            Some(_) => Ok(Before::default()),
            None => Err(refused("the backup was not proven for this run")),
        }
    }

    fn act(&self, step: &mut Step<'_>) -> Result<LoadProof, Fault> {
        let (exchange, stored, within) = (exchange_of(step)?, stored_rows(step)?, step.mutation.deadline.duration());
        let mut progress = |done, total| step.channel.progress("loading the rows, and reading them back", done, total);
        let rows = exchange.load(&stored, within, &mut progress)?;
        Ok(LoadProof { table: exchange.new, rows })
    }

    fn remembered(run: &NodeRun, proof: &LoadProof) -> bool {
        run.loaded.as_ref() == Some(proof)
    }
}
