//! The directory for the second copy of a backup: `--backup-to`.

use std::os::unix::fs::MetadataExt;
use std::path::Path;

use crate::error::Error;

/// The directory from `--backup-to` as an absolute path, since the user may type `belay resume` in another directory.
pub fn backup_directory(to: Option<&Path>) -> Result<Option<String>, Error> {
    let Some(dir) = to else { return Ok(None) };
    let absolute =
        std::path::absolute(dir).map_err(|error| Error::usage(format!("--backup-to {}: {error}", dir.display())))?;
    warn_if_on_same_disk(&absolute);
    match absolute.to_str() {
        Some(text) => Ok(Some(text.to_owned())),
        None => Err(Error::usage(format!(
            "--backup-to {}: the path is not valid UTF-8, and a plan can only contain text",
            dir.display()
        ))),
    }
}

/// Warns if both copies would lie on the same disk and be lost together. That happens if the disk for the second is not
/// mounted: its mount point then looks like an empty directory.
fn warn_if_on_same_disk(to: &Path) {
    let device = |path: &Path| path.ancestors().find_map(|path| std::fs::metadata(path).ok()).map(|meta| meta.dev());
    let own = device(Path::new("/var/lib/belay"));
    if own.is_some() && device(to) == own {
        log::warn!(
            "{} is on the same file system as Belay's own directory on this machine; is its disk mounted?",
            to.display()
        );
    }
}
