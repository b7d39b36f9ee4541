//! What the steps share that restore the rows of an external database.

use std::path::PathBuf;

use belay_wire::Fault;

use crate::datastore::external::Exchange;
use crate::files::fault::refused;
use crate::node::step::Step;

pub(crate) fn exchange_of(step: &Step<'_>) -> Result<Exchange, Fault> {
    Exchange::of_run(step.places, &step.target().unit, &step.mutation.run)
}

/// The file with the rows, in the backup that `rebuild` has proven.
pub(crate) fn stored_rows(step: &Step<'_>) -> Result<PathBuf, Fault> {
    let (_, run) = step.run().rebuilt_from.as_ref().ok_or_else(|| refused("nothing was rebuilt"))?;
    Ok(step.places.backup_dir(run).join(step.target().datastore.stored_name()))
}

/// Where the earlier rows lie while they are compared. They include the cluster's secrets.
pub(crate) fn scratch_of_rows(step: &Step<'_>) -> PathBuf {
    step.run_dir().join("rows-before.db")
}
