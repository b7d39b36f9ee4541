//! `keep`: saves the rollback copy, an exact copy of `server/` that is made next to it while K3s is stopped.
//!
//! The copy is made under a temporary name, and renamed once it is verified. A *relocated* datastore is one outside `server/`. It gets a
//! second copy, next to itself.

use std::path::{Path, PathBuf};
use std::time::Instant;

use belay_journal::durable;
use belay_steps::SaveRollbackCopy;
use belay_wire::{Fault, RelocatedDatastoreCopy, RollbackCopyProof};

use crate::backups::confirmed::require_confirmed;
use crate::datastore::Datastore;
use crate::datastore::home::{Home, beside, refuse_mounts};
use crate::datastore::mark::{is_marked, mark_with, stamps};
use crate::exchange::down::{Down, is_last_invocation};
use crate::exchange::stopped_copy::check_stopped_copy;
use crate::exchange::unfinished_copy::UnfinishedCopy;
use crate::facts::links;
use crate::files::blocks::Mode;
use crate::files::fault::{Attempt as _, failed, refused, stale};
use crate::files::tree;
use crate::files::tree::inode;
use crate::files::tree_copy::copy_file;
use crate::mutants;
use crate::node::effect::{Effect, Found};
use crate::node::record::Before;
use crate::node::run::NodeRun;
use crate::node::step::Step;

impl Effect for SaveRollbackCopy {
    fn probe(&self, step: &mut Step<'_>) -> Result<Found<RollbackCopyProof>, Fault> {
        let Some(proof) = step.run().kept.clone() else {
            let has_files = step.rollback_copy_path().exists() || UnfinishedCopy::of(step).exists();
            return Ok(if has_files {
                Found::Partial("the rollback copy is incomplete".into())
            } else {
                Found::NotDone
            });
        };
        // Once the binary has been replaced, a rollback needs this copy, even if the live data has changed since.
        if may_be_exchanged(step)? && inode(Path::new(&proof.path)) == Some(proof.keep_inode) {
            return Ok(Found::Done(proof));
        }
        match check_stopped_copy(step, &proof)? {
            Ok(()) => Ok(Found::Done(proof)),
            Err(why) => Ok(Found::Partial(format!("the rollback copy is stale: {why}"))),
        }
    }

    fn before(&self, step: &mut Step<'_>) -> Result<Before, Fault> {
        // In a restore, the old and the new version can be the same.
        let target = step.target();
        if may_be_exchanged(step)? || target.old != target.new && step.binary_digest()? == target.new {
            return Err(refused(
                "the new version is already installed: a copy made now could not be used for a rollback",
            ));
        }
        refuse_mounts(step.places, &step.home(), step.target().datastore)?;
        let Some(stop) = step.run().stopped.clone() else {
            return Err(refused("K3s was not stopped by this run"));
        };
        let unit = Down::require(step).map_err(|fault| stale(fault.message))?;
        if stop.boot_id != step.now().boot_id || !is_last_invocation(&stop.invocation, &unit) {
            return Err(stale("K3s ran again after it was stopped"));
        }
        Ok(Before { invocation: Some(stop.invocation), ..Before::default() })
    }

    fn act(&self, step: &mut Step<'_>) -> Result<RollbackCopyProof, Fault> {
        let begun = Instant::now();
        let copy = UnfinishedCopy::of(step);
        let result = copy_server(step, &copy, self.seen, begun);
        if result.is_err() {
            let _ = copy.remove();
            finished_paths(step).for_each(|path| drop(tree::remove_tree(&path)));
        }
        result
    }

    fn remembered(run: &NodeRun, proof: &RollbackCopyProof) -> bool {
        run.kept.as_ref() == Some(proof)
    }
}

/// Whether this run may already have replaced the binary or the data, so that a rollback needs the existing copy.
///
/// The journal records an intent before each step. The intent of `swap` does not imply that the binary was replaced: the power may have
/// failed first, and then the old version has run again. So the installed binary decides. The intent of `restore` is enough, because the
/// next boot completes an interrupted restore.
fn may_be_exchanged(step: &Step<'_>) -> Result<bool, Fault> {
    let run = step.run();
    Ok(run.swap_intended && (run.restore_plan.is_some() || step.binary_digest()? != step.target().old))
}

/// Completes and verifies the copy, and gives it its final name. `seen_revision` is the highest revision that the coordinator has seen.
fn copy_server(
    step: &mut Step<'_>,
    copy: &UnfinishedCopy,
    seen_revision: u64,
    begun: Instant,
) -> Result<RollbackCopyProof, Fault> {
    let server = step.server();
    let copy_path = step.rollback_copy_path();
    let kind = step.target().datastore;
    let home = step.home();
    // A sync may have failed in an unfinished attempt. The page cache can then hold bytes that are not on the disk, and a comparison would
    // not detect that.
    if step.run().pre_copied.is_none() || step.run().keep_attempts > 1 {
        copy.remove()?;
    }
    finished_paths(step).try_for_each(|old| tree::remove_tree(&old))?;
    // This placeholder file has kept disk space free for the copy.
    durable::remove(&step.reserve()).attempt(|| "the disk space reserved for the rollback copy could not be freed")?;
    // A stamp is the metadata of a file, which is cheap to read. The mark also has a digest of each file's content.
    let stamps_before = stamps(&home, kind)?;
    let copied = copy.update(step, Mode::Hashed, "saving the rollback copy")?;
    let copy_home = Home::of(copy.datastore.as_ref().unwrap_or(&copy.server));
    let mark = mark_with(&copy_home, kind, &copied.digests)?;
    let stamps_after = stamps(&home, kind)?;
    // Unchanged stamps show that nothing wrote to the live datastore during the copy. If they changed, compare its content with the
    // mark.
    let copied_files = mark.files.iter().map(|(name, size, modified, _)| (name, *size, *modified));
    let live_files = stamps_after.iter().map(|it| (&it.name, it.size, it.modified));
    let is_untouched = !stamps_after.is_empty() && stamps_before == stamps_after && copied_files.eq(live_files);
    if !is_untouched && !is_marked(&home, kind, &mark)? {
        return Err(stale("the datastore was modified while it was being copied"));
    }
    // This returns `None`, except in a test build in which a deliberate bug is switched on.
    let mark = mutants::keep_the_backup(step, &copy.server, &copy_home)?.unwrap_or(mark);
    let database = Datastore::of_home(&copy_home, kind);
    let revision = database.and_then(|d| d.revision()).attempt(|| "the copy of the datastore could not be read")?;
    // A coordinator that resumed while K3s was down has seen no revision. The backup's verification record always has one.
    let backup_revision = step.run().proven.as_ref().map_or(0, |receipt| receipt.revision);
    require_confirmed("the rollback copy", revision, seen_revision.max(backup_revision))?;
    let relocated_path = step.relocated_dir().map(|dir| beside(&dir, &step.mutation.run, ""));
    if let (Some(from), Some(to)) = (&copy.datastore, &relocated_path) {
        rename_finished_copy(from, to)?;
    }
    rename_finished_copy(&copy.server, &copy_path)?;
    let relocated_copy = relocated_path.map(|path| RelocatedDatastoreCopy {
        path: path.to_string_lossy().into_owned(),
        mounts: home.mounted(step.places),
    });
    save_for_diagnosis(step);
    let missing_error = || failed("the rollback copy has disappeared");
    let invocation = step.run().stopped.clone().map(|proof| proof.invocation).unwrap_or_default();
    Ok(RollbackCopyProof {
        path: copy_path.to_string_lossy().into_owned(),
        server_inode: inode(&server).ok_or_else(missing_error)?,
        keep_inode: inode(&copy_path).ok_or_else(missing_error)?,
        boot_id: step.now().boot_id,
        invocation,
        mark,
        stamps: stamps_after,
        revision,
        bytes: copied.bytes,
        written: Some(copied.written),
        links: links::data_links(&step.program_dir()),
        took: begun.elapsed().into(),
        apart: relocated_copy,
    })
}

fn rename_finished_copy(from: &Path, to: &Path) -> Result<(), Fault> {
    durable::rename(from, to).attempt(|| format!("{} could not be completed", to.display()))
}

/// The final paths of the copy of `server` and, if the datastore is relocated, of its copy.
fn finished_paths(step: &Step<'_>) -> impl Iterator<Item = PathBuf> + use<> {
    [step.rollback_copy_path()].into_iter().chain(step.relocated_dir().map(|dir| beside(&dir, &step.mutation.run, "")))
}

/// Saves small files that Belay never restores. An administrator may need them if the kubelet does not work after a rollback. Ignores
/// errors, because the rollback does not need these files.
fn save_for_diagnosis(step: &Step<'_>) {
    let diagnosis_dir = step.run_dir().join("aside");
    let agent = step.data_dir().join("agent/containerd");
    let kubelet = &step.places.kubelet;
    let sources = [
        agent.join("io.containerd.metadata.v1.bolt/meta.db"),
        kubelet.join("cpu_manager_state"),
        kubelet.join("memory_manager_state"),
        kubelet.join("device-plugins/kubelet_internal_checkpoint"),
        step.places.etc.join("rancher/node/password"),
        step.places.etc.join("rancher/node/id"),
    ];
    for source in sources.into_iter().filter(|source| source.is_file()) {
        let Some(name) = source.file_name() else { continue };
        let to = diagnosis_dir.join(name);
        if durable::create_dir(&diagnosis_dir, 0o700).is_ok() && durable::remove(&to).is_ok() {
            let _ = copy_file(&source, &to);
        }
    }
}
