//! `swap-back`: undoes `swap`. It is used if the new version never ran, and in runs whose rollback leaves the data unchanged (modes
//! `binary-only` and `swap`). In mode `binary-only`, the rollback copy is kept until `release`. Otherwise this step removes it.

use std::path::Path;

use belay_facts::{Digest, RollbackMode};
use belay_steps::SwapBack;
use belay_wire::{Fault, SwapProof};

use crate::exchange::binary::{binary_proof, exchange_with_slot, sync_binary};
use crate::exchange::data_check::refuse_damaged_data;
use crate::exchange::down::Down;
use crate::exchange::marker::{create_marker, drop_marker};
use crate::exchange::packaged::Leaving;
use crate::exchange::stopped_copy::{may_have_run_since_copy, new_version_ran, too_late};
use crate::facts::links::{are_links_set, restorable_links, set_links};
use crate::files::fault::{failed, needs_human, refused, stale};
use crate::files::tree::{inode, partial_path, remove_tree};
use crate::node::effect::{Effect, Found};
use crate::node::record::Before;
use crate::node::run::NodeRun;
use crate::node::step::Step;

impl Effect for SwapBack {
    fn probe(&self, step: &mut Step<'_>) -> Result<Found<SwapProof>, Fault> {
        let digest = step.binary_digest()?;
        if digest != step.target().old {
            return Ok(Found::NotDone);
        }
        let run = step.run();
        let links = restorable_links(&step.program_dir(), &run.links_before);
        let links_are_back = links.is_empty() || are_links_set(&step.program_dir(), &links);
        // After a `put-back`, the path of the copy holds the data of the abandoned version, which must be kept.
        let removes_copy = run.put_back_plan.is_none() && !run.keeps_live_data();
        let has_copy =
            removes_copy && (step.rollback_copy_path().exists() || partial_path(&step.rollback_copy_path()).exists());
        if has_copy || !links_are_back || has_stray_marker(step) {
            return Ok(Found::Partial(
                "the rollback copy, the marker file or the links to the new version still exist".into(),
            ));
        }
        Ok(Found::Done(swap_back_proof(step, digest)))
    }

    fn before(&self, step: &mut Step<'_>) -> Result<Before, Fault> {
        let target = step.target();
        if step.run().put_back_plan.is_some() {
            return Err(refused(
                "this run has started restoring the rollback copy, so a binary-only rollback is no longer possible",
            ));
        }
        // A boot or a person may have started the new version. The coordinator may not know that, so the helper records
        // it in the intent.
        let new_ran = new_version_ran(step)?;
        if target.way_back == RollbackMode::LastMember && new_ran {
            return Err(too_late(target));
        }
        if !step.run().keeps_live_data() && new_ran {
            return Err(stale("the new version has run: an exact rollback requires restoring the datastore"));
        }
        let digest = step.binary_digest()?;
        let mut untouched = None;
        if digest == target.new {
            let unit = Down::require(step).map_err(|fault| stale(fault.message))?;
            untouched = Some(step.run().keeps_live_data() && !may_have_run_since_copy(step, &unit)?);
            if step.slot_digest()? != Some(target.old) {
                return Err(needs_human(
                    format!("the previous binary is not at {}", step.slot().display()),
                    "restore the previous binary manually, from the backup if there is one, then run: belay resume",
                ));
            }
            if untouched == Some(false) {
                step.channel.progress("examining the datastore", 0, 0);
                refuse_damaged_data(step)?;
            }
        } else if digest != target.old {
            return Err(needs_human(
                format!("{} has the digest {digest}, which matches neither version", target.binary),
                "the binary was replaced outside Belay; restore the previous one, then run: belay resume",
            ));
        }
        Ok(Before { new_ran, untouched, ..Before::default() })
    }

    fn act(&self, step: &mut Step<'_>) -> Result<SwapProof, Fault> {
        let is_new_installed = step.binary_digest()? == step.target().new;
        let exchanged = if is_new_installed { exchange_under_marker(step) } else { sync_binary(step) };
        // Removes the marker even if the exchange failed, and also one that an interrupted attempt left. Otherwise
        // K3s could not start.
        if step.run().restore_plan.is_none() {
            drop_marker(step)?;
        }
        exchanged?;
        let links = restorable_links(&step.program_dir(), &step.run().links_before);
        if !links.is_empty() {
            set_links(&step.program_dir(), &links)?;
        }
        // In mode `binary-only`, keep the copy until the old version has passed the health checks: it may still have to be restored.
        if !step.run().keeps_live_data() {
            let copy_path = step.rollback_copy_path();
            for path in [partial_path(&copy_path), copy_path] {
                drop_copy(step, &path)?;
            }
        }
        let digest = step.binary_digest()?;
        if digest != step.target().old {
            return Err(failed(format!(
                "after the replacement, {} has the unexpected digest {digest}",
                step.target().binary
            )));
        }
        Ok(swap_back_proof(step, digest))
    }

    fn remembered(run: &NodeRun, _: &SwapProof) -> bool {
        run.swapped_back || !run.swap_intended && run.kept.is_none()
    }
}

/// The step's result, including whether the new version has run. A coordinator that never requested its start cannot know that, but needs
/// to: if the old version fails on the data, the rollback copy must be restored as well.
fn swap_back_proof(step: &Step<'_>, digest: Digest) -> SwapProof {
    SwapProof { new_ran: step.run().new_started, ..binary_proof(step, digest) }
}

/// Checks again that the new version has not run, and exchanges the binary, both while the marker file exists. The earlier check took a
/// while, and somebody may have started the new version meanwhile. Then the old version must not start on what the new one wrote, and the
/// intent in the journal would be wrong. The marker keeps K3s down from this check until the exchange.
fn exchange_under_marker(step: &mut Step<'_>) -> Result<(), Fault> {
    create_marker(step, &step.binary(), &step.slot())?;
    let unit = Down::require(step).map_err(|fault| stale(fault.message))?;
    let new_version_has_run = if step.run().keeps_live_data() {
        !step.run().exposed && may_have_run_since_copy(step, &unit)?
    } else {
        new_version_ran(step)?
    };
    if new_version_has_run {
        return Err(stale("the new version ran during the rollback"));
    }
    if step.run().keeps_live_data() && step.run().exposed {
        Leaving::new_version(step).set_manifests_aside(step, true);
    }
    exchange_with_slot(step)
}

/// Whether an interrupted `swap` has left its marker file. `restore` and `put-back` remove theirs themselves.
fn has_stray_marker(step: &Step<'_>) -> bool {
    step.run().put_back_plan.is_none() && step.run().restore_plan.is_none() && step.marker().exists()
}

/// Removes a copy of `server`, but never the live directory.
fn drop_copy(step: &Step<'_>, path: &Path) -> Result<(), Fault> {
    match (inode(path), inode(&step.server())) {
        (None, _) => remove_tree(path),
        (Some(copy), Some(live)) if copy != live => remove_tree(path),
        _ => Err(refused(format!("{} is the live directory, and is not removed", path.display()))),
    }
}
