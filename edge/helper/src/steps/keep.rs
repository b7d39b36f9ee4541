//! `keep`: copies the stopped `server/` to a directory beside it. This copy is the way back of a server.

use std::path::Path;
use std::time::Instant;

use belay_facts::DatastoreKind;
use belay_journal::durable;
use belay_steps::Keep;
use belay_wire::{Apart, Fault, KeepProof};

use crate::backups::confirmed::require_confirmed;
use crate::datastore::Datastore;
use crate::datastore::home::{Home, beside, copy_datastore, is_old_etcd, refuse_mounts};
use crate::datastore::mark::{is_marked, is_of_datastore, mark, mark_of, stamps};
use crate::exchange::down::{Down, is_last_invocation};
use crate::exchange::stopped_copy::check_stopped_copy;
use crate::facts::history::History;
use crate::facts::links;
use crate::files::fault::{Attempt as _, failed, refused, stale};
use crate::files::tree;
use crate::files::tree::{inode, partial_path};
use crate::mutants;
use crate::node::effect::{Effect, Found};
use crate::node::record::Before;
use crate::node::run::NodeRun;
use crate::node::step::Step;

impl Effect for Keep {
    fn probe(&self, step: &mut Step<'_>) -> Result<Found<KeepProof>, Fault> {
        let Some(proof) = step.run().kept.clone() else {
            let begun = step.keep().exists() || partial_path(&step.keep()).exists();
            return Ok(if begun { Found::Partial("the rollback copy is incomplete".into()) } else { Found::NotDone });
        };
        // After the binary was exchanged, this copy is the way back, even if the live data have changed since.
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
        let Some(stopped) = step.run().stopped.clone() else {
            return Err(refused("K3s was not stopped by this run"));
        };
        let unit = Down::require(step).map_err(|fault| stale(fault.message))?;
        if stopped.boot_id != step.now().boot_id || !is_last_invocation(&stopped.invocation, &unit) {
            return Err(stale("K3s ran again after it was stopped"));
        }
        Ok(Before { invocation: Some(stopped.invocation), ..Before::default() })
    }

    fn act(&self, step: &mut Step<'_>) -> Result<KeepProof, Fault> {
        let begun = Instant::now();
        let keep = step.keep();
        let kept = copy_server(step, self.seen, begun);
        if kept.is_err() {
            let apart = step.apart().map(|dir| beside(&dir, &step.mutation.run, ""));
            for path in [partial_path(&keep), keep].into_iter().chain(apart) {
                let _ = tree::remove_tree(&path);
            }
        }
        kept
    }

    fn remembered(run: &NodeRun, proof: &KeepProof) -> bool {
        run.kept.as_ref() == Some(proof)
    }
}

/// Whether the exchange that this copy undoes may have happened. An intent to swap does not prove it: the power may
/// have failed before the exchange, and then the old version has run again since. An intent to restore is enough,
/// because a boot finishes the restore.
fn may_be_exchanged(step: &Step<'_>) -> Result<bool, Fault> {
    let run = step.run();
    Ok(run.swap_intended && (run.restore_plan.is_some() || step.binary_digest()? != step.target().old))
}

fn copy_server(step: &mut Step<'_>, seen: u64, begun: Instant) -> Result<KeepProof, Fault> {
    let (server, keep, kind, home) = (step.server(), step.keep(), step.target().datastore, step.home());
    let partial = partial_path(&keep);
    for old in [&partial, &keep] {
        tree::remove_tree(old)?;
    }
    // This reserve has kept the space free for the copy.
    durable::remove(&step.reserve()).attempt(|| "the disk space reserved for the rollback copy could not be freed")?;
    let apart = copy_separate_datastore(step, &home, kind)?;
    let before = stamps(&home, kind)?;
    let history = History::of_unit(step.places, &step.target().unit, &server);
    let mounts: &[String] = apart.as_ref().map_or(&[], |apart| &apart.mounts);
    let left_out = |name: &Path| history.contains(name) || mounts.iter().any(|mount| Path::new(mount) == name);
    let total = tree::files_below(&server, &left_out).map_or(0, |sizes| sizes.values().sum());
    let mut done = 0;
    let channel = &mut *step.channel;
    let mut copying = |_: &Path, bytes| {
        channel.progress("saving a rollback copy of the server directory", done, total);
        done += bytes;
    };
    // A datastore outside `server` has been copied above. `server` may still contain an old one that is not in use, so
    // its files are not hashed.
    let needs_digest = |name: &Path| apart.is_none() && is_of_datastore(kind, name);
    let mut copied = tree::TreeCopy::new(&is_old_etcd, &mut copying);
    (copied.hashed, copied.left_out) = (&needs_digest, &left_out);
    let datastore = Home::copied(&partial.to_string_lossy(), apart.as_ref());
    // Computes the mark by reading the copy again, as the kernel has it.
    let mark = copied.copy_while(&server, &partial, || mark(&datastore, kind))??;
    let bytes = copied.bytes;
    let digests = copied.digests;
    let stamps = stamps(&home, kind)?;
    let unchanged = !before.is_empty() && before == stamps;
    match mark_of(&stamps, &digests).filter(|_| unchanged) {
        Some(original) if original != mark => {
            return Err(failed("the copy of the datastore differs from the datastore"));
        }
        Some(_) => {}
        // The time stamps prove nothing, or they show a write. So compare with the datastore itself.
        None if !is_marked(&home, kind, &mark)? => {
            return Err(stale("the datastore was modified while it was being copied"));
        }
        None => {}
    }
    let mark = mutants::keep_the_backup(step, &partial, &datastore)?.unwrap_or(mark);
    let database = Datastore::of_home(&datastore, kind);
    let revision = database.and_then(|d| d.revision()).attempt(|| "the copy of the datastore could not be read")?;
    // A coordinator that has resumed while K3s is down has seen nothing. The receipt is always there.
    let backed_up = step.run().proven.as_ref().map_or(0, |receipt| receipt.revision);
    require_confirmed("the rollback copy", revision, seen.max(backed_up))?;
    durable::rename(&partial, &keep).attempt(|| format!("{} could not be completed", keep.display()))?;
    save_for_diagnosis(step);
    let missing = || failed("the rollback copy has disappeared");
    let invocation = step.run().stopped.clone().map(|proof| proof.invocation).unwrap_or_default();
    Ok(KeepProof {
        path: keep.to_string_lossy().into_owned(),
        server_inode: inode(&server).ok_or_else(missing)?,
        keep_inode: inode(&keep).ok_or_else(missing)?,
        boot_id: step.now().boot_id,
        invocation,
        mark,
        stamps,
        revision,
        bytes,
        links: links::data_links(&step.program_dir()),
        took: begun.elapsed().into(),
        apart,
    })
}

/// Copies a datastore that is not in `server` to a directory beside it, because only paths in one file system can be
/// exchanged.
fn copy_separate_datastore(step: &mut Step<'_>, home: &Home, kind: DatastoreKind) -> Result<Option<Apart>, Fault> {
    let Some(dir) = step.apart() else { return Ok(None) };
    let to = beside(&dir, &step.mutation.run, "");
    tree::remove_tree(&to)?;
    let mounts = home.mounted(step.places);
    let channel = &mut *step.channel;
    copy_datastore(home, kind, &to, &mut |_, _| channel.progress("saving a rollback copy of the datastore", 0, 0))?;
    Ok(Some(Apart { path: to.to_string_lossy().into_owned(), mounts }))
}

/// Saves small files that Belay never puts back. A human may need them if the kubelet does not work after a way back.
/// Ignores errors, because the way back does not need these files.
fn save_for_diagnosis(step: &Step<'_>) {
    let aside = step.run_dir().join("aside");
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
        let to = aside.join(name);
        if durable::create_dir(&aside, 0o700).is_ok() && durable::remove(&to).is_ok() {
            let _ = tree::copy_file(&source, &to);
        }
    }
}
