//! `exchange-rows`: replaces the rows of kine's table in the external database with the loaded rows.

use belay_journal::durable;
use belay_steps::{ExchangeRows, RowsProof};
use belay_wire::Fault;

use crate::datastore::Datastore;
use crate::datastore::external::Exchange;
use crate::datastore::lost::{Lost, Since, compare, save_lost_values};
use crate::exchange::plan::MARGIN;
use crate::exchange::rows::{exchange_of, scratch_of_rows, stored_rows};
use crate::files::fault::{Attempt as _, refused};
use crate::node::effect::{Effect, Found};
use crate::node::record::Before;
use crate::node::run::NodeRun;
use crate::node::step::Step;

impl Effect for ExchangeRows {
    /// Only the database knows how an interrupted attempt ended. The next attempt queries it first.
    fn probe(&self, step: &mut Step<'_>) -> Result<Found<RowsProof>, Fault> {
        Ok(match &step.run().rows_exchanged {
            Some(proof) => Found::Done(proof.clone()),
            None if step.run().exchange_intended => Found::Partial("replacing the rows was started".into()),
            None => Found::NotDone,
        })
    }

    fn before(&self, step: &mut Step<'_>) -> Result<Before, Fault> {
        if step.run().held.is_none() || !step.marker().exists() {
            return Err(refused("the start interlock is not keeping K3s stopped on this server"));
        }
        Ok(Before::default())
    }

    fn act(&self, step: &mut Step<'_>) -> Result<RowsProof, Fault> {
        let run = step.run();
        let (Some(loaded), Some(rebuilt), Some(restore)) = (&run.loaded, &run.rebuilt, &run.together) else {
            return Err(refused("no rows were loaded for this run"));
        };
        let row_count = loaded.rows;
        let backup_revision = rebuilt.revision;
        let min_revision = restore.revision;
        let exchange = exchange_of(step)?;
        step.channel.progress("replacing the rows", 0, 0);
        let revision = exchange.exchange(
            (row_count, backup_revision),
            (min_revision, MARGIN),
            step.mutation.deadline.duration(),
        )?;
        step.channel.progress("comparing the two tables", 0, 0);
        // The restore must not fail only because the discarded objects cannot be listed.
        let discarded = discarded_objects(step, &exchange, backup_revision).unwrap_or_default();
        let _ = durable::remove(&scratch_of_rows(step));
        let _ = serde_json::to_vec(&discarded).map(|json| durable::replace(&step.restore_lost_list(), &json, 0o600));
        save_lost_values(step.places, &step.mutation.run, &discarded);
        Ok(RowsProof { before: exchange.replaced_table, revision })
    }

    fn remembered(run: &NodeRun, proof: &RowsProof) -> bool {
        run.rows_exchanged.as_ref() == Some(proof)
    }
}

/// The objects that were written after the backup, which has this revision.
fn discarded_objects(step: &Step<'_>, exchange: &Exchange, revision: u64) -> Result<Lost, Fault> {
    let scratch = scratch_of_rows(step);
    let kind = step.target().datastore;
    let what = || "the rows could not be compared";
    durable::remove(&scratch).attempt(what)?;
    exchange
        .save_replaced_rows(&scratch, step.mutation.deadline.duration().saturating_sub(step.begun.elapsed()) / 2)?;
    let backup_rows = Datastore::unproven(&stored_rows(step)?, kind).attempt(what)?;
    let replaced_rows = Datastore::unproven(&scratch, kind).attempt(what)?;
    compare(&backup_rows, Since::copied(revision), &replaced_rows).attempt(what)
}
