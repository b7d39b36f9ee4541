//! Writes the files that a backup has and this machine lacks: K3s' unit, its configuration, the node's password.
//!
//! Files that exist stay as they are. Each missing file is written completely or not at all, so repeating this gives
//! the same result.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use belay_facts::CopyKind;
use belay_journal::durable;
use belay_wire::Fault;

use crate::backups::manifest::{MANIFEST, Manifest};
use crate::datastore::external::LEFT_OUT;
use crate::facts::unit::daemon_reload;
use crate::files::fault::{Attempt as _, failed, refused};
use crate::files::tree_copy::copy_file;
use crate::node::step::Step;

/// The directory with the node's files in the backup that is being restored. `None` for a rollback copy, which was made on this machine.
fn backup_files_dir(step: &Step<'_>) -> Option<PathBuf> {
    let (what, run) = step.run().rebuilt_from.as_ref()?;
    (*what == CopyKind::Backup).then(|| step.places.backup_dir(run).join("files"))
}

/// Lists the files of the backup that this machine lacks, except `server` and the binary, which the exchange provides.
///
/// It is an error if the backup omitted the password from such a file: K3s would not start with the file, and would lack its other settings
/// without it.
pub(crate) fn missing_files(step: &Step<'_>) -> Result<Vec<String>, Fault> {
    let Some(files) = backup_files_dir(step) else { return Ok(Vec::new()) };
    let data_dir = step.data_dir();
    let names = crate::files::digests::digests_below(&files)?.into_keys();
    let paths = names.map(|name| Path::new("/").join(name));
    let wanted = |path: &PathBuf| !path.starts_with(data_dir.join("server")) && *path != step.binary();
    let links = links_without_content(&files)?.into_keys();
    let missing = paths.chain(links).filter(wanted).filter(|path| path.symlink_metadata().is_err());
    let missing: BTreeSet<PathBuf> = missing.collect();
    for path in &missing {
        let stored = files.join(path.strip_prefix("/").unwrap_or(path));
        if fs::read_to_string(&stored).is_ok_and(|text| text.contains(LEFT_OUT)) {
            let (stored, path) = (stored.display(), path.display());
            let hint = format!(
                "copy {stored} there, and replace `{LEFT_OUT}` with the password. If K3s no longer needs the file, \
                 run: touch {path}"
            );
            return Err(Fault {
                hint: Some(hint),
                ..refused(format!(
                    "{path} is missing on this server, and the copy in the backup has the password removed"
                ))
            });
        }
    }
    Ok(missing.iter().map(|path| path.to_string_lossy().into_owned()).collect())
}

/// The path on the node and the target of each link whose content the backup does not store, such as the link to the
/// binary. The content of any other link is written in its place, because its target may be gone too.
fn links_without_content(files: &Path) -> Result<BTreeMap<PathBuf, String>, Fault> {
    let what = || format!("the manifest next to {} could not be read", files.display());
    let manifest = fs::read(files.with_file_name(MANIFEST)).attempt(what)?;
    let links = serde_json::from_slice::<Manifest>(&manifest).attempt(what)?.links.into_iter();
    let names = links.filter_map(|(name, target)| Some((name.strip_prefix("files/")?.to_owned(), target)));
    let without_content = names.filter(|(name, _)| !files.join(name).exists());
    Ok(without_content.map(|(name, target)| (Path::new("/").join(name), target)).collect())
}

/// Writes these files from the backup, makes systemd reload its units, and enables K3s' unit.
pub(crate) fn write_missing_files(step: &Step<'_>, paths: &[String]) -> Result<(), Fault> {
    let Some(files) = backup_files_dir(step) else { return Ok(()) };
    if paths.is_empty() {
        return Ok(());
    }
    let links = links_without_content(&files)?;
    for path in paths.iter().map(Path::new) {
        let from = files.join(path.strip_prefix("/").unwrap_or(path));
        // A restore that was started by Belay at commit 6013cfd3 lists each link below `/files`, where it never existed on the node.
        if path.starts_with("/files") && !from.exists() && !links.contains_key(path) {
            continue;
        }
        let what = || format!("{} could not be written from the backup", path.display());
        let dir = path.parent().ok_or_else(|| failed(what()))?;
        durable::create_dir(dir, 0o755).attempt(what)?;
        if let Some(target) = links.get(path) {
            durable::replace_link(path, Path::new(target)).attempt(what)?;
            continue;
        }
        let partial = dir.join(format!(".belay-{}.new", path.file_name().unwrap_or_default().to_string_lossy()));
        durable::remove(&partial).attempt(what)?;
        copy_file(&from, &partial).attempt(what)?;
        if dir.starts_with(&step.places.units) {
            // A backup that came from a network share has lost its modes, and systemd warns about units that only root
            // can read.
            fs::set_permissions(&partial, fs::Permissions::from_mode(0o644)).attempt(what)?;
        }
        fs::File::open(&partial).and_then(|file| file.sync_all()).attempt(what)?;
        durable::rename_over(&partial, path).attempt(what)?;
    }
    enable_unit(step)?;
    daemon_reload(step.places)
}

/// Does what `systemctl enable` does for a unit that `multi-user.target` wants.
fn enable_unit(step: &Step<'_>) -> Result<(), Fault> {
    let unit = step.places.units.join(&step.target().unit);
    let wanted = step.places.units.join("multi-user.target.wants").join(&step.target().unit);
    if !unit.exists() || wanted.is_symlink() {
        return Ok(());
    }
    let what = || format!("{} could not be enabled", unit.display());
    if let Some(dir) = wanted.parent() {
        durable::create_dir(dir, 0o755).attempt(what)?;
    }
    durable::replace_link(&wanted, &unit).attempt(what)
}
