//! The directory for the second copy of a backup: `--backup-to`.

use std::os::unix::fs::MetadataExt;
use std::path::Path;

use belay_facts::ErrorCode;
use belay_system::share;

use crate::error::Error;

/// The directory from `--backup-to` as an absolute path, since the user may run `belay resume` in another directory.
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

/// Warns if both copies would be stored on the same disk, and could be lost together. That happens if the second disk is not
/// mounted: its mount point then looks like an empty directory.
fn warn_if_on_same_disk(to: &Path) {
    let local = device(Path::new("/var/lib/belay"));
    // A slow network share must be a separate file system. The copy step waits for it, after the local backup.
    if local.is_some()
        && share::answers_at_once(to)
        && share::access(to, |to| Ok(device(to))).is_ok_and(|found| found == local)
    {
        log::warn!(
            "{} is on the same file system as Belay's own directory on this machine; is its disk mounted?",
            to.display()
        );
    }
}

/// Like `warn_if_on_same_disk`, but fails instead, for unattended backups. It also fails if the share does not respond.
pub fn ensure_mounted(to: &Path) -> Result<(), Error> {
    match share::access(to, |to| Ok(is_mounted(to))) {
        Ok(true) => Ok(()),
        Ok(false) => Err(Error::refused(
            ErrorCode::PreconditionFailed,
            format!("{} is not mounted: backups would be stored on this server's own disk", to.display()),
        )
        .with_hint("mount it, or correct `backupTo` in the policy")),
        Err(error) => Err(Error::refused(ErrorCode::IoError, error)
            .with_hint("check the server of that share, or correct `backupTo` in the policy")),
    }
}

/// Whether `to` is on a file system of its own: none of its mount points in `/etc/fstab` is unmounted, and it shares no device with
/// `/`, `/run` or Belay's state.
fn is_mounted(to: &Path) -> bool {
    let table = std::fs::read_to_string("/etc/fstab").unwrap_or_default();
    let is_empty_mount_point = |path: &Path| path.parent().is_some_and(|above| device(above) == device(path));
    let is_unmounted =
        mount_points(&table).any(|point| to.starts_with(&point) && is_empty_mount_point(Path::new(&point)));
    !is_unmounted && ["/", "/run", "/var/lib/belay"].iter().all(|local| device(Path::new(local)) != device(to))
}

/// Appending `.` triggers the mount of an automounted share.
fn device(path: &Path) -> Option<u64> {
    path.ancestors().find_map(|path| std::fs::metadata(path.join(".")).ok()).map(|meta| meta.dev())
}

fn mount_points(fstab: &str) -> impl Iterator<Item = String> {
    let entries = fstab.lines().filter(|line| !line.trim_start().starts_with('#') && !line.contains("bind"));
    entries.filter_map(|line| Some(line.split_whitespace().nth(1)?.replace(r"\040", " ")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_folder_on_the_own_disk_is_no_share() {
        assert!(ensure_mounted(Path::new("/no/such/share")).unwrap_err().message.contains("is not mounted"));
        let table = " # nas:/a /old nfs\r\nnas:/b\t/home/my\\040nas nfs\r\n\n/srv/a /srv/b none bind\n";
        assert_eq!(mount_points(table).collect::<Vec<_>>(), ["/home/my nas"]);
    }
}
