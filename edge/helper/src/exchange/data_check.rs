//! Examines the datastore while K3s is stopped, before an earlier version starts on it. This needs no API, so it also works for the
//! rollback watchdog, and if K3s no longer starts (ADR 0052).

use belay_wire::Fault;

use crate::backups::confirmed::why_copy_is_short;
use crate::datastore::Datastore;
use crate::datastore::damage::{Keys, find_damage};
use crate::datastore::helm::find_reinstall;
use crate::datastore::home::Home;
use crate::files::fault::{Attempt as _, refused, with_hint};
use crate::node::step::Step;

/// A refusal makes the run restore the rollback copy. If that copy is unusable, nothing is refused: the live data is the better option.
pub(crate) fn refuse_damaged_data(step: &Step<'_>) -> Result<(), Fault> {
    let (run, kind) = (step.run(), step.target().datastore);
    let Some(kept) = &run.kept else { return Ok(()) };
    if !step.target().verifies_data || why_copy_is_short(run).is_some() {
        return Ok(());
    }
    let Ok(copy) = Datastore::of_home(&Home::copied(&kept.path, kept.apart.as_ref()), kind) else { return Ok(()) };
    let Ok(copy) = Keys::read(&copy) else { return Ok(()) };
    let damage_result = Datastore::of_home(&step.home(), kind).and_then(|live| {
        let live = Keys::read(&live)?;
        match find_damage(&copy, &live)? {
            None => find_reinstall(Some(&copy), &live),
            damage => Ok(damage),
        }
    });
    let why = damage_result.unwrap_or_else(|error| Some(format!("the datastore cannot be read: {error}")));
    why.map_or(Ok(()), |why| Err(refused(why)))
}

/// For a manual rollback, whose coordinator had no API to delete the failed revisions.
pub(crate) fn refuse_reinstall(step: &Step<'_>) -> Result<(), Fault> {
    let target = step.target();
    if !target.verifies_data || target.new_version >= target.old_version {
        return Ok(());
    }
    let found =
        Datastore::of_home(&step.home(), target.datastore).and_then(|live| find_reinstall(None, &Keys::read(&live)?));
    let hint = "restore the datastore instead. If this run is still open, end it with `belay abandon`. Then specify the \
                upgrade's run: belay rollback RUN --rollback-mode restore-datastore";
    found.attempt(|| "the Helm releases could not be read")?.map_or(Ok(()), |why| Err(with_hint(refused(why), hint)))
}
