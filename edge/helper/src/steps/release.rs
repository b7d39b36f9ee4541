//! `release` and `commit`: end the run on this node.
//!
//! Both remove the run's systemd units and temporary files. The previous binary and the rollback copy stay if the request sets
//! `keep_way_back`, or if a rollback may still need them.

use std::path::{Path, PathBuf};

use belay_facts::RollbackMode;
use belay_journal::durable;
use belay_steps::Cleanup;
use belay_wire::{CleanupProof, Fault};

use crate::backups::restorable::note_restore;
use crate::datastore::home::beside;
use crate::exchange::marker::drop_marker;
use crate::exchange::rows::{drop_loaded_rows, scratch_of_rows};
use crate::exchange::unfinished_copy::UnfinishedCopy;
use crate::exchange::whole::is_marked_by;
use crate::facts::unit::Unit;
use crate::files::fault::{Attempt as _, needs_human, refused};
use crate::files::tree::{inode, partial_path, remove_tree};
use crate::node::dependents::{catch_up_dependents, queue_k3s_start, stopped_dependents};
use crate::node::effect::{Effect, Found};
use crate::node::lease::Lease;
use crate::node::record::{Before, NodeEvent};
use crate::node::run::NodeRun;
use crate::node::runs::all_runs;
use crate::node::step::{Step, start_reserve};
use crate::node::timer;
use crate::node::units::{has_units, remove_units};

impl Effect for Cleanup {
    fn probe(&self, step: &mut Step<'_>) -> Result<Found<CleanupProof>, Fault> {
        if step.run().ended.is_some() {
            return Ok(Found::Done(proof(step)));
        }
        let is_untouched_or_interlocked =
            step.target().way_back == RollbackMode::Untouched || step.places.interlock(&step.target().unit).exists();
        Ok(if is_untouched_or_interlocked {
            Found::NotDone
        } else {
            Found::Partial("the start interlock is removed, but the run is still open".into())
        })
    }

    fn before(&self, step: &mut Step<'_>) -> Result<Before, Fault> {
        if step.run().is_held() && !step.run().exchange_intended && is_marked_by(&step.data_dir(), &step.mutation.run) {
            drop_marker(step)?;
        }
        if step.run().put_back_open() || is_marked_by(&step.data_dir(), &step.mutation.run) {
            return Err(refused(
                "a datastore restore is unfinished on this node; the start interlock stays until it has finished",
            ));
        }
        let keep_rollback_files = self.keep_way_back;
        if !keep_rollback_files && step.run().expects_new() {
            return Err(needs_human(
                "the new version is installed and was not rolled back: another Belay process has continued this run",
                "run `belay resume` or `belay rollback` on the machine that has the state of that process",
            ));
        }
        // In mode `aside`, K3s did not work before the run either. It is left as it was found.
        if !keep_rollback_files && step.is_aside_mode() && step.run().stopped.is_some() {
            if Unit::show(step.places, &step.target().unit)?.load_state != "not-found" {
                queue_k3s_start(step.places, step.run(), &step.target().unit)?;
            }
            return Ok(Before::default());
        }
        // This run has stopped K3s and not started it again. A coordinator that requests the cleanup now does not know how far the run has
        // progressed.
        if !keep_rollback_files
            && step.run().stopped.is_some()
            && Unit::show(step.places, &step.target().unit)?.is_down()
        {
            return Err(needs_human(
                format!("{} was stopped by this run and has not been started again", step.target().unit),
                "start it, then run: belay resume",
            ));
        }
        Ok(Before::default())
    }

    fn act(&self, step: &mut Step<'_>) -> Result<CleanupProof, Fault> {
        catch_up_dependents(step.places, step.run());
        let keep_rollback_files = self.keep_way_back;
        let run = step.run();
        let is_new_state_live = match run.rebuilt {
            // In a restore, the binary can be the same before and after, so its digest does not show which state is live.
            Some(_) => run.restored.is_some() && run.put_back.is_none(),
            None => step.binary_digest()? == step.target().new,
        };
        // If the new version is installed but has not passed the health checks, keep the previous binary and the rollback copy: a rollback
        // is impossible without them.
        if !keep_rollback_files && (!is_new_state_live || step.run().vouched) {
            remove_rollback_files(step)?;
        }
        // A reboot run keeps these files, so that the last upgrade can still be rolled back.
        if is_new_state_live && step.run().vouched && !run_changes_nothing(step) {
            remove_older_rollback_files(step)?;
            note_restore(step.places, step.run());
        }
        if is_new_state_live && step.is_aside_mode() {
            keep_replaced_data(step)?;
        }
        // Remove what a restore rebuilt and did not use, or the live directory that it moved aside, which the rollback copy duplicates.
        for path in [step.rebuilt(), partial_path(&step.rebuilt())].into_iter().chain(datastore_copy(
            step,
            &step.mutation.run,
            ".restore",
        )) {
            remove_copy(&path, &step.server())?;
        }
        UnfinishedCopy::of(step).remove()?;
        drop_loaded_rows(step.places, step.run());
        if step.run().exchange_intended {
            durable::remove(&scratch_of_rows(step)).attempt(|| "the copy of the earlier rows could not be removed")?;
        }
        // Removes an unfinished backup: it contains the cluster's keys.
        remove_tree(&partial_path(&step.places.backup_dir(&step.mutation.run)))?;
        remove_tree(&step.extraction_scratch())?;
        if step.run().put_back.is_some() {
            remove_canary_volume(step);
        }
        let reserve = start_reserve(step.target(), &step.mutation.run);
        for path in [step.reserve(), step.second_reserve(), reserve, step.image_archive()] {
            durable::remove(&path).attempt(|| format!("{} could not be removed", path.display()))?;
        }
        // A marker that is still here belongs to an abandoned run that left an exchange half done. It must stay, and
        // the interlock with it. If there is none, `remove` still deletes the temporary file that an interrupted write
        // of the marker may have left.
        if step.marker().exists() {
            timer::disarm(step.places)?;
        } else {
            durable::remove(&step.marker()).attempt(|| format!("{} could not be removed", step.marker().display()))?;
            // Earlier versions installed units for a backup too.
            if step.target().way_back != RollbackMode::Untouched || has_units(step.places, &step.target().unit) {
                remove_units(step.places, &step.target().unit)?;
            } else {
                Lease::remove(step.places)?;
            }
        }
        let state = match (is_new_state_live, step.run().is_rolling_back() || step.run().swapped_back) {
            (true, _) if step.run().vouched => "committed",
            (true, _) if run_changes_nothing(step) => "unchanged",
            (true, _) => "left on the new version",
            (false, _) if step.is_aside_mode() => "unchanged",
            (false, true) => "restored",
            (false, false) => "unchanged",
        };
        step.append(NodeEvent::Ended { state: state.into() })?;
        Ok(proof(step))
    }

    fn remembered(run: &NodeRun, _: &CleanupProof) -> bool {
        run.ended.is_some()
    }
}

/// The restored datastore does not contain the canary volume, so its provisioner would never delete the directory. Errors are ignored: an
/// empty directory is no reason to fail a rollback.
fn remove_canary_volume(step: &Step<'_>) {
    let of_canary = format!("_kube-system_belay-volume-{}-", step.mutation.run);
    let volumes = std::fs::read_dir(step.data_dir().join("storage")).into_iter().flatten().flatten();
    for volume in volumes.filter(|it| it.file_name().to_string_lossy().contains(&of_canary)) {
        let _ = remove_tree(&volume.path());
    }
}

/// Whether this run has changed nothing here: a backup or a reboot exchanges neither binary nor data, and a
/// run that never took this node did nothing.
fn run_changes_nothing(step: &Step<'_>) -> bool {
    let run = step.run();
    run.fenced.is_none() || (step.target().old == step.target().new && run.rebuilt.is_none())
}

/// Removes this run's staged or previous binary and its rollback copy. After a `put-back`, the path of the copy holds the data of the
/// abandoned version. `release` keeps that data as files, and no step restores it.
fn remove_rollback_files(step: &Step<'_>) -> Result<(), Fault> {
    let slot = step.slot();
    durable::remove(&slot).attempt(|| format!("{} could not be removed", slot.display()))?;
    if step.run().put_back_plan.is_none() {
        remove_copy(&step.rollback_copy_path(), &step.server())?;
        datastore_copy(step, &step.mutation.run, "").map_or(Ok(()), |copy| remove_tree(&copy))?;
    }
    Ok(())
}

/// The copy that a run made of a datastore outside `server`, which is beside that datastore.
fn datastore_copy(step: &Step<'_>, run: &str, suffix: &str) -> Option<PathBuf> {
    step.relocated_dir().map(|dir| beside(&dir, run, suffix))
}

/// Renames what a restore moved aside in mode `aside` to the name of the rollback copy. That data could not be read, and nothing else is
/// left of that state, so it is kept until somebody prunes it.
fn keep_replaced_data(step: &Step<'_>) -> Result<(), Fault> {
    let run = &step.mutation.run;
    let relocated_paths = datastore_copy(step, run, ".restore").zip(datastore_copy(step, run, ""));
    for (from, to) in [(step.rebuilt(), step.rollback_copy_path())].into_iter().chain(relocated_paths) {
        if inode(&from).is_some() && inode(&to).is_none() {
            durable::rename(&from, &to)
                .attempt(|| format!("{} could not be kept as {}", from.display(), to.display()))?;
        }
    }
    Ok(())
}

/// Removes the previous binaries, rollback copies and discarded data of earlier runs. After this commit, they can no longer be used for a
/// rollback. Backups are kept.
fn remove_older_rollback_files(step: &Step<'_>) -> Result<(), Fault> {
    for old in all_runs(step.places).iter().filter(|run| run.id != step.mutation.run && run.ended.is_some()) {
        let slot = step.binary().with_file_name(format!(".k3s.belay-{}", old.id));
        durable::remove(&slot).attempt(|| format!("{} could not be removed", slot.display()))?;
        if !old.has_only_copy_of_history() {
            remove_copy(&step.server().with_file_name(format!("server.belay-{}", old.id)), &step.server())?;
        }
        datastore_copy(step, &old.id, "").map_or(Ok(()), |copy| remove_tree(&copy))?;
    }
    Ok(())
}

fn remove_copy(copy: &Path, live: &Path) -> Result<(), Fault> {
    // Calls `remove_tree` even if the copy is gone: after an earlier attempt whose sync failed, the removal may not be
    // on the disk yet.
    if inode(copy).is_some() && inode(copy) == inode(live) { Ok(()) } else { remove_tree(copy) }
}

fn proof(step: &Step<'_>) -> CleanupProof {
    CleanupProof { stays: remaining_paths(step), stopped_units: stopped_dependents(step.places, step.run()) }
}

fn remaining_paths(step: &Step<'_>) -> Vec<String> {
    let paths: [PathBuf; 3] = [step.slot(), step.rollback_copy_path(), step.places.backup_dir(&step.mutation.run)];
    paths.iter().filter(|path| path.exists()).map(|path| path.to_string_lossy().into_owned()).collect()
}
