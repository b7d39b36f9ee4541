//! `clone`: makes the node of a rehearsal from a backup, and starts the old version on it.

use std::path::Path;

use belay_facts::{CopyKind, DatastoreKind};
use belay_steps::{CloneProof, MakeClone};
use belay_wire::{BackupReceipt, Fault, Mutation, NodeTarget};

use crate::backups::receipt::prove;
use crate::backups::restorable::find_restorable;
use crate::backups::take::{back_up, refuse_rotation};
use crate::clone::{Needs, Original, SOURCE, ensure_disk, ensure_room, make_and_start};
use crate::datastore::{external, hot_file};
use crate::files::fault::refused;
use crate::files::priority::LowPriority;
use crate::files::tree::{remove_tree, size_of};
use crate::node::effect::{Effect, Found};
use crate::node::interlock::install_helper;
use crate::node::lock::{LOCK_WAIT, node_lock};
use crate::node::record::Before;
use crate::node::run::NodeRun;
use crate::node::runs::open_runs;
use crate::node::step::Step;

/// The clone's datastore, the rollback copy, and either the backup or the space that `fence` reserves.
const COPIES: u64 = 3;

impl Effect for MakeClone {
    fn probe(&self, step: &mut Step<'_>) -> Result<Found<CloneProof>, Fault> {
        Ok(step.run().cloned.clone().map_or(Found::NotDone, Found::Done))
    }

    fn before(&self, _: &mut Step<'_>) -> Result<Before, Fault> {
        // The preconditions are about the machine, so `act` checks them under its lock.
        Ok(Before::default())
    }

    fn act(&self, step: &mut Step<'_>) -> Result<CloneProof, Fault> {
        let machine = step
            .places
            .machine
            .as_deref()
            .ok_or_else(|| refused("this step must be addressed to a clone, not to the node"))?;
        let target = NodeTarget { unit: self.unit.clone(), ..step.target().clone() };
        let mutation = Mutation { target, run: SOURCE.to_owned(), ..step.mutation.clone() };
        let mut host_step = step.on_other_node(machine, &mutation);
        let (original, receipt) = proven_source(self, &mut host_step)?;
        let _priority = LowPriority::enter(machine);
        let took = make_and_start(&mut host_step, &original, &receipt, self.lifetime)?.took;
        if original.is_live {
            remove_tree(Path::new(&receipt.path))?;
        }
        Ok(CloneProof { took, revision: receipt.revision, keys: receipt.keys })
    }

    fn remembered(run: &NodeRun, proof: &CloneProof) -> bool {
        run.cloned.as_ref() == Some(proof)
    }
}

/// The backup to make the clone of: the copy that the coordinator has sent, or a new one.
fn proven_source(request: &MakeClone, step: &mut Step<'_>) -> Result<(Original, BackupReceipt), Fault> {
    let lock = node_lock(step.places, LOCK_WAIT)?;
    if let Some(open) = open_runs(step.places).first() {
        return Err(refused(format!("run {} has not ended on this machine ({})", open.id, open.last)));
    }
    install_helper(step.places)?;
    // The rest only reads the live K3s, and an upgrade or a restore must not wait for it.
    drop(lock);
    let (source, versions) = (step.places.of_clone_source(), 1 + u64::from(request.upgrades));
    if let Some(run) = &request.copy {
        let receipt = find_restorable(&source, CopyKind::Backup, run)?.1.proven;
        let receipt = receipt.ok_or_else(|| refused("the copy of the backup is not verified"))?;
        let backup = Path::new(&receipt.path);
        let original = Original::in_copy(step.places, backup)?;
        ensure_room(step, &original, &Needs { versions, copies: COPIES, ..Needs::of_backup(step, backup) })?;
        return Ok((original, receipt));
    }
    let original = Original::live(step)?;
    let datastore = match step.target().datastore {
        kind if kind.is_sql_server() => external::inspect(step.places, &original.found, kind).1.size,
        kind => size_of(&step.home().at(hot_file(kind))),
    };
    ensure_room(step, &original, &Needs { binary: size_of(&step.binary()), datastore, versions, copies: COPIES })?;
    // K3s first writes its snapshot beside the live datastore.
    if step.target().datastore == DatastoreKind::Etcd {
        ensure_disk(&step.server().join("db"), datastore)?;
    }
    refuse_rotation(&step.server())?;
    let backup = back_up(step, &source.backup_dir(&step.mutation.run), belay_steps::Backup::default())?;
    let _priority = LowPriority::enter(step.places);
    Ok((original, prove(&backup, step.mutation.deadline.duration())?))
}
