//! `restore`: replaces `server/` and the binary with an earlier state. It works like `put-back` in the other direction.
//!
//! `keep` has saved a rollback copy, so `put-back` undoes a restore in the same way as an upgrade.

use std::fs;
use std::path::Path;

use belay_facts::DataLink;
use belay_journal::durable;
use belay_steps::{MultiServerRestore, Restore};
use belay_wire::{Fault, PutBackProof};

use crate::datastore::Datastore;
use crate::datastore::home::Home;
use crate::datastore::lost::{Lost, Since, compare, save_lost_values};
use crate::datastore::mark::is_marked;
use crate::exchange::binary::has_binary;
use crate::exchange::down::Down;
use crate::exchange::history::link_history;
use crate::exchange::marker::{create_marker, drop_marker};
use crate::exchange::packaged::Leaving;
use crate::exchange::plan::{LARGE_MARGIN, MARGIN, exchange_as_planned, exchange_proof, is_live, is_or_was_live};
use crate::exchange::stopped_copy::check_stopped_copy;
use crate::exchange::{carry, lay_down, sides};
use crate::facts::discovery::Installation;
use crate::facts::history::History;
use crate::facts::links::{Links, data_links};
use crate::facts::token;
use crate::files::fault::{Attempt as _, failed, refused, stale};
use crate::files::tree::inode;
use crate::node::effect::{Effect, Found};
use crate::node::record::{Before, ExchangePlan};
use crate::node::run::NodeRun;
use crate::node::step::Step;

impl Effect for Restore {
    fn probe(&self, step: &mut Step<'_>) -> Result<Found<PutBackProof>, Fault> {
        let Some(plan) = step.run().restore_plan.clone() else { return Ok(Found::NotDone) };
        let is_copy_live = is_or_was_live(step, &plan, step.run().restored.is_some());
        let done = is_copy_live && has_binary(step, plan.binary)? && !step.marker().exists();
        if done {
            Ok(Found::Done(restore_proof(step, &plan)))
        } else {
            Ok(Found::Partial("the restore was started but not finished".into()))
        }
    }

    fn before(&self, step: &mut Step<'_>) -> Result<Before, Fault> {
        if step.run().is_rolling_back() {
            return Err(refused("this run is rolling back"));
        }
        Down::require(step).map_err(|fault| stale(fault.message))?;
        let plan = match step.run().restore_plan.clone() {
            // The decision still holds if the marker is there or the exchange is done: K3s cannot have run since.
            Some(plan) if step.marker().exists() || is_live(step, &plan) => plan,
            _ => {
                create_marker(step, &step.server(), &step.rebuilt())?;
                let decided = if step.is_aside_mode() {
                    decide_without_rollback(step, self.seen)
                } else {
                    decide(step, self.seen)
                };
                if decided.is_err() && !step.run().is_held() {
                    drop_marker(step)?;
                }
                decided?
            }
        };
        let links = data_links(&step.program_dir());
        Ok(Before { links, restore: Some(Box::new(plan)), ..Before::default() })
    }

    fn act(&self, step: &mut Step<'_>) -> Result<PutBackProof, Fault> {
        let plan = step.run().restore_plan.clone().ok_or_else(|| failed("the restore has no plan"))?;
        exchange_as_planned(step, &plan, None)?;
        Ok(restore_proof(step, &plan))
    }

    fn remembered(run: &NodeRun, _: &PutBackProof) -> bool {
        run.restored.is_some()
    }
}

/// Decides everything before the first exchange, and writes the list of objects that the restore discards.
fn decide(step: &mut Step<'_>, seen_revision: u64) -> Result<ExchangePlan, Fault> {
    let (Some(rollback_copy), Some(rebuilt)) = (step.run().kept.clone(), step.run().rebuilt.clone()) else {
        return Err(refused("there is no rollback copy, or no data was prepared for the restore"));
    };
    if let Err(why) = check_stopped_copy(step, &rollback_copy)? {
        return Err(stale(format!("the rollback copy is stale: {why}")));
    }
    let target = step.target().clone();
    // Compares the digests of the files that will be executed, not those in the journal.
    if step.slot_digest()? != Some(target.new) || step.binary_digest()? != target.old {
        return Err(refused("the installed or the staged binary does not match the plan"));
    }
    let path = Path::new(&rebuilt.path);
    let copy = Home::copied(&rebuilt.path, rebuilt.apart.as_ref());
    if inode(path) != Some(rebuilt.inode) || !is_marked(&copy, target.datastore, &rebuilt.mark)? {
        return Err(refused(format!("{} was altered after it was prepared for the restore", path.display())));
    }
    let found = Installation::of_unit(step.places, &target.unit)?;
    token::matches(&found.config, path).map_err(|why| refused(format!("nothing was restored: {why}")))?;
    let what = || "one of the two datastores could not be read";
    step.channel.progress("comparing the two datastores", 0, 0);
    let earlier = Datastore::of_home(&copy, target.datastore).attempt(what)?;
    let present =
        Datastore::of_home(&Home::copied(&rollback_copy.path, rollback_copy.apart.as_ref()), target.datastore)
            .attempt(what)?;
    let lost = compare(&earlier, Since::copied(rebuilt.revision), &present).attempt(what)?;
    drop((earlier, present));
    let json = serde_json::to_vec(&lost).attempt(|| "the list of discarded objects could not be encoded as JSON")?;
    durable::replace(&step.restore_lost_list(), &json, 0o600)
        .attempt(|| "the list of discarded objects could not be written")?;
    save_lost_values(step.places, &step.mutation.run, &lost);
    let staged = step.run().staged.clone().ok_or_else(|| refused("nothing is staged on this node"))?;
    let highest = rebuilt.revision.max(rollback_copy.revision).max(seen_revision);
    // The rollback copy has no audit logs or etcd snapshots, and `release` removes the directory that holds them now.
    link_history(step, &History::of(&found.config, &step.server()), path, rebuilt.apart.as_ref())?;
    Ok(ExchangePlan {
        history_error: None,
        kept_inode: rebuilt.inode,
        abandoned_inode: rollback_copy.server_inode,
        carry: carry::files_to_carry_over(&step.server(), path, &Leaving::old_version(step), Some(&found.config))?,
        sides: sides::sides_of_copy(step, path, rebuilt.apart.as_ref()),
        apart: rebuilt.apart,
        keep: rebuilt.path,
        binary: target.new,
        slot: step.slot().to_string_lossy().into_owned(),
        links: links_after_restore(step, &staged.data_hash),
        revision: highest.saturating_add(MARGIN),
        kept_revision: rebuilt.revision,
        abandoned_revision: Some(rollback_copy.revision),
        begun_up: step.now().uptime.as_millis(),
        lay_down: Vec::new(),
    })
}

/// Decides a restore that cannot be rolled back (mode `aside`): the current state is unreadable, or several servers are restored together.
/// No rollback copy is made: the current state is moved aside unchanged. Files that this machine lacks come from the backup, if it is a
/// backup of this server.
fn decide_without_rollback(step: &mut Step<'_>, seen_revision: u64) -> Result<ExchangePlan, Fault> {
    let Some(rebuilt) = step.run().rebuilt.clone() else { return Err(refused("no data was prepared for the restore")) };
    let target = step.target().clone();
    if step.slot_digest()? != Some(target.new) && !has_binary(step, target.new)? {
        return Err(refused("the staged binary does not match the plan"));
    }
    let path = Path::new(&rebuilt.path);
    let copy = Home::copied(&rebuilt.path, rebuilt.apart.as_ref());
    if inode(path) != Some(rebuilt.inode) || !is_marked(&copy, target.datastore, &rebuilt.mark)? {
        return Err(refused(format!("{} was altered after it was prepared for the restore", path.display())));
    }
    let staged = step.run().staged.clone().ok_or_else(|| refused("nothing is staged on this node"))?;
    let together = step.run().together.clone();
    let has_own_backup = together.as_ref().is_none_or(MultiServerRestore::is_own_backup);
    // All servers have the same objects, so one list is enough.
    if together.is_some() && has_own_backup && target.datastore.is_embedded() {
        list_discarded_objects(step, &copy, rebuilt.revision);
    }
    // Several servers need the same revision. The last one of a broken datastore is unknown.
    let revision = together.map_or(rebuilt.revision.max(seen_revision).saturating_add(LARGE_MARGIN), |it| it.revision);
    let revision = step.run().rows_exchanged.as_ref().map_or(revision, |rows| rows.revision);
    let config = Installation::of_unit(step.places, &target.unit).ok().map(|found| found.config);
    let history = config.as_ref().map_or_else(History::default, |config| History::of(config, &step.server()));
    Ok(ExchangePlan {
        history_error: link_history(step, &history, path, rebuilt.apart.as_ref()).err().map(|fault| fault.message),
        kept_inode: rebuilt.inode,
        abandoned_inode: inode(&step.server()).unwrap_or(0),
        // Carries the user's files over from the broken server, if they can be read.
        carry: carry::files_to_carry_over(&step.server(), path, &Leaving::old_version(step), config.as_ref())
            .unwrap_or_default(),
        sides: sides::sides_of_copy(step, path, rebuilt.apart.as_ref()),
        apart: rebuilt.apart,
        keep: rebuilt.path,
        binary: target.new,
        slot: step.slot().to_string_lossy().into_owned(),
        links: links_after_restore(step, &staged.data_hash),
        revision,
        kept_revision: rebuilt.revision,
        abandoned_revision: None,
        begun_up: step.now().uptime.as_millis(),
        lay_down: if has_own_backup { lay_down::missing_files(step)? } else { Vec::new() },
    })
}

/// A restore must work on a damaged node, so it continues without the links that cannot be read.
fn links_after_restore(step: &Step<'_>, hash: &str) -> Vec<DataLink> {
    Links::after_extraction(&step.program_dir(), hash, &data_links(&step.program_dir())).readable
}

/// Writes the list of objects that the restore discards, if the current datastore is readable. Ignores errors: the restore must not fail
/// because of a list, and the current data is kept as files.
fn list_discarded_objects(step: &mut Step<'_>, copy: &Home, revision: u64) {
    step.channel.progress("comparing the two datastores", 0, 0);
    let kind = step.target().datastore;
    let read =
        Datastore::of_home(copy, kind).and_then(|earlier| Ok((earlier, Datastore::of_home(&step.home(), kind)?)));
    let lost =
        read.and_then(|(earlier, present)| compare(&earlier, Since::copied(revision), &present)).unwrap_or_default();
    let json = serde_json::to_vec(&lost).unwrap_or_default();
    let _ = durable::replace(&step.restore_lost_list(), &json, 0o600);
    save_lost_values(step.places, &step.mutation.run, &lost);
}

fn restore_proof(step: &Step<'_>, plan: &ExchangePlan) -> PutBackProof {
    let lost: Lost =
        fs::read(step.restore_lost_list()).ok().and_then(|json| serde_json::from_slice(&json).ok()).unwrap_or_default();
    // The rollback copy holds the state before the restore, so `release` removes the directory that the exchange moved aside. Without a
    // rollback copy, that directory is all that is left of this state, and it is kept under the name of the copy.
    let copy_path = step.run().kept.as_ref().map(|copy| copy.path.clone());
    let replaced_data_path = copy_path.unwrap_or_else(|| step.rollback_copy_path().to_string_lossy().into_owned());
    PutBackProof { abandoned: replaced_data_path, ..exchange_proof(step, plan, lost) }
}
