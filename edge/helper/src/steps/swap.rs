//! `swap`: exchanges the installed binary with the staged one, and moves the links in `data/` as K3s does when it extracts itself.

use belay_facts::{DataLink, Mutant, mutated};
use belay_steps::Swap;
use belay_wire::{Fault, SwapProof};

use crate::exchange::binary::{binary_proof, exchange_with_slot, sync_binary};
use crate::exchange::data_check::refuse_reinstall;
use crate::exchange::down::Down;
use crate::exchange::marker::{create_marker, drop_marker};
use crate::exchange::packaged::Leaving;
use crate::exchange::stopped_copy::check_stopped_copy;
use crate::facts::links::{Links, are_links_set, restorable_links, set_links};
use crate::files::fault::{failed, refused, stale};
use crate::node::effect::{Effect, Found};
use crate::node::record::Before;
use crate::node::run::NodeRun;
use crate::node::step::{Step, needs_others};

impl Effect for Swap {
    fn probe(&self, step: &mut Step<'_>) -> Result<Found<SwapProof>, Fault> {
        let target = step.target();
        let (installed_digest, slot_digest) = (step.binary_digest()?, step.slot_digest()?);
        if installed_digest == target.old {
            return Ok(Found::NotDone);
        }
        if installed_digest != target.new || slot_digest != Some(target.old) {
            return Ok(Found::Partial(format!(
                "{} has the digest {installed_digest}, which matches neither version",
                target.binary
            )));
        }
        let Some(staged) = &step.run().staged else {
            return Ok(Found::Partial("the new version is installed, but nothing is staged".into()));
        };
        match links_after(step, &staged.data_hash) {
            Ok(links) if are_links_set(&step.program_dir(), &links) => {}
            Ok(_) => return Ok(Found::Partial("the links in data/ point to the previous version".into())),
            Err(fault) => return Ok(Found::Partial(fault.message)),
        }
        if step.marker().exists() && step.run().put_back_plan.is_none() {
            return Ok(Found::Partial("the marker file of the binary replacement still exists".into()));
        }
        Ok(Found::Done(binary_proof(step, installed_digest)))
    }

    fn before(&self, step: &mut Step<'_>) -> Result<Before, Fault> {
        let target = step.target();
        if step.run().is_rolling_back() {
            return Err(refused("this run is rolling back"));
        }
        let before = Before { links: required(step, Links::existing(&step.program_dir()))?, ..Before::default() };
        let slot_digest = step.slot_digest()?;
        // An earlier attempt has exchanged the binary. Only the links are left to move.
        if step.binary_digest()? == target.new && slot_digest == Some(target.old) {
            return Ok(before);
        }
        ensure_rollback_is_possible(step)?;
        refuse_reinstall(step)?;
        // If the new links cannot be determined, fail while the old binary is still installed.
        if let Some(staged) = &step.run().staged {
            links_after(step, &staged.data_hash)?;
        }
        // This is the digest of the very file that will be executed. If the file is unchanged since then, it was
        // computed before the stop.
        if slot_digest != Some(target.new) && !mutated(Mutant::SwapUnverified) {
            return Err(refused(format!("the staged binary {} is not the verified artifact", step.slot().display())));
        }
        let installed_digest = step.binary_digest()?;
        if installed_digest != target.old {
            return Err(refused(format!(
                "{} has the digest {installed_digest}, but the plan was made for a different binary",
                target.binary
            )));
        }
        Ok(before)
    }

    fn act(&self, step: &mut Step<'_>) -> Result<SwapProof, Fault> {
        if step.binary_digest()? == step.target().old {
            let exchanged = exchange_under_marker(step);
            // Removes the marker even if the exchange failed, and also one that an interrupted attempt left. Otherwise
            // K3s could not start.
            drop_marker(step)?;
            exchanged?;
        } else {
            sync_binary(step)?;
            drop_marker(step)?;
        }
        let hash = step.run().staged.as_ref().map(|staged| staged.data_hash.clone());
        let hash = hash.ok_or_else(|| refused("nothing is staged on this node"))?;
        set_links(&step.program_dir(), &links_after(step, &hash)?)?;
        let installed_digest = step.binary_digest()?;
        if installed_digest != step.target().new {
            return Err(failed(format!(
                "after the replacement, {} has the unexpected digest {installed_digest}",
                step.target().binary
            )));
        }
        Ok(binary_proof(step, installed_digest))
    }

    fn remembered(run: &NodeRun, proof: &SwapProof) -> bool {
        run.swapped.as_ref() == Some(proof)
    }
}

/// Checks that K3s is down and, if the rollback uses a copy, that the rollback copy still equals the live data.
fn ensure_rollback_is_possible(step: &Step<'_>) -> Result<(), Fault> {
    if needs_others(step.target()) {
        return Down::require(step).map(drop).map_err(|fault| stale(fault.message));
    }
    let kept = step.run().kept.as_ref().ok_or_else(|| refused("there is no rollback copy"))?;
    check_stopped_copy(step, kept)?.map_err(|why| stale(format!("the rollback copy is stale: {why}")))
}

/// Checks again that a rollback is possible and exchanges the binary, both while the marker file exists. The earlier check took a while,
/// and if somebody started K3s meanwhile, the copy would lack what the old version wrote. The marker keeps K3s down from this check until
/// the exchange. So if the new version is found installed after a kill or a power failure, the copy is exact, no matter what has run since.
fn exchange_under_marker(step: &mut Step<'_>) -> Result<(), Fault> {
    create_marker(step, &step.binary(), &step.slot())?;
    ensure_rollback_is_possible(step)?;
    if is_manual_rollback(step) {
        Leaving::old_version(step).set_manifests_aside(step, false);
    }
    exchange_with_slot(step)
}

/// The links as K3s sets them when the new version extracts itself at a start. An interrupted attempt may have moved
/// some of them already. Then `current` no longer says what `previous` should be, so this uses the links that the first
/// intent recorded.
fn links_after(step: &Step<'_>, hash: &str) -> Result<Vec<DataLink>, Fault> {
    let before = match step.run().links_before.as_slice() {
        [] => required(step, Links::existing(&step.program_dir()))?,
        known => known.to_vec(),
    };
    required(step, Links::after_extraction(&step.program_dir(), hash, &before))
}

/// The links that this run cannot do without.
fn required(step: &Step<'_>, links: Links) -> Result<Vec<DataLink>, Fault> {
    if is_manual_rollback(step) { Ok(restorable_links(&step.program_dir(), &links.readable)) } else { links.all() }
}

/// A manual rollback that keeps the data is a swap to the earlier version.
fn is_manual_rollback(step: &Step<'_>) -> bool {
    step.target().new_version < step.target().old_version
}
