//! The earlier states of the server that can still be restored: rollback copies of committed runs, and verified backups.

use std::fs;
use std::path::{Path, PathBuf};

use belay_facts::{BackupOrigin, BackupReason, CopyKind};
use belay_steps::AboutBackup;
use belay_wire::{Fault, Restorable};

use crate::backups::confirmed::refuse_short_copy;
use crate::backups::known_runs::IMPORTED_FILE;
use crate::backups::known_runs::known_runs;
use crate::backups::origin::{origin_of, save_origin};
use crate::backups::receipt::RECEIPT;
use crate::files::fault::refused;
use crate::files::node_paths::NodePaths;
use crate::files::tree::inode;
use crate::node::run::NodeRun;
use crate::node::step::needs_others;

/// All restorable states, oldest first.
pub(crate) fn restorables(places: &NodePaths) -> Vec<Restorable> {
    let mut runs = known_runs(places);
    // Backups are dated in whole seconds, and run ids are random within a day.
    runs.sort_by(|a, b| (a.last_wall, &a.id).cmp(&(b.last_wall, &b.id)));
    let mut found: Vec<Restorable> =
        runs.iter().flat_map(|run| [restorable_backup(places, run), restorable_copy(places, run)]).flatten().collect();
    found.sort_by_key(|it| (it.taken_at_unix, it.what));
    found
}

/// Marks the backup that this run restored as the last good one. Backups taken between it and the restore may contain the damage.
pub(crate) fn note_restore(places: &NodePaths, run: &NodeRun) {
    let Some((_, source)) = &run.rebuilt_from else { return };
    let all = Restorable::backups_among(&restorables(places));
    let origin = |run: &str| all.iter().find(|it| it.run == run).map(|it| it.origin.clone());
    let now = origin(&run.id)
        .unwrap_or_else(|| BackupOrigin::after(&all, BackupReason::Restore, String::new(), run.last_wall / 1000));
    if let Some(mut restored) = origin(source) {
        restored.note_restore(now.order);
        save_origin(places, source, &restored);
    }
}

/// The restorable state that `run` left, with what the run's journal says.
pub(crate) fn find_restorable(places: &NodePaths, what: CopyKind, run: &str) -> Result<(Restorable, NodeRun), Fault> {
    let runs = known_runs(places);
    let known = runs.into_iter().find(|known| known.id == run);
    let found = known.and_then(|run| {
        let one = match what {
            CopyKind::Kept => restorable_copy(places, &run),
            CopyKind::Backup => restorable_backup(places, &run),
        };
        Some((one?, run))
    });
    if what == CopyKind::Kept
        && let Some((_, run)) = &found
    {
        refuse_short_copy(run)?;
    }
    found.ok_or_else(|| match what {
        CopyKind::Kept => refused(format!(
            "the rollback copy or the previous binary of run {run} no longer exists: they are removed by the next run \
             that commits and by `belay prune`"
        )),
        CopyKind::Backup => refused(format!("there is no verified backup of run {run} on this node")),
    })
}

/// The rollback copy of a committed run, with the binary that the run replaced. An agent, or one of several servers, has only the binary.
fn restorable_copy(places: &NodePaths, run: &NodeRun) -> Option<Restorable> {
    let target = run.target.as_ref()?;
    let committed = run.ended.as_deref() == Some("committed") && run.put_back.is_none();
    let binary = Path::new(&target.binary).with_file_name(format!(".k3s.belay-{}", run.id));
    let (path, revision) = match &run.kept {
        Some(kept) if inode(Path::new(&kept.path)) == Some(kept.keep_inode) => (kept.path.clone(), kept.revision),
        None if needs_others(target) && run.swapped.is_some() => (binary.to_string_lossy().into_owned(), 0),
        _ => return None,
    };
    if !committed {
        return None;
    }
    // Without a rollback copy, a missing binary means that a later run or `belay prune` has removed it.
    let size = |path: &Path| fs::metadata(path).ok().map(|meta| meta.len());
    let stored = path_in_backup(&places.backup_dir(&run.id), Path::new(&target.binary));
    let is_lost = run.kept.is_some() && size(&stored).is_some_and(|stored| size(&binary) != Some(stored));
    let binary = if is_lost { stored } else { binary };
    Some(Restorable {
        what: CopyKind::Kept,
        about: AboutBackup::default(),
        run: run.id.clone(),
        version: target.old_version.clone(),
        datastore: target.datastore,
        taken_at_unix: run.kept_at / 1000,
        revision,
        path,
        binary_size: fs::metadata(&binary).ok()?.len(),
        binary: binary.to_string_lossy().into_owned(),
        binary_digest: target.old,
        of: Some(Box::new(target.clone())),
    })
}

/// The backup of a run, if it was verified.
fn restorable_backup(places: &NodePaths, run: &NodeRun) -> Option<Restorable> {
    let (target, receipt) = (run.target.as_ref()?, run.proven.as_ref()?);
    let path = places.backup_dir(&run.id);
    let binary = path_in_backup(&path, Path::new(&target.binary));
    if !path.join(RECEIPT).is_file() {
        return None;
    }
    let binary_size = fs::metadata(&binary).ok()?.len();
    let bytes = run.backed_up.as_ref().map_or(0, |it| it.bytes.saturating_sub(binary_size));
    Some(Restorable {
        what: CopyKind::Backup,
        about: AboutBackup {
            origin: origin_of(places, run, receipt),
            objects: receipt.keys,
            bytes,
            imported: places.run_dir(&run.id).join(IMPORTED_FILE).exists(),
        },
        run: run.id.clone(),
        version: target.old_version.clone(),
        datastore: receipt.kind,
        taken_at_unix: receipt.taken_at_unix,
        revision: receipt.revision,
        binary_size,
        binary: binary.to_string_lossy().into_owned(),
        path: path.to_string_lossy().into_owned(),
        binary_digest: target.old,
        of: Some(Box::new(target.clone())),
    })
}

/// The path in a backup of the file that was at `path` on the node.
pub(crate) fn path_in_backup(backup: &Path, path: &Path) -> PathBuf {
    backup.join("files").join(path.strip_prefix("/").unwrap_or(path))
}

/// The directory of a backup that has the files of `server`. It is below the expected data directory, or below the data
/// directory of the node that the backup was taken of.
pub(crate) fn server_dir_in_backup(backup: &Path, data_dir: &Path) -> Result<PathBuf, Fault> {
    let expected = path_in_backup(backup, &data_dir.join("server"));
    if expected.join("tls").is_dir() {
        return Ok(expected);
    }
    let mut todo = vec![backup.join("files")];
    while let Some(dir) = todo.pop() {
        if dir.ends_with("server") && dir.join("tls").is_dir() {
            return Ok(dir);
        }
        let entries = fs::read_dir(&dir).into_iter().flatten().flatten();
        todo.extend(
            entries.filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir())).map(|entry| entry.path()),
        );
    }
    Err(refused(format!("the backup at {} has no server certificates", backup.display())))
}
