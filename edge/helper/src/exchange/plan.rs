//! Performs the journaled plan of an exchange as a sequence of operations, for `put-back` and `restore`.
//!
//! An operation is skipped if its result already exists, because a second exchange would undo the first. Inodes and digests identify the
//! two sides, and the intent in the journal says which one must become live. After a crash between two operations, the next `resume` or the
//! next boot completes the plan. Until then the marker file keeps K3s down.
//!
//! The *kept* directory is the copy that becomes live, and the *abandoned* one is what it replaces. The *slot* holds the binary to install.

use std::fs;
use std::path::{Path, PathBuf};

use belay_facts::{Mutant, Span, mutated};
use belay_journal::durable;
use belay_wire::{Fault, NodeTarget, PutBackProof};

use crate::datastore;
use crate::datastore::home::Home;
use crate::datastore::lost::{LISTED, Lost};
use crate::exchange::binary::{exchange_with_slot, has_binary, refill_slot_from_backup};
use crate::exchange::marker::{create_marker, drop_marker};
use crate::exchange::sides::{Exchanged, exchange_progress};
use crate::exchange::{carry, lay_down, sides};
use crate::facts::links::{data_links, restorable_links, set_links};
use crate::files::fault::{Attempt as _, failed, needs_human};
use crate::node::record::{ExchangePlan, Side};
use crate::node::step::Step;

/// Added to the highest known revision, for revisions that K3s gave to clients and Belay has not seen.
pub(crate) const MARGIN: u64 = 1000;

/// Added instead if the abandoned datastore cannot be read, so that its last revision is unknown.
pub(crate) const LARGE_MARGIN: u64 = 1_000_000;

/// Performs the operations in order. Tests use `stop_after` to stop after that many operations, as a power failure would.
pub(crate) fn exchange_as_planned(
    step: &mut Step<'_>,
    plan: &ExchangePlan,
    stop_after: Option<usize>,
) -> Result<(), Fault> {
    type Operation = fn(&mut Step<'_>, &ExchangePlan) -> Result<(), Fault>;
    let operations: [(&str, Operation); 7] = [
        ("creating the marker file", set_marker),
        ("raising the revision of the datastore to restore", raise_revision),
        ("carrying over user files", carry_over),
        ("replacing the server directory", exchange_servers),
        ("replacing the binary", exchange_binary),
        ("updating the links in data/", move_links),
        ("removing the marker file", remove_marker),
    ];
    let total = operations.len() as u64;
    for (done, (doing, operation)) in operations.into_iter().enumerate() {
        if stop_after == Some(done) {
            return Err(failed(format!("stopped before {doing}")));
        }
        step.channel.progress(doing, done as u64, total);
        operation(step, plan)?;
    }
    Ok(())
}

fn planned_sides(step: &Step<'_>, plan: &ExchangePlan) -> Vec<Side> {
    sides_at(step.target(), plan)
}

/// What this plan exchanges. A plan from an earlier version of Belay names no sides and exchanges `server` as a whole.
pub(crate) fn sides_at(target: &NodeTarget, plan: &ExchangePlan) -> Vec<Side> {
    if !plan.sides.is_empty() {
        return plan.sides.clone();
    }
    let server = Path::new(&target.data_dir).join("server");
    let live = fs::canonicalize(&server).unwrap_or(server).to_string_lossy().into_owned();
    let (comes, goes) = (Some(plan.kept_inode), Some(plan.abandoned_inode));
    vec![Side { live, beside: plan.keep.clone(), comes, goes, follows: false }]
}

/// Like [`is_live`], for a plan whose outcome may be journalled already (`recorded`). If the plan exchanged single
/// files, K3s may have replaced some of them since then, so the journal is trusted.
pub(crate) fn is_or_was_live(step: &Step<'_>, plan: &ExchangePlan, recorded: bool) -> bool {
    is_live(step, plan) || recorded && plan.sides.len() > 1
}

/// Whether everything that this plan exchanges has been exchanged.
pub(crate) fn is_live(step: &Step<'_>, plan: &ExchangePlan) -> bool {
    exchange_progress(&planned_sides(step, plan)).is_ok_and(|exchanged| exchanged == Exchanged::All)
}

/// Whether an exchange has begun. If so, the helper has already prepared the copy.
pub(crate) fn is_begun(step: &Step<'_>, plan: &ExchangePlan) -> Result<bool, Fault> {
    Ok(exchange_progress(&planned_sides(step, plan))? != Exchanged::None)
}

fn set_marker(step: &mut Step<'_>, plan: &ExchangePlan) -> Result<(), Fault> {
    create_marker(step, &step.server(), Path::new(&plan.keep))
}

/// Raises the revision of the kept datastore above every one that the abandoned version gave to clients. Otherwise
/// revisions would run backwards, and clients that watch would miss changes.
fn raise_revision(step: &mut Step<'_>, plan: &ExchangePlan) -> Result<(), Fault> {
    if is_begun(step, plan)? || !step.target().datastore.is_embedded() || mutated(Mutant::ForgetRevision) {
        return Ok(());
    }
    // Raises the revision in the copy before the copy is live. K3s cannot start in between, and a later start begins
    // above the raised revision.
    let copy = Home::copied(&plan.keep, plan.apart.as_ref());
    let raised = datastore::raise_revision(&copy, step.target().datastore, plan.revision);
    raised.attempt(|| "the revision of the datastore to restore could not be raised above that of the discarded one")
}

fn carry_over(step: &mut Step<'_>, plan: &ExchangePlan) -> Result<(), Fault> {
    if is_begun(step, plan)? {
        return Ok(());
    }
    lay_down::write_missing_files(step, &plan.lay_down)?;
    carry::carry_over(&step.server(), Path::new(&plan.keep), &plan.carry)
}

fn exchange_servers(step: &mut Step<'_>, plan: &ExchangePlan) -> Result<(), Fault> {
    sides::exchange_sides(&planned_sides(step, plan))
}

fn exchange_binary(step: &mut Step<'_>, plan: &ExchangePlan) -> Result<(), Fault> {
    if mutated(Mutant::MarkerGoneEarly) {
        remove_marker(step, plan)?;
    }
    if has_binary(step, plan.binary)? {
        return Ok(());
    }
    let slot = PathBuf::from(&plan.slot);
    if step.slot_digest()? != Some(plan.binary) && !refill_slot_from_backup(step, plan.binary)? {
        // A restore installs a different version than the one that the run started with, and knows it only by its digest.
        let binary = match step.target() {
            target if target.old == plan.binary => format!("K3s {}", target.old_version),
            _ => format!("the K3s binary with the SHA-256 {}", plan.binary),
        };
        return Err(needs_human(
            format!("{binary} is neither at {} nor in the backup of this run", slot.display()),
            &format!("copy {binary} to {}, then run: belay resume {}", slot.display(), step.mutation.run),
        ));
    }
    if !step.binary().exists() {
        return durable::rename(&slot, &step.binary())
            .attempt(|| format!("{} could not be moved into place", step.binary().display()));
    }
    exchange_with_slot(step)
}

fn move_links(step: &mut Step<'_>, plan: &ExchangePlan) -> Result<(), Fault> {
    if mutated(Mutant::ForgetLinks) {
        return Ok(());
    }
    set_links(&step.program_dir(), &restorable_links(&step.program_dir(), &plan.links))?;
    for path in [step.server(), step.binary()] {
        durable::sync_parent(&path).attempt(|| format!("{} could not be synced to disk", path.display()))?;
    }
    Ok(())
}

fn remove_marker(step: &mut Step<'_>, _: &ExchangePlan) -> Result<(), Fault> {
    drop_marker(step)
}

/// The result of an exchange, with the list of objects that it discards.
pub(crate) fn exchange_proof(step: &Step<'_>, plan: &ExchangePlan, lost: Lost) -> PutBackProof {
    let took = step.now().uptime.as_millis().saturating_sub(plan.begun_up);
    let present_lost = lost.is_present_lost();
    let mut listed = lost.objects;
    let unlisted = listed.len().saturating_sub(LISTED);
    listed.truncate(LISTED);
    PutBackProof {
        server_inode: plan.kept_inode,
        abandoned: plan.keep.clone(),
        digest: plan.binary,
        revision: plan.revision,
        kept_revision: plan.kept_revision,
        abandoned_revision: plan.abandoned_revision,
        links: data_links(&step.program_dir()),
        carried: plan.carry.clone(),
        history_error: plan.history_error.clone(),
        lost_complete: lost.complete,
        present_lost,
        lost: listed,
        lost_unlisted: unlisted as u64,
        uncounted: lost.uncounted,
        took: Span::millis(took),
    }
}
