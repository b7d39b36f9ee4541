//! The rollback copy of `server/`, and whether restoring it still gives the exact state before the upgrade.

use std::path::Path;

use belay_facts::{Mutant, mutated};
use belay_wire::{Fault, NodeTarget, RollbackCopyProof};

use crate::backups::confirmed::why_copy_is_short;
use crate::datastore::mark::{is_marked, stamps};
use crate::exchange::down::{Down, is_last_invocation};
use crate::facts::unit::Unit;
use crate::files::fault::needs_human;
use crate::files::tree::inode;
use crate::node::step::Step;

/// Checks that nothing has changed since the copy was made: both directories, the boot, the unit's invocation and the
/// datastore. The inner error says what has changed.
pub(crate) fn check_stopped_copy(step: &Step<'_>, proof: &RollbackCopyProof) -> Result<Result<(), String>, Fault> {
    if mutated(Mutant::TrustStaleKeep) {
        return Ok(Ok(()));
    }
    if inode(Path::new(&proof.path)) != Some(proof.keep_inode) || inode(&step.server()) != Some(proof.server_inode) {
        return Ok(Err("`server` or its copy was replaced by another directory".into()));
    }
    if let Some(why) = why_copy_is_short(step.run()) {
        return Ok(Err(why));
    }
    if step.now().boot_id != proof.boot_id {
        return Ok(Err("the machine has rebooted since".into()));
    }
    let down = Down::check(step)?;
    if !down.blockers.is_empty() {
        return Ok(Err(down.blockers.join("; ")));
    }
    if !is_last_invocation(&proof.invocation, &down.unit) {
        return Ok(Err("K3s ran in between".into()));
    }
    let kind = step.target().datastore;
    // Read the datastore again only if the kernel's timestamps do not show that it is unchanged.
    let untouched = !proof.stamps.is_empty() && stamps(&step.home(), kind)? == proof.stamps;
    if !untouched && !is_marked(&step.home(), kind, &proof.mark)? {
        return Ok(Err("the datastore was modified in between".into()));
    }
    Ok(Ok(()))
}

/// Whether K3s may have run since the rollback copy was made, even if its start failed. It has not if systemd still shows the invocation
/// that was stopped for the copy, and the datastore is unchanged. systemd forgets the invocation at a boot; then K3s counts as not started
/// only if this run's journal has no intent to start it.
pub(crate) fn may_have_run_since_copy(step: &Step<'_>, unit: &Unit) -> Result<bool, Fault> {
    let run = step.run();
    let Some(kept) = &run.kept else { return Ok(true) };
    let same = unit.invocation == kept.invocation || unit.invocation.is_empty() && !run.new_started;
    Ok(!same || !is_marked(&step.home(), step.target().datastore, &kept.mark)?)
}

/// Whether the new version may have run on the live data since the copy was made, no matter who started it: this run, a boot or somebody
/// else. If so, only the rollback copy can restore the exact earlier state.
pub(crate) fn new_version_ran(step: &Step<'_>) -> Result<bool, Fault> {
    let run = step.run();
    if run.new_started {
        return Ok(true);
    }
    let Some(kept) = &run.kept else { return Ok(false) };
    if step.binary_digest()? != step.target().new {
        return Ok(false);
    }
    ran_since_copy(step, kept)
}

/// Whether K3s has run on the live data since the copy was made, in either version.
pub(crate) fn ran_since_copy(step: &Step<'_>, kept: &RollbackCopyProof) -> Result<bool, Fault> {
    let unit = Down::check(step)?.unit;
    let new_invocation = !unit.invocation.is_empty() && unit.invocation != kept.invocation;
    Ok(new_invocation || !is_marked(&step.home(), step.target().datastore, &kept.mark)?)
}

/// The refusal after the last server has started a new minor version of etcd. K3s stays as it is.
pub(crate) fn too_late(target: &NodeTarget) -> Fault {
    needs_human(
        format!("{} has started, and the previous etcd version can no longer start", target.new_version),
        "find the cause in the K3s log and fix it; the other servers keep running",
    )
}
