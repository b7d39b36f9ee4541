//! Stores the K3s binary only once. Backups share it through hard links, so each stays intact when another is removed.

use std::fs;
use std::path::{Path, PathBuf};

use belay_journal::{crash_point, durable};
use belay_wire::Fault;

use crate::backups::known_runs::known_runs;
use crate::backups::receipt::RECEIPT;
use crate::backups::restorable::path_in_backup;
use crate::backups::stored_files::StoredFiles;
use crate::files::digests::digest_file;
use crate::files::fault::Attempt as _;
use crate::files::tree::inode;
use crate::node::step::Step;

/// Adds the binary of the running K3s to the unfinished `backup`. Earlier backups of the same binary are linked to this file if theirs is
/// damaged, missing or a separate copy.
pub(super) fn add_binary(step: &Step<'_>, backup: &Path, stored: &mut StoredFiles<'_>) -> Result<(), Fault> {
    let stored_binary = path_in_backup(backup, &step.binary());
    let others = binaries_in_other_backups(step);
    let is_intact = |path: &Path| digest_file(path).is_ok_and(|(digest, _)| digest == step.target().old);
    let what = || format!("{} could not be backed up", step.binary().display());
    durable::create_dir(stored_binary.parent().unwrap_or(backup), 0o700).attempt(what)?;
    // Some file systems have no links.
    let is_linked = others.last().is_some_and(|last| is_intact(last) && fs::hard_link(last, &stored_binary).is_ok());
    if !is_linked {
        stored.add(&step.binary())?;
    }
    durable::sync_parent(&stored_binary).attempt(what)?;
    let unlinked: Vec<&PathBuf> = others.iter().filter(|other| inode(other) != inode(&stored_binary)).collect();
    if unlinked.is_empty() || !(is_linked || is_intact(&stored_binary)) {
        return Ok(());
    }
    let link = backup.join("link");
    for other in unlinked {
        // The rename is atomic, so a failure leaves the other backup unchanged.
        let _ = fs::hard_link(&stored_binary, &link).and_then(|()| durable::rename_over(&link, other));
        crash_point(format_args!("shared the binary with {}", other.display()));
        durable::remove(&link).attempt(what)?;
    }
    Ok(())
}

fn binaries_in_other_backups(step: &Step<'_>) -> Vec<PathBuf> {
    let binary_of_run = |run: crate::node::run::NodeRun| {
        let (target, backup) = (run.target.filter(|it| it.old == step.target().old)?, step.places.backup_dir(&run.id));
        backup.join(RECEIPT).is_file().then(|| path_in_backup(&backup, Path::new(&target.binary)))
    };
    known_runs(step.places).into_iter().filter_map(binary_of_run).collect()
}
