//! `fence`: takes the node for one run. If another run holds the node, `admit` in `node/holder.rs` refuses the request
//! before it reaches this step.
//!
//! The step records the run in the fence file, installs the helper and its systemd units, and reserves disk space for a rollback.

use std::fs;
use std::path::Path;

use belay_facts::{DatastoreKind, NodeRole, RollbackMode};
use belay_journal::durable;
use belay_steps::Fence;
use belay_wire::{Fault, FenceProof};

use crate::datastore::home::refuse_mounts;
use crate::datastore::{etcd, refuse_other_sharing};
use crate::exchange::unfinished_copy::UnfinishedCopy;
use crate::facts::discovery::Installation;
use crate::facts::token;
use crate::files::fault::{Attempt as _, refused};
use crate::node::effect::{Effect, Found};
use crate::node::holder::Holder;
use crate::node::interlock::{
    boot_unit_text, has_same_content, install_helper, install_interlock, interlock_text, unit_file_matches,
};
use crate::node::record::Before;
use crate::node::run::NodeRun;
use crate::node::step::{Step, has_own_data, needs_others, start_reserve};

/// Bytes reserved for journal records, the list of lost objects and the row that `put-back` writes. This space is freed when the run starts
/// to roll back.
const SECOND_RESERVE: u64 = 4 * 1024 * 1024;

impl Effect for Fence {
    fn probe(&self, step: &mut Step<'_>) -> Result<Found<FenceProof>, Fault> {
        let reserve_bytes = self.reserve;
        let holds_node = Holder::read(step.places)?
            .is_some_and(|holder| holder.run == step.mutation.run && holder.generation == step.mutation.generation);
        let interlock = step.places.interlock(&step.target().unit);
        let has_units = unit_file_matches(&interlock, &interlock_text(step))
            && unit_file_matches(&step.places.boot_unit(), &boot_unit_text(step))
            && step.places.boot_unit_wanted().is_symlink();
        let is_installed = (has_units || needs_no_units(step))
            && has_same_content(&step.places.own_exe, &step.places.helper)
            && (!needs_reserve(step) || reserve_bytes == 0 || step.reserve().exists());
        match (&step.run().fenced, holds_node && is_installed) {
            (Some(proof), true) if proof.generation == step.mutation.generation => Ok(Found::Done(proof.clone())),
            (None, false) if !holds_node => Ok(Found::NotDone),
            _ => Ok(Found::Partial("the fence is not complete".into())),
        }
    }

    fn before(&self, step: &mut Step<'_>) -> Result<Before, Fault> {
        let target = step.target();
        let found = Installation::of_unit(step.places, &target.unit)?;
        if step.is_aside_mode() {
            // In mode `aside`, K3s may have been removed from this machine, or not be installed yet.
            refuse_mounts(step.places, &step.home(), target.datastore)?;
            return Ok(Before::default());
        }
        if found.unit.fragment.is_empty() && found.unit.load_state != "loaded" {
            return Err(refused(format!("the systemd unit {} does not exist", target.unit)));
        }
        if !step.data_dir().is_dir() {
            return Err(refused(format!("there is no data directory {}", target.data_dir)));
        }
        if !has_own_data(target) {
            // Restoring only the binary cannot roll back a server once the new version has written to its data.
            return match found.role {
                NodeRole::Server => {
                    Err(refused(format!("{} runs a K3s server, but the plan is for an agent", target.unit)))
                }
                NodeRole::Agent | NodeRole::None => Ok(Before::default()),
            };
        }
        refuse_other_sharing(&found, &step.server(), target)?;
        // Check now, while K3s runs, for anything that would block a rollback later, when K3s is down.
        refuse_mounts(step.places, &step.home(), target.datastore)?;
        token::matches(&found.config, &step.server())
            .map_err(|why| refused(format!("a rollback would not be possible: {why}")))?;
        Ok(Before::default())
    }

    fn act(&self, step: &mut Step<'_>) -> Result<FenceProof, Fault> {
        let Self { plan, reserve } = *self;
        let (places, generation, channel) = (step.places, step.mutation.generation, step.mutation.channel);
        let by = step.channel.by().cloned();
        Holder { run: step.mutation.run.clone(), generation, channel, plan: Some(plan), by }.write(places)?;
        if step.is_aside_mode() {
            let dir = step.data_dir();
            durable::create_dir(&dir, 0o755).attempt(|| format!("{} could not be created", dir.display()))?;
        }
        install_helper(places)?;
        if !needs_no_units(step) {
            install_interlock(step)?;
        }
        // A pre-copy has taken its part of the space already.
        let missing = reserve.saturating_sub(UnfinishedCopy::of(step).size()).max(reserve.min(1));
        let reserved = if needs_reserve(step) { reserve_space(&step.reserve(), missing)? } else { 0 };
        if !step.run().is_rolling_back() {
            reserve_space(&step.second_reserve(), SECOND_RESERVE)?;
            reserve_space(&start_reserve(step.target(), &step.mutation.run), needed_at_start(step))?;
        }
        Ok(FenceProof {
            generation,
            boot_id: step.now().boot_id,
            interlock: places.interlock(&step.target().unit).to_string_lossy().into_owned(),
            reserved,
        })
    }

    fn remembered(run: &NodeRun, proof: &FenceProof) -> bool {
        run.fenced.as_ref() == Some(proof)
    }
}

/// A backup replaces nothing, and neither does the reboot of a single server. Installing units would require a reload of systemd, which can
/// detach GPUs and other devices from running containers.
fn needs_no_units(step: &Step<'_>) -> bool {
    step.target().way_back == RollbackMode::Untouched
}

/// Bytes that K3s needs to start with etcd. On a full disk no version starts without them, not even the old one. K3s
/// first reads its bootstrap keys from a copy of the database in `db/etcd-tmp` (pkg/cluster/bootstrap.go in K3s'
/// source). Then etcd fills the segment of its log that is only a hole in a copied file, and at once allocates the next
/// segment (server/storage/wal/file_pipeline.go in etcd's source). If that does not fit, it takes the space that is
/// left.
fn needed_at_start(step: &Step<'_>) -> u64 {
    match step.target().datastore {
        DatastoreKind::Etcd => {
            let database = fs::metadata(step.home().at(etcd::DATABASE)).map_or(0, |database| database.len());
            database.saturating_add(2 * etcd::SEGMENT)
        }
        _ => 0,
    }
}

/// Whether space must be reserved for the rollback copy. Once the copy exists, it uses that space, and a later generation reserves none.
fn needs_reserve(step: &Step<'_>) -> bool {
    let has_copy = !needs_others(step.target()) && step.target().datastore.is_embedded();
    has_copy && step.run().kept.is_none() && !step.run().swap_intended && !step.rollback_copy_path().exists()
}

fn reserve_space(path: &Path, bytes: u64) -> Result<u64, Fault> {
    if bytes == 0 {
        return Ok(0);
    }
    let what = || format!("{bytes} bytes could not be reserved at {}", path.display());
    durable::reserve(path, bytes).attempt(what)?;
    Ok(bytes)
}
