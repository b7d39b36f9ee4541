//! Copies files and directories with their owners, modes, times, labels and holes, or updates an earlier copy.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File, Metadata, OpenOptions};
use std::io;
use std::os::unix::fs::{DirBuilderExt as _, FileTypeExt as _, MetadataExt as _, OpenOptionsExt as _, symlink};
use std::path::{Path, PathBuf};

use belay_facts::{Digest, Mutant, mutated};
use belay_journal::{crash_point, durable};
use belay_wire::Fault;
use rustix::fs::ioctl_ficlone;

use crate::files::attributes::{copy_attributes, remove_extra_xattrs};
use crate::files::blocks::{self, Mode, Updated};
use crate::files::fault::{Attempt as _, failed, refused};
use crate::files::optional::if_exists;

/// Copies a directory, and records what it has copied.
pub(crate) struct TreeCopy<'a> {
    /// Selects the files to hard-link instead of copying, by relative path: nobody ever writes to them again.
    pub linked: &'a dyn Fn(&Path) -> bool,
    /// Selects what to leave out, by relative path.
    pub left_out: &'a dyn Fn(&Path) -> bool,
    /// Called with the bytes that were copied since the last call.
    pub progress: &'a mut dyn FnMut(u64),
    pub mode: Mode,
    pub copied: Copied,
    unsynced: Vec<PathBuf>,
}

/// What a [`TreeCopy`] has done.
#[derive(Default)]
pub(crate) struct Copied {
    /// The size of all files, copied or linked.
    pub bytes: u64,
    /// How many of these bytes had to be written.
    pub written: u64,
    /// In [`Mode::Hashed`], the digest and length of each file in the copy.
    pub digests: BTreeMap<PathBuf, (Digest, u64)>,
}

impl<'a> TreeCopy<'a> {
    pub(crate) fn new(linked: &'a dyn Fn(&Path) -> bool, progress: &'a mut dyn FnMut(u64)) -> Self {
        let (mode, copied) = (Mode::Exact, Copied::default());
        Self { linked, left_out: &|_| false, progress, mode, copied, unsynced: Vec::new() }
    }

    /// Copies `from` to `to`, which must not exist yet, and makes the copy durable.
    ///
    /// Keeps mode, owner, times and extended attributes, which include SELinux labels. Does not follow links. Leaves
    /// out sockets and pipes.
    pub(crate) fn copy(&mut self, from: &Path, to: &Path) -> Result<(), Fault> {
        if fs::symlink_metadata(to).is_ok() {
            return Err(failed(format!("{} could not be copied to {}, which exists", from.display(), to.display())));
        }
        self.update(from, to)
    }

    /// Like [`Self::copy`], but `to` may hold anything, such as an earlier copy. Its files are compared byte by byte. `from`
    /// may also be a single file.
    pub(crate) fn update(&mut self, from: &Path, to: &Path) -> Result<(), Fault> {
        let meta = fs::metadata(from).attempt(|| format!("{} could not be copied", from.display()))?;
        self.write(from, to, Path::new(""), &meta)?;
        // The first sync commits most of the data, and the others hardly wait.
        for path in std::mem::take(&mut self.unsynced) {
            let synced = File::open(&path).and_then(|file| file.sync_all());
            synced.attempt(|| format!("{} could not be synced to disk", path.display()))?;
        }
        durable::sync_parent(to).attempt(|| format!("{} could not be synced to disk", to.display()))
    }

    /// Returns whether the entry belongs in the copy.
    fn write(&mut self, from: &Path, to: &Path, name: &Path, meta: &Metadata) -> Result<bool, Fault> {
        let what = || format!("{} could not be copied to {}", from.display(), to.display());
        let kind = meta.file_type();
        // This deliberate bug mistakes the write-ahead log for a temporary file. The tests must detect it.
        let is_dropped = mutated(Mutant::LeaveStaleWal) && name.to_string_lossy().ends_with("state.db-wal");
        if kind.is_socket() || kind.is_fifo() || is_dropped {
            return Ok(false);
        }
        let is_linked = kind.is_file() && (self.linked)(name);
        // Writing to a file that has a second name would change that one too.
        let can_reuse = |old: &Metadata| {
            kind.is_dir() && old.is_dir() || kind.is_file() && !is_linked && old.is_file() && old.nlink() == 1
        };
        let is_reused = if_exists(fs::symlink_metadata(to)).attempt(what)?.is_some_and(|old| can_reuse(&old));
        let cleared = if is_reused { remove_extra_xattrs(from, to) } else { remove(to) };
        cleared.attempt(what)?;
        if kind.is_dir() {
            if !is_reused {
                // Only root may enter the copy until its own mode is set at the end: `state.db` has mode 0644, and only
                // its directories protect it.
                fs::DirBuilder::new().mode(0o700).create(to).attempt(what)?;
            }
            self.write_entries(from, to, name)?;
            copy_attributes(from, to).attempt(what)?;
            self.unsynced.push(to.to_path_buf());
        } else if kind.is_symlink() {
            symlink(fs::read_link(from).attempt(what)?, to).attempt(what)?;
            copy_attributes(from, to).attempt(what)?;
        } else if is_linked {
            fs::hard_link(from, to).attempt(what)?;
            self.copied.bytes += meta.len();
        } else if kind.is_file() {
            let updated = write_file(from, to, is_reused, self.mode, self.progress).attempt(what)?;
            crash_point(format_args!("copied {}", to.display()));
            self.copied.bytes += updated.length;
            self.copied.written += updated.written;
            self.copied.digests.extend(updated.digest.map(|digest| (to.to_path_buf(), (digest, updated.length))));
            self.unsynced.push(to.to_path_buf());
        } else {
            return Err(refused(format!("{} is a device, which is not copied", from.display())));
        }
        Ok(true)
    }

    fn write_entries(&mut self, from: &Path, to: &Path, name: &Path) -> Result<(), Fault> {
        let what = || format!("{} could not be copied to {}", from.display(), to.display());
        let names_in =
            |dir| fs::read_dir(dir)?.map(|entry| Ok(entry?.file_name())).collect::<io::Result<BTreeSet<_>>>();
        let mut wanted = BTreeSet::new();
        for entry in names_in(from).attempt(what)? {
            let (from, to, name) = (from.join(&entry), to.join(&entry), name.join(&entry));
            if (self.left_out)(&name) {
                continue;
            }
            // A tool that writes manifests may have renamed its temporary file since the listing.
            let read_metadata =
                || if_exists(fs::symlink_metadata(&from)).attempt(|| format!("{} could not be copied", from.display()));
            let Some(meta) = read_metadata()? else { continue };
            match self.write(&from, &to, &name, &meta) {
                Ok(true) => {
                    wanted.insert(entry);
                }
                Ok(false) => {}
                // A running etcd renames and removes the segments of its log.
                Err(_) if self.mode == Mode::Live && read_metadata()?.is_none_or(|now| now.ino() != meta.ino()) => {
                    self.unsynced.retain(|path| !path.starts_with(&to));
                }
                Err(fault) => return Err(fault),
            }
        }
        names_in(to).attempt(what)?.difference(&wanted).try_for_each(|gone| remove(&to.join(gone)).attempt(what))
    }
}

/// Removes whatever is at a path. The copy syncs the directory later.
fn remove(path: &Path) -> io::Result<()> {
    match if_exists(fs::symlink_metadata(path))? {
        Some(meta) if meta.is_dir() => fs::remove_dir_all(path),
        Some(_) => fs::remove_file(path),
        None => Ok(()),
    }
}

/// Copies one regular file with its attributes. Shares its blocks if the file system can do that. Does not sync.
pub(crate) fn copy_file(from: &Path, to: &Path) -> io::Result<()> {
    write_file(from, to, false, Mode::Exact, &mut |_| {}).map(drop)
}

fn write_file(from: &Path, to: &Path, exists: bool, mode: Mode, progress: &mut dyn FnMut(u64)) -> io::Result<Updated> {
    let nofollow = rustix::fs::OFlags::NOFOLLOW.bits().cast_signed();
    let original = OpenOptions::new().read(true).custom_flags(nofollow).open(from)?;
    let copy = match exists {
        true => OpenOptions::new().read(true).write(true).custom_flags(nofollow).open(to)?,
        false => OpenOptions::new().read(true).write(true).create_new(true).mode(0o600).open(to)?,
    };
    let is_shared = !exists && ioctl_ficlone(&copy, &original).is_ok();
    // A new reflink equals its original, so the exact copy skips the comparison. The other modes read it: for its digest, or to fill
    // the page cache while K3s still runs, which shortens the comparison after the stop.
    let updated = if is_shared && mode == Mode::Exact {
        let length = copy.metadata()?.len();
        progress(length);
        Updated { length, written: 0, digest: None }
    } else {
        blocks::update(&original, &copy, mode, progress)?
    };
    copy_attributes(from, to)?;
    Ok(updated)
}

#[cfg(test)]
pub(crate) mod tests;
