//! `put-back`: replaces `server/` and the binary with the rollback copy and the previous binary (rollback mode `restore-datastore`).
//!
//! `exchange::plan` performs the exchange as a sequence of operations, each of which can be repeated safely. After a crash between two of
//! them, the next `resume` or the next boot completes the exchange. Until then the marker file keeps K3s down.

use std::fs;

use belay_facts::Span;
use belay_steps::PutBack;
use belay_wire::{Fault, PutBackProof};

use crate::backups::confirmed::{refuse_short_copy, why_copy_is_short};
use crate::datastore::Datastore;
use crate::datastore::home::Home;
use crate::datastore::lost::{Lost, Since, compare};
use crate::exchange::down::Down;
use crate::exchange::marker::drop_marker;
use crate::exchange::plan::{exchange_as_planned, exchange_proof, is_begun, is_live, is_or_was_live};
use crate::facts::links::{are_links_set, data_links, restorable_links};
use crate::files::fault::{Attempt as _, failed, needs_human, stale};
use crate::files::tree::inode;
use crate::node::effect::{Effect, Found};
use crate::node::record::{Before, ExchangePlan};
use crate::node::run::NodeRun;
use crate::node::step::Step;

mod decide;

use decide::decide_under_marker;

impl Effect for PutBack {
    fn probe(&self, step: &mut Step<'_>) -> Result<Found<PutBackProof>, Fault> {
        let Some(plan) = step.run().put_back_plan.clone() else {
            if !nothing_to_put_back(step.run()) {
                return Ok(Found::NotDone);
            }
            if step.marker().exists() {
                return Ok(Found::Partial("the marker file of a replacement that never started is left over".into()));
            }
            return probe_without_exchange(step);
        };
        let is_copy_live = is_or_was_live(step, &plan, step.run().put_back.is_some());
        let is_exchanged = is_copy_live && step.binary_digest()? == plan.binary && !step.marker().exists();
        // K3s may move these links when it starts. So they count only until this step is recorded as done.
        let links = restorable_links(&step.program_dir(), &plan.links);
        let has_links = are_links_set(&step.program_dir(), &links) || step.run().put_back.is_some();
        if is_exchanged && has_links {
            Ok(Found::Done(put_back_proof(step, &plan)))
        } else {
            Ok(Found::Partial("restoring the rollback copy was started but not finished".into()))
        }
    }

    fn before(&self, step: &mut Step<'_>) -> Result<Before, Fault> {
        Down::require(step).map_err(|fault| stale(fault.message))?;
        let journaled_plan = step.run().put_back_plan.clone();
        if only_marker_is_left(step)? {
            return Ok(Before::default());
        }
        // An exchange that has started must be completed, even if the copy is missing revisions.
        let has_begun = match &journaled_plan {
            Some(plan) => is_begun(step, plan)?,
            None => false,
        };
        if !has_begun && let Err(fault) = refuse_short_copy(step.run()) {
            // The marker of a half-done restore must keep K3s down.
            if step.run().restore_plan.is_none() || step.run().restored.is_some() {
                drop_marker(step)?;
            }
            return Err(fault);
        }
        let plan = match journaled_plan {
            // The decision still holds if the marker is there or the exchange is done: K3s cannot have run since.
            Some(plan) if step.marker().exists() || is_live(step, &plan) => plan,
            _ => decide_under_marker(step, self.seen)?,
        };
        Ok(Before { put_back: Some(Box::new(plan)), ..Before::default() })
    }

    fn act(&self, step: &mut Step<'_>) -> Result<PutBackProof, Fault> {
        if only_marker_is_left(step)? {
            drop_marker(step)?;
            return match probe_without_exchange(step)? {
                Found::Done(proof) => Ok(proof),
                _ => Err(failed("the marker file was removed, but the rollback is still incomplete")),
            };
        }
        let plan = step
            .run()
            .put_back_plan
            .clone()
            .ok_or_else(|| failed("there is no plan for restoring the rollback copy"))?;
        exchange_as_planned(step, &plan, None)?;
        if let Some(why) = why_copy_is_short(step.run()) {
            let next = format!(
                "continue with `belay resume {0}`, then restore the backup with `belay restore {0}`",
                step.run().id
            );
            return Err(needs_human(
                format!("an interrupted restore of the rollback copy was completed, but {why}"),
                &next,
            ));
        }
        Ok(put_back_proof(step, &plan))
    }

    fn remembered(run: &NodeRun, _: &PutBackProof) -> bool {
        run.put_back.is_some() || nothing_to_put_back(run)
    }
}

/// Whether there is nothing to restore. There are three such cases:
/// - The boot unit found that the new version had never run, and restored the previous binary. A coordinator that was killed between its
///   intent to start K3s and the start itself still requests a `put-back`.
/// - In rollback mode `binary-only`, the new version has never run, so only the old version has written to the live data.
/// - A restore was refused before it was decided.
fn nothing_to_put_back(run: &NodeRun) -> bool {
    run.swapped_back && run.kept.is_none() || run.stayed_old() || run.rebuilt.is_some() && run.restore_plan.is_none()
}

/// Whether only the marker is left of a restore that could not journal its intent. Such a restore has exchanged
/// nothing. Its marker must be removed, or it would keep K3s down for ever.
fn only_marker_is_left(step: &Step<'_>) -> Result<bool, Fault> {
    let undecided = step.run().put_back_plan.is_none() && nothing_to_put_back(step.run());
    Ok(undecided && step.marker().exists() && step.binary_digest()? == step.target().old)
}

/// Probes a `put-back` that has nothing to exchange. It is done if the old version is installed and its datastore is readable.
fn probe_without_exchange(step: &Step<'_>) -> Result<Found<PutBackProof>, Fault> {
    let digest = step.binary_digest()?;
    if digest != step.target().old {
        return Ok(Found::NotDone);
    }
    let revision = Datastore::of_home(&step.home(), step.target().datastore).and_then(|read| read.revision());
    let revision = revision.attempt(|| "the datastore could not be read")?;
    Ok(Found::Done(PutBackProof {
        server_inode: inode(&step.server()).unwrap_or(0),
        abandoned: String::new(),
        digest,
        revision,
        kept_revision: revision,
        abandoned_revision: None,
        links: data_links(&step.program_dir()),
        carried: Vec::new(),
        history_error: None,
        lost_complete: true,
        present_lost: false,
        lost: Vec::new(),
        lost_unlisted: 0,
        uncounted: std::collections::BTreeMap::new(),
        took: Span::ZERO,
    }))
}

/// The objects that the rollback discards, from the list that was written when it was decided. If that write failed, this compares the
/// datastores again, but only if K3s has not run on the restored one since.
fn lost_objects(step: &Step<'_>, plan: &ExchangePlan) -> Lost {
    let saved_list = fs::read(step.lost_list()).ok().and_then(|json| serde_json::from_slice(&json).ok());
    let compare_again = || {
        let kind = step.target().datastore;
        let rollback_copy = Datastore::of_home(&step.home(), kind).ok()?;
        let abandoned = Datastore::of_home(&Home::copied(&plan.keep, plan.apart.as_ref()), kind).ok()?;
        // In the copy, only the row that raised its revision is newer than the copy itself.
        let since = match &step.run().restore_plan {
            Some(restored) if restored.kept_inode == plan.abandoned_inode => Since::restored(restored.revision),
            _ => Since::forked(plan.kept_revision),
        };
        compare(&rollback_copy, since, &abandoned).ok()
    };
    let not_run_since = step.run().started.as_ref().is_none_or(|_| step.run().stopped.is_some());
    saved_list.or_else(|| if not_run_since { compare_again() } else { None }).unwrap_or_default()
}

fn put_back_proof(step: &Step<'_>, plan: &ExchangePlan) -> PutBackProof {
    exchange_proof(step, plan, lost_objects(step, plan))
}
