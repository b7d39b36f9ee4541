//! Plans the step `put-back`, which exchanges the live data with the rollback copy. The copy's revision is raised above any that clients
//! have seen. The paths, that revision and the discarded writes are journaled before the first exchange.

use std::path::Path;

use belay_journal::durable;
use belay_wire::{Fault, RollbackCopyProof};

use crate::datastore::Datastore;
use crate::datastore::home::Home;
use crate::datastore::lost::{Lost, Since, compare, save_lost_values};
use crate::datastore::mark::is_marked;
use crate::exchange::down::Down;
use crate::exchange::history::link_history;
use crate::exchange::marker::{create_marker, drop_marker};
use crate::exchange::packaged::Leaving;
use crate::exchange::plan::{LARGE_MARGIN, MARGIN, is_live};
use crate::exchange::{carry, sides};
use crate::facts::discovery::Installation;
use crate::facts::history::History;
use crate::facts::token;
use crate::files::fault::{Attempt as _, needs_human, refused, stale};
use crate::files::tree::inode;
use crate::node::record::ExchangePlan;
use crate::node::step::Step;

/// Creates the marker file, checks again that K3s is down, and decides. The decision reads entire datastores, which takes a while. The
/// marker keeps K3s down from before the decision until after the last exchange. If the decision fails, the marker is removed.
pub(super) fn decide_under_marker(step: &mut Step<'_>, seen_revision: u64) -> Result<ExchangePlan, Fault> {
    let kept = step.run().kept.as_ref().map(|kept| kept.path.clone()).unwrap_or_default();
    create_marker(step, &step.server(), Path::new(&kept))?;
    let decision = Down::require(step).map_err(|fault| stale(fault.message)).and_then(|_| decide(step, seen_revision));
    if decision.is_err() {
        drop_marker(step)?;
    }
    decision
}

/// Decides everything before the first exchange, and writes the list of lost objects.
fn decide(step: &mut Step<'_>, seen_revision: u64) -> Result<ExchangePlan, Fault> {
    let copy = step.run().kept.clone().ok_or_else(|| refused("there is no rollback copy to restore"))?;
    let target = step.target().clone();
    // The old binary may already be installed. A restore exchanges the data and then the binary, and may have been interrupted between the
    // two. In mode `binary-only`, the old binary was restored first and then failed on the data.
    let binary = step.binary_digest()?;
    let may_have_old_binary = step.run().restore_plan.is_some() || step.run().keeps_live_data();
    let is_expected_binary = binary == target.new || (may_have_old_binary && binary == target.old);
    if !is_expected_binary {
        return Err(refused(
            "the new version is not installed, so the live data may be newer than the rollback copy: only the binary \
             can be rolled back",
        ));
    }
    let live_inode = verify_live_data_and_copy(step, &copy)?;
    let found = Installation::of_unit(step.places, &target.unit)?;
    token::matches(&found.config, Path::new(&copy.path)).map_err(|why| {
        let run = &step.mutation.run;
        let next = format!("set the previous token in the configuration, then run: belay resume {run}");
        needs_human(format!("the rollback copy was not restored: {why}"), &next)
    })?;
    let seen_revision = seen_revision.max(step.run().revision_at_rollback.unwrap_or(0));
    let what = || "the datastore in the rollback copy could not be read";
    let copy_datastore = Datastore::of_home(&home_of_copy(&copy), target.datastore).attempt(what)?;
    let kept_revision = copy_datastore.revision().attempt(what)?;
    step.channel.progress("comparing the two datastores", 0, 0);
    // The abandoned version may have left an unreadable datastore. That must not block the rollback.
    let abandoned = Datastore::of_home(&step.home(), target.datastore).and_then(|abandoned| {
        Ok((abandoned.revision()?, compare(&copy_datastore, first_lost_revision(step, kept_revision), &abandoned)?))
    });
    let (abandoned_revision, lost) = match abandoned {
        Ok((revision, lost)) => (Some(revision), lost),
        Err(_) => (None, Lost::default()),
    };
    drop(copy_datastore);
    // Ignore errors: failing to write this list on a full disk must not block the rollback. Both datastores still exist and can be compared
    // again.
    let _ = serde_json::to_vec(&lost).map(|json| durable::replace(&step.lost_list(), &json, 0o600));
    save_lost_values(step.places, &step.mutation.run, &lost);
    let highest = kept_revision.max(abandoned_revision.unwrap_or(0)).max(seen_revision);
    let margin = if abandoned_revision.is_some() { MARGIN } else { LARGE_MARGIN };
    // A log that cannot be linked must not prevent a rollback. The step's result then reports where the log is.
    let history = History::of(&found.config, &step.server());
    let history_error =
        link_history(step, &history, Path::new(&copy.path), copy.apart.as_ref()).err().map(|it| it.message);
    let outgoing_version = Leaving::new_version(step);
    Ok(ExchangePlan {
        history_error,
        kept_inode: copy.keep_inode,
        abandoned_inode: live_inode,
        carry: carry::files_to_carry_over(
            &step.server(),
            Path::new(&copy.path),
            &outgoing_version,
            Some(&found.config),
        )?,
        sides: sides::sides_of_copy(step, Path::new(&copy.path), copy.apart.as_ref()),
        keep: copy.path,
        binary: target.old,
        slot: step.slot().to_string_lossy().into_owned(),
        links: copy.links,
        revision: highest.saturating_add(margin),
        kept_revision,
        abandoned_revision,
        begun_up: step.now().uptime.as_millis(),
        apart: copy.apart,
        lay_down: Vec::new(),
    })
}

fn home_of_copy(kept: &RollbackCopyProof) -> Home {
    Home::copied(&kept.path, kept.apart.as_ref())
}

/// The revision from which the abandoned datastore differs from the rollback copy.
fn first_lost_revision(step: &Step<'_>, kept_revision: u64) -> Since {
    match step.run().restore_plan.as_ref().filter(|plan| is_live(step, plan)) {
        Some(restored) => Since::restored(restored.revision),
        None => Since::forked(kept_revision),
    }
}

/// Checks that both directories belong to this run and that the rollback copy is unchanged. The live directory must be the one that was
/// copied, or the one that a restore put in its place. Returns the inode of the live directory.
fn verify_live_data_and_copy(step: &Step<'_>, kept: &RollbackCopyProof) -> Result<u64, Fault> {
    let restored_inode = step.run().restore_plan.as_ref().map(|plan| plan.kept_inode);
    let live = inode(&step.server()).filter(|live| *live == kept.server_inode || Some(*live) == restored_inode);
    let copy = inode(Path::new(&kept.path)).filter(|copy| *copy == kept.keep_inode);
    let (Some(live), Some(_)) = (live, copy) else {
        return Err(needs_human(
            format!("{} and {} are not the directories of this run", step.server().display(), kept.path),
            &hint_to_restore_backup(&step.mutation.run),
        ));
    };
    if !is_marked(&home_of_copy(kept), step.target().datastore, &kept.mark)? {
        // An earlier attempt may have raised its revision already. Then the copy differs only by that row and is
        // intact.
        if !has_raised_revision(step, kept) {
            return Err(needs_human(
                format!("the rollback copy {} was altered", kept.path),
                &hint_to_restore_backup(&step.mutation.run),
            ));
        }
    }
    Ok(live)
}

/// The hint for an unusable rollback copy: restore the backup that was taken before it.
fn hint_to_restore_backup(run: &str) -> String {
    format!("end the run with `belay abandon {run}`, then restore its backup with `belay restore {run}`")
}

fn has_raised_revision(step: &Step<'_>, kept: &RollbackCopyProof) -> bool {
    let Some(plan) = &step.run().put_back_plan else { return false };
    Datastore::of_home(&home_of_copy(kept), step.target().datastore)
        .and_then(|database| database.revision())
        .is_ok_and(|revision| revision == plan.revision)
}
