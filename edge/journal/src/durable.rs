//! File operations whose effect survives a power cut as soon as they return.
//!
//! All of Belay's state is written through this module. `std` and `tempfile` do not sync the directory. Without that, a
//! power cut can undo a rename even if the data of the file were synced.
//!
//! The `mutated(…)` branches are deliberate bugs that only test builds can enable, to show that the tests detect them.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fs::{self, OpenOptions};
use std::io;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use belay_facts::{Mutant, mutated};
use rustix::fs::{FallocateFlags, fallocate};

use crate::recorder::wrote;
use crate::{Disk, DiskFile as _, LocalDisk, crash_point};

/// Replaces the content of `path`. At any time the path has either the complete old or the complete new content. The
/// file gets exactly `mode`, whatever the umask is.
///
/// # Errors
/// If any step fails. The temporary file is removed then.
pub fn replace(path: &Path, bytes: &[u8], mode: u32) -> io::Result<()> {
    Durable(&LocalDisk).replace(path, bytes, mode)
}

/// Makes `path` a symbolic link to `target`. Replaces an existing link or file.
///
/// # Errors
/// If any step fails.
pub fn replace_link(path: &Path, target: &Path) -> io::Result<()> {
    replace_links(&[(path.to_owned(), target)])
}

/// Like [`replace_link`] for several links, each a path with its target. Syncs each directory only once, at the end.
///
/// # Errors
/// If any step fails. Earlier links may have been replaced already, perhaps not durably.
pub fn replace_links(links: &[(PathBuf, &Path)]) -> io::Result<()> {
    Durable(&LocalDisk).replace_links(links)
}

/// Exchanges two files or directories of one file system atomically (`renameat2(RENAME_EXCHANGE)`).
///
/// # Errors
/// If one is missing or the file system does not support it. Nothing has changed then.
pub fn exchange(a: &Path, b: &Path) -> io::Result<()> {
    Durable(&LocalDisk).exchange(a, b)
}

/// Renames a file or directory, but never replaces an existing one.
///
/// # Errors
/// If `to` exists, or on any I/O error.
pub fn rename(from: &Path, to: &Path) -> io::Result<()> {
    Durable(&LocalDisk).rename(from, to)
}

/// Renames a file and replaces an existing one. The caller must have synced the file `from`.
///
/// # Errors
/// If any step fails.
pub fn rename_over(from: &Path, to: &Path) -> io::Result<()> {
    LocalDisk.rename_over(from, to)?;
    Durable(&LocalDisk).sync_both(to, from)
}

/// Reserves `bytes` bytes in a file that can be deleted to free space when the disk is full. On failure, no file is left.
///
/// # Errors
/// If the disk does not have enough free space, or on any I/O error.
pub fn reserve(path: &Path, bytes: u64) -> io::Result<()> {
    let file = OpenOptions::new().create(true).truncate(false).write(true).mode(0o600).open(path)?;
    if let Err(error) = fallocate(&file, FallocateFlags::empty(), 0, bytes) {
        let _ = remove(path);
        return Err(error.into());
    }
    crash_point(format_args!("reserved {}", path.display()));
    file.sync_all()?;
    sync_parent(path)
}

/// Removes a file if it exists, and the temporary file of an interrupted [`replace`].
///
/// # Errors
/// If the file exists but cannot be removed, or the directory cannot be synced.
pub fn remove(path: &Path) -> io::Result<()> {
    Durable(&LocalDisk).remove(path)
}

/// Removes the temporary file that an interrupted [`replace`] or [`replace_links`] of `path` has left. `path` itself
/// stays as it is.
///
/// # Errors
/// If the temporary file exists but cannot be removed, or the directory cannot be synced.
pub fn remove_temporary(path: &Path) -> io::Result<()> {
    match LocalDisk.remove_file(&temporary_path(path)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed.and_then(|()| sync_parent(path)),
    }
}

/// Whether this is the name of a temporary file of [`replace`] or [`replace_links`].
#[must_use]
pub fn is_temporary(name: &str) -> bool {
    name.starts_with('.') && name.ends_with(TEMPORARY_SUFFIX)
}

/// Removes a directory and its content, if it exists.
///
/// # Errors
/// If it exists but cannot be removed, or its parent directory cannot be synced.
pub fn remove_tree(path: &Path) -> io::Result<()> {
    match fs::remove_dir_all(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Durable(&LocalDisk).sync_unchanged(path),
        removed => {
            crash_point(format_args!("removed {}", path.display()));
            removed.and_then(|()| sync_parent(path))
        }
    }
}

/// Removes a directory if it is empty. If it has files that others put there, it stays, without an error.
///
/// # Errors
/// If it was removed but its parent directory cannot be synced.
pub fn remove_if_empty(path: &Path) -> io::Result<()> {
    match fs::remove_dir(path) {
        Ok(()) => sync_parent(path),
        Err(_) => Ok(()),
    }
}

/// Creates a directory and its missing parents, each with `mode`, and makes them durable.
///
/// # Errors
/// If one cannot be created, or if its path is not a directory.
pub fn create_dir(path: &Path, mode: u32) -> io::Result<()> {
    Durable(&LocalDisk).create_dir(path, mode)
}

/// Syncs a directory, so that created, renamed and removed names in it survive a power cut.
///
/// # Errors
/// If the directory cannot be opened or synced.
pub fn sync_dir(path: &Path) -> io::Result<()> {
    LocalDisk.sync_dir(path)
}

/// Syncs the directory that contains `path`.
///
/// # Errors
/// If that directory cannot be opened or synced.
pub fn sync_parent(path: &Path) -> io::Result<()> {
    Durable(&LocalDisk).sync_parent(path)
}

/// The operations of this module on any [`Disk`]. The functions above use it with this machine's file system.
#[derive(Debug)]
pub struct Durable<'a, D>(pub &'a D);

impl<D: Disk> Durable<'_, D> {
    /// Like [`replace`].
    ///
    /// # Errors
    /// The same as for [`replace`].
    pub fn replace(&self, path: &Path, bytes: &[u8], mode: u32) -> io::Result<()> {
        let temporary = temporary_path(path);
        let _ = self.0.remove_file(&temporary);
        let written = (|| {
            let mut file = self.0.create_new(&temporary)?;
            file.write_all(bytes)?;
            file.set_mode(mode)?;
            if !mutated(Mutant::SkipReplaceFsync) {
                file.sync_all()?;
            }
            self.0.rename_over(&temporary, path)
        })();
        if written.is_err() {
            let _ = self.0.remove_file(&temporary);
        }
        written?;
        wrote(format_args!("replace {}", path.display()));
        if mutated(Mutant::SkipReplaceDirFsync) { Ok(()) } else { self.sync_parent(path) }
    }

    /// Like [`replace_links`].
    ///
    /// # Errors
    /// The same as for [`replace_links`].
    pub fn replace_links(&self, links: &[(PathBuf, &Path)]) -> io::Result<()> {
        let mut directories = BTreeSet::new();
        for (path, target) in links {
            let temporary = temporary_path(path);
            let _ = self.0.remove_file(&temporary);
            self.0.symlink(target, &temporary)?;
            if let Err(error) = self.0.rename_over(&temporary, path) {
                let _ = self.0.remove_file(&temporary);
                return Err(error);
            }
            wrote(format_args!("replace {}", path.display()));
            directories.insert(directory_of(path));
        }
        directories.into_iter().try_for_each(|directory| self.0.sync_dir(directory))
    }

    /// Like [`exchange`].
    ///
    /// # Errors
    /// The same as for [`exchange`].
    pub fn exchange(&self, a: &Path, b: &Path) -> io::Result<()> {
        self.0.exchange(a, b)?;
        wrote(format_args!("exchange {} {}", a.display(), b.display()));
        if mutated(Mutant::SkipExchangeFsync) { Ok(()) } else { self.sync_both(a, b) }
    }

    /// Like [`rename`].
    ///
    /// # Errors
    /// The same as for [`rename`].
    pub fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.0.rename_new(from, to)?;
        wrote(format_args!("rename {} {}", from.display(), to.display()));
        self.sync_both(to, from)
    }

    /// Like [`remove`].
    ///
    /// # Errors
    /// The same as for [`remove`].
    pub fn remove(&self, path: &Path) -> io::Result<()> {
        let _ = self.0.remove_file(&temporary_path(path));
        match self.0.remove_file(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => self.sync_unchanged(path),
            removed => {
                removed?;
                wrote(format_args!("remove {}", path.display()));
                self.sync_parent(path)
            }
        }
    }

    /// Like [`create_dir`].
    ///
    /// # Errors
    /// The same as for [`create_dir`].
    pub fn create_dir(&self, path: &Path, mode: u32) -> io::Result<()> {
        if self.0.is_dir(path) {
            return self.sync_unchanged(path);
        }
        if let Some(parent) = path.parent().filter(|parent| !parent.as_os_str().is_empty()) {
            self.create_dir(parent, mode)?;
        }
        match self.0.make_dir(path, mode) {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists && self.0.is_dir(path) => {}
            created => created?,
        }
        self.sync_parent(path)
    }

    /// Like [`sync_parent`].
    ///
    /// # Errors
    /// The same as for [`sync_parent`].
    pub fn sync_parent(&self, path: &Path) -> io::Result<()> {
        self.0.sync_dir(directory_of(path))
    }

    /// Syncs the parent directory although there was nothing to change. An earlier process may have made the change and
    /// been killed before it synced the directory, so that the change exists only in the cache. If the directory does
    /// not exist or may not be opened, Belay has not changed it.
    fn sync_unchanged(&self, path: &Path) -> io::Result<()> {
        match self.sync_parent(path) {
            Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::PermissionDenied) => Ok(()),
            synced => synced,
        }
    }

    fn sync_both(&self, a: &Path, b: &Path) -> io::Result<()> {
        self.sync_parent(a)?;
        if directory_of(a) == directory_of(b) { Ok(()) } else { self.sync_parent(b) }
    }
}

fn directory_of(path: &Path) -> &Path {
    path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or_else(|| Path::new("."))
}

const TEMPORARY_SUFFIX: &str = ".belay-new";

/// The path of the temporary file for a replacement. It is hidden and always has the same name, so that crashes leave at most one.
fn temporary_path(path: &Path) -> PathBuf {
    let mut name = OsString::from(".");
    name.push(path.file_name().unwrap_or_default());
    name.push(TEMPORARY_SUFFIX);
    path.with_file_name(name)
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;

    #[test]
    fn a_replaced_file_has_its_new_content_and_exact_mode() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("fence");
        replace(&path, b"one", 0o600).unwrap();
        replace(&path, b"two", 0o755).unwrap();
        assert_eq!(fs::read(&path).unwrap(), b"two");
        assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o7777, 0o755);
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1, "no temporary file stays");
        assert!(replace(&dir.path().join("no/such"), b"", 0o600).is_err());
    }

    #[test]
    fn removing_a_file_also_removes_the_temporary_file_of_an_interrupted_replace() {
        let dir = tempfile::tempdir().unwrap();
        let at = |path: &str| dir.path().join(path);
        fs::write(at("drop-in"), "x").unwrap();
        fs::write(at(".drop-in.belay-new"), "y").unwrap();
        remove_temporary(&at("drop-in")).unwrap();
        remove_temporary(&at("drop-in")).unwrap();
        assert!(at("drop-in").exists() && !at(".drop-in.belay-new").exists());
        fs::write(at(".drop-in.belay-new"), "y").unwrap();
        remove(&at("drop-in")).unwrap();
        // The same if the replace was interrupted before the file existed.
        fs::write(at(".drop-in.belay-new"), "y").unwrap();
        remove(&at("drop-in")).unwrap();
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 0);
        assert!(is_temporary(".drop-in.belay-new") && !is_temporary("drop-in.belay-new") && !is_temporary(".drop-in"));
    }

    #[test]
    fn a_reserve_is_complete_or_absent_and_trees_are_removed() {
        let dir = tempfile::tempdir().unwrap();
        let at = |path: &str| dir.path().join(path);
        reserve(&at("r"), 4096).unwrap();
        assert_eq!(fs::metadata(at("r")).unwrap().len(), 4096);
        assert!(reserve(&at("much"), u64::MAX / 4).is_err());
        assert!(!at("much").exists(), "a failed reserve leaves no file");
        create_dir(&at("a/b"), 0o700).unwrap();
        fs::write(at("a/b/c"), "x").unwrap();
        remove_if_empty(&at("a/b")).unwrap();
        assert!(at("a/b/c").exists(), "files that others put there stay");
        rename_over(&at("a/b/c"), &at("r")).unwrap();
        assert_eq!(fs::read(at("r")).unwrap(), b"x");
        remove_if_empty(&at("a/b")).unwrap();
        assert!(!at("a/b").exists());
        remove_tree(&at("a")).unwrap();
        remove_tree(&at("a")).unwrap();
        assert!(!at("a").exists());
    }

    #[test]
    fn a_second_exchange_undoes_the_first_and_a_rename_replaces_nothing() {
        let dir = tempfile::tempdir().unwrap();
        let (a, b) = (dir.path().join("a"), dir.path().join("b"));
        fs::write(&a, "a").unwrap();
        fs::create_dir(&b).unwrap();
        exchange(&a, &b).unwrap();
        assert!(a.is_dir() && b.is_file());
        assert!(rename(&b, &a).is_err());
        exchange(&a, &b).unwrap();
        assert!(a.is_file() && b.is_dir());
        assert!(exchange(&a, &dir.path().join("c")).is_err());
        remove(&a).unwrap();
        remove(&a).unwrap();
    }
}
