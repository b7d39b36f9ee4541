//! `prune`: lists what earlier runs left on this node, and removes it. It never removes anything of an open run, a backup
//! that `choose_backups` keeps, or files that a container may need.
//!
//! A *leftover* is one such file or directory: a backup, a previous binary, a rollback copy, an extracted release or an unfinished copy.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use belay_facts::{DataLink, ErrorCode, Mutant, Retention, choose_backups, mutated};
use belay_journal::durable;
use belay_wire::{Fault, Leftover, LeftoverKind, Restorable};

use crate::backups::known_runs::known_runs;
use crate::backups::receipt::RECEIPT;
use crate::backups::restorable::restorables;
use crate::datastore::home::{Home, beside};
use crate::facts::links::Links;
use crate::files::fault::{Attempt as _, refused};
use crate::files::node_paths::NodePaths;
use crate::files::optional::if_exists;
use crate::files::tree::{inode, partial_path, remove_tree, size_of};
use crate::node::channel::Channel;
use crate::node::holder::Holder;
use crate::node::lock::node_lock;
use crate::node::run::NodeRun;

mod in_use;

/// How long to wait for another helper that is still working.
const LOCK_WAIT: Duration = Duration::from_secs(5);
/// The retention that the policy last applied. `belay prune` may be run on a different machine than the one that runs the policy.
const RETENTION: &str = "retention.json";
/// How many recent journals are kept even though their backups are gone.
const RECENT_RUNS: usize = 10;

/// Everything that may be removed, oldest run first. Without `asked`, this uses the retention that the policy last applied.
pub(crate) fn leftovers(places: &NodePaths, asked: Option<Retention>) -> Result<Vec<Leftover>, Fault> {
    let (runs, retention) =
        (known_runs(places), asked.or_else(|| retention_of_policy(places)).unwrap_or(Retention::Least));
    if let Some(open) = runs.iter().find(|run| run.is_open()) {
        if let Some(later) = &open.later {
            let hint = Some(later.hint(&open.id));
            return Err(Fault {
                code: ErrorCode::VersionMismatch,
                hint,
                ..refused(format!("run {} {later}", open.id))
            });
        }
        let why = format!(
            "run {} has not ended on this node ({}): its files may still be needed for a rollback",
            open.id, open.last
        );
        let hint = format!(
            "continue it with `belay resume {0}` or roll it back with `belay rollback {0}`, then prune",
            open.id
        );
        return Err(Fault { hint: Some(hint), ..refused(why) });
    }
    let mut found = Vec::new();
    let mut listed_paths: Vec<PathBuf> = Vec::new();
    let backups = Restorable::backups_among(&restorables(places));
    let choice = choose_backups(&backups, retention);
    // A damaged journal, or one of a later version, may hide that its backup was verified.
    let is_unproven = |run: &NodeRun| {
        run.why_untouchable().is_none()
            && !places.backup_dir(&run.id).join(RECEIPT).exists()
            && (retention == Retention::Least || run.proven.is_none())
    };
    let is_removable = |run: &NodeRun| choice.spare.iter().any(|it| it.run == run.id) || is_unproven(run);
    for run in &runs {
        let mut add = |path: PathBuf, what| {
            // The next commit removes these, and until then a rollback needs them.
            let is_needed = retention != Retention::Least
                && matches!(what, LeftoverKind::Slot | LeftoverKind::Kept | LeftoverKind::Abandoned);
            if !is_needed && inode(&path).is_some() && !listed_paths.contains(&path) {
                listed_paths.push(path.clone());
                let bytes = if what == LeftoverKind::Backup { share_of(&path) } else { size_of(&path) };
                let path = path.to_string_lossy().into_owned();
                found.push(Leftover { path, what, run: run.id.clone(), bytes });
            }
        };
        let backup = places.backup_dir(&run.id);
        if mutated(Mutant::DeleteLastBackup) || is_removable(run) {
            add(backup.clone(), LeftoverKind::Backup);
        }
        add(backup.with_file_name(format!("{}.partial", run.id)), LeftoverKind::Partial);
        let Some(target) = &run.target else { continue };
        let is_imported = run.records == 0;
        if is_imported {
            continue;
        }
        let (binary, data_dir) = (Path::new(&target.binary), Path::new(&target.data_dir));
        add(binary.with_file_name(format!(".k3s.belay-{}", run.id)), LeftoverKind::Slot);
        let server = data_dir.join("server");
        let server = fs::canonicalize(&server).unwrap_or(server);
        let copy_path = server.with_file_name(format!("server.belay-{}", run.id));
        // After a `put-back`, the copy is live, and the directory next to it holds the data of the abandoned version. The live directory is
        // never a leftover.
        if inode(&copy_path) != inode(&server) && !run.has_only_copy_of_history() {
            let abandoned = run.put_back.is_some();
            add(copy_path.clone(), if abandoned { LeftoverKind::Abandoned } else { LeftoverKind::Kept });
        }
        let rebuilt = server.with_file_name(format!("server.belay-{}.restore", run.id));
        if inode(&rebuilt) != inode(&server) {
            add(rebuilt.clone(), LeftoverKind::Partial);
        }
        add(partial_path(&rebuilt), LeftoverKind::Partial);
        add(partial_path(&copy_path), LeftoverKind::Partial);
        // The copies of a datastore that is not in `server`.
        if let Some(dir) = Home::live(&server, target.database.as_deref()).relocated_dir(places, target.datastore) {
            let copy_kind = if run.put_back.is_some() { LeftoverKind::Abandoned } else { LeftoverKind::Kept };
            add(beside(&dir, &run.id, ""), copy_kind);
            add(beside(&dir, &run.id, ".partial"), LeftoverKind::Partial);
            add(beside(&dir, &run.id, ".restore"), LeftoverKind::Partial);
            add(dir.join(format!(".belay-reserve-{}", run.id)), LeftoverKind::Partial);
        }
        let programs = target.program_dir.as_ref().map_or(data_dir, Path::new);
        add(programs.join(format!(".belay-extract-{}", run.id)), LeftoverKind::Partial);
        add(data_dir.join(format!(".belay-reserve-{}", run.id)), LeftoverKind::Partial);
        add(data_dir.join(format!(".belay-start-reserve-{}", run.id)), LeftoverKind::Partial);
        for path in extracted_by(run, programs) {
            add(partial_path(&path), LeftoverKind::Partial);
            if path.is_dir() && !in_use::is_in_use(places, &path, data_dir) {
                add(path, LeftoverKind::Extracted);
            }
        }
    }
    // An import that has failed leaves no journal.
    for path in fs::read_dir(places.state.join("backups")).into_iter().flatten().flatten().map(|entry| entry.path()) {
        let run = path.file_name().and_then(|name| name.to_str()?.strip_suffix(".partial"));
        if let Some(run) = run.filter(|_| !listed_paths.contains(&path)) {
            let (run, bytes) = (run.to_owned(), size_of(&path));
            found.push(Leftover { path: path.to_string_lossy().into_owned(), what: LeftoverKind::Partial, run, bytes });
        }
    }
    let scratch = crate::requests::inventory::scratch_dir(places);
    if scratch.exists() && crate::requests::inventory::lock_scratch_dir(places, Duration::ZERO).is_ok() {
        let (path, bytes) = (scratch.to_string_lossy().into_owned(), size_of(&scratch));
        found.push(Leftover { path, what: LeftoverKind::Partial, run: "check --objects".to_owned(), bytes });
    }
    Ok(found)
}

/// Removes the given paths, if they may still be removed, each durably. Returns what was removed.
pub(crate) fn prune(
    places: &NodePaths,
    asked: Option<Retention>,
    paths: &[String],
    channel: &mut dyn Channel,
) -> Result<Vec<Leftover>, Fault> {
    let _lock = node_lock(places, LOCK_WAIT)?;
    // Lists them again under the lock: a run may have begun since the user saw the list.
    let mut chosen = leftovers(places, asked)?;
    chosen.retain(|leftover| paths.contains(&leftover.path));
    let total = chosen.len() as u64;
    for (done, leftover) in (0..).zip(&chosen) {
        channel.progress(&format!("removing {}", leftover.path), done, total);
        let path = Path::new(&leftover.path);
        if matches!(leftover.what, LeftoverKind::Backup | LeftoverKind::Kept | LeftoverKind::Extracted) {
            remove_whole(path, leftover.what)?;
        } else if path.is_dir() {
            remove_tree(path)?;
        } else {
            durable::remove(path).attempt(|| format!("{} could not be removed", path.display()))?;
        }
        durable::sync_parent(path)
            .attempt(|| format!("the removal of {} could not be synced to disk", path.display()))?;
    }
    if let Some(asked) = asked.filter(|asked| *asked != retention_of_policy(places).unwrap_or(Retention::Least)) {
        let json = serde_json::to_vec(&asked).unwrap_or_default();
        durable::replace(&places.state.join(RETENTION), &json, 0o600)
            .attempt(|| "the backup retention setting could not be saved on the node")?;
    }
    if matches!(asked, Some(Retention::Periods { .. })) {
        forget_runs(places)?;
    }
    Ok(chosen)
}

/// Renames before removing, so that a kill cannot leave a partial directory that looks intact: K3s would start with binaries missing.
fn remove_whole(path: &Path, what: LeftoverKind) -> Result<(), Fault> {
    let (partial, doing) = (partial_path(path), || format!("{} could not be removed", path.display()));
    remove_tree(&partial)?;
    match durable::rename(path, &partial) {
        // A full disk may have no room for the longer name. Without its verification record, a backup is no longer listed.
        Err(_) if what == LeftoverKind::Backup => durable::remove(&path.join(RECEIPT)).attempt(doing)?,
        renamed => renamed.attempt(doing)?,
    }
    remove_tree(path).and_then(|()| remove_tree(&partial))
}

/// The bytes below a path. A file with several links counts with its share, so that all its links together give its size.
fn share_of(path: &Path) -> u64 {
    match fs::symlink_metadata(path) {
        Ok(meta) if meta.is_dir() => {
            fs::read_dir(path).into_iter().flatten().flatten().map(|it| share_of(&it.path())).sum()
        }
        meta => meta.map_or(0, |meta| meta.len() / meta.nlink().max(1)),
    }
}

/// If the file cannot be read, all backups stay.
fn retention_of_policy(places: &NodePaths) -> Option<Retention> {
    let json = if_exists(fs::read(places.state.join(RETENTION))).transpose()?;
    Some(json.ok().and_then(|json| serde_json::from_slice(&json).ok()).unwrap_or(Retention::All))
}

/// Removes the journals of backups and reboots that have left nothing else. Approvals depend on the journals of all other runs.
fn forget_runs(places: &NodePaths) -> Result<(), Fault> {
    let last = Holder::read(places)?.map(|holder| holder.run);
    let is_spent = |run: &NodeRun| {
        run.ended.is_some()
            && run.tag.is_none()
            && run.why_untouchable().is_none()
            && !places.backup_dir(&run.id).exists()
    };
    let spent = known_runs(places).into_iter().filter(|run| is_spent(run) && Some(&run.id) != last.as_ref());
    spent.rev().skip(RECENT_RUNS).try_for_each(|run| remove_tree(&places.run_dir(&run.id)))
}

/// Where the versions before and after this run were extracted, except those that a link of K3s names.
fn extracted_by(run: &NodeRun, programs: &Path) -> BTreeSet<PathBuf> {
    let hash_in = |link: &DataLink| link.target.split('/').rfind(|part| part.len() == 64).map(str::to_owned);
    let hashes =
        run.staged.iter().map(|staged| staged.data_hash.clone()).chain(run.links_before.iter().filter_map(hash_in));
    // An unreadable link may name any of them.
    let Ok(links) = Links::existing(programs).all() else { return BTreeSet::new() };
    let is_linked = |hash: &String| links.iter().any(|link| link.target.contains(hash));
    hashes.filter(|hash| hash.len() == 64 && !is_linked(hash)).map(|hash| programs.join("data").join(hash)).collect()
}
