//! The files of a backup, each at the path where K3s reads it.
//!
//! Some administrators keep their configuration in a checkout and link to it. K3s reads the content behind the links,
//! so the backup stores that content, also for a file behind a linked directory. The backup itself contains no links.
//! Its manifest says where each of them pointed.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::os::unix::fs::FileTypeExt as _;
use std::path::{Path, PathBuf};

use belay_journal::durable;
use belay_wire::Fault;

use crate::backups::manifest::{MANIFEST, Manifest};
use crate::backups::restorable::path_in_backup;
use crate::datastore::external::without_passwords;
use crate::datastore::home::names_in;
use crate::files::fault::Attempt as _;
use crate::files::optional::if_exists;
use crate::files::tree;
use crate::files::tree_copy::{TreeCopy, copy_file};

/// Links below a stored directory are followed up to this size. Such a link may lead to a whole disk of pictures, and
/// K3s reads no configuration that is larger.
const LARGEST_LINKED: u64 = 64 * 1024 * 1024;

const LARGEST_CONFIGURATION: u64 = 1024 * 1024;

/// The directory `files` of a backup that is being made.
pub(crate) struct StoredFiles<'a> {
    backup: &'a Path,
    /// What was a link on the node: its path in the backup, and its target as written.
    pub links: BTreeMap<String, String>,
}

impl<'a> StoredFiles<'a> {
    pub(crate) fn new(backup: &'a Path) -> Self {
        Self { backup, links: BTreeMap::new() }
    }

    /// Copies a file or directory, or what a link there leads to. Skips a path that does not exist and a link that
    /// leads nowhere.
    pub(crate) fn add(&mut self, from: &Path) -> Result<(), Fault> {
        let to = path_in_backup(self.backup, from);
        let what = || format!("{} could not be backed up", from.display());
        let real = match fs::canonicalize(from) {
            Err(error) if error.raw_os_error() == Some(rustix::io::Errno::LOOP.raw_os_error()) => None,
            found => if_exists(found).attempt(what)?,
        };
        let Some(real) = real else { return Ok(()) };
        let is_already_stored = to.symlink_metadata().is_ok();
        if is_already_stored {
            return Ok(());
        }
        if let Some(parent) = to.parent() {
            durable::create_dir(parent, 0o700).attempt(what)?;
        }
        self.record_link(from);
        copy(&real, &to)?;
        self.replace_links(&to)
    }

    /// Records the target of `path` if it is a link.
    pub(crate) fn record_link(&mut self, path: &Path) {
        if let Ok(target) = fs::read_link(path) {
            let name = path_in_backup(Path::new(""), path).to_string_lossy().into_owned();
            self.links.insert(name, target.to_string_lossy().into_owned());
        }
    }

    /// Removes the database password from the stored configuration. A copy of the backup must not give access to the live database.
    pub(crate) fn leave_out_passwords(&self, server: &Path) -> Result<(), Fault> {
        let (mut todo, server) = (vec![self.backup.join("files")], path_in_backup(self.backup, server));
        while let Some(path) = todo.pop() {
            let what = || format!("the password could not be removed from {}", path.display());
            let meta = fs::symlink_metadata(&path).attempt(what)?;
            if meta.is_dir() && path != server {
                todo.extend(names_in(&path).into_iter().map(|name| path.join(name)));
            } else if meta.is_file() && meta.len() <= LARGEST_CONFIGURATION {
                let bytes = fs::read(&path).attempt(what)?;
                let text = String::from_utf8_lossy(&bytes);
                let without = without_passwords(&text);
                if without != text {
                    durable::replace(&path, without.as_bytes(), 0o600).attempt(what)?;
                }
            }
        }
        Ok(())
    }

    /// Replaces the links in a stored directory by the content that they lead to.
    fn replace_links(&mut self, root: &Path) -> Result<(), Fault> {
        let mut todo = vec![root.to_path_buf()];
        while let Some(path) = todo.pop() {
            let what = || format!("{} could not be read", path.display());
            let meta = fs::symlink_metadata(&path).attempt(what)?;
            if meta.is_dir() {
                for entry in fs::read_dir(&path).attempt(what)? {
                    todo.push(entry.attempt(what)?.path());
                }
            } else if meta.is_symlink() {
                durable::remove(&path).attempt(what)?;
                let live = Path::new("/").join(path.strip_prefix(self.backup.join("files")).unwrap_or(&path));
                self.record_link(&live);
                if let Some(real) = link_content(&live) {
                    copy(&real, &path)?;
                    todo.push(path);
                }
            }
        }
        Ok(())
    }
}

/// Returns what a link in a stored directory leads to, if that exists and should be stored.
fn link_content(link: &Path) -> Option<PathBuf> {
    let real = fs::canonicalize(link).ok()?;
    // Opens it as a test: K3s cannot read what root cannot read.
    let meta = File::open(&real).and_then(|file| file.metadata()).ok()?;
    // Following a link to a directory that contains the link would never end.
    let is_loop =
        || link.ancestors().skip(1).filter_map(|dir| fs::canonicalize(dir).ok()).any(|dir| dir.starts_with(&real));
    let is_wanted = meta.is_file() || meta.is_dir() && !is_loop();
    let mut left = LARGEST_LINKED;
    (is_wanted && fits(&real, &mut left)).then_some(real)
}

/// Whether a file, or everything below a directory, fits into the `left` bytes and contains no device. Each entry
/// counts as at least one block.
fn fits(path: &Path, left: &mut u64) -> bool {
    let Ok(meta) = fs::symlink_metadata(path) else { return true };
    if meta.file_type().is_block_device() || meta.file_type().is_char_device() {
        return false;
    }
    let size = if meta.is_file() { meta.len().max(4096) } else { 4096 };
    let Some(rest) = left.checked_sub(size) else { return false };
    *left = rest;
    !meta.is_dir() || fs::read_dir(path).into_iter().flatten().flatten().all(|entry| fits(&entry.path(), left))
}

fn copy(from: &Path, to: &Path) -> Result<(), Fault> {
    if from.is_dir() {
        return TreeCopy::new(&|_| false, &mut |_| {}).copy(from, to);
    }
    let what = || format!("{} could not be backed up", from.display());
    copy_file(from, to).attempt(what)?;
    File::open(to).and_then(|file| file.sync_all()).and_then(|()| durable::sync_parent(to)).attempt(what)
}

/// Recreates everything that was a link when the backup was taken. `to` is a copy of what the backup stores of the directory `live`. If a
/// target no longer exists, the stored content is kept instead; on another machine that applies to most links.
pub(crate) fn restore_links(backup: &Path, live: &Path, to: &Path) -> Result<(), Fault> {
    let what = || format!("the links in {} could not be recreated", to.display());
    let manifest = fs::read(backup.join(MANIFEST)).attempt(what)?;
    let manifest: Manifest = serde_json::from_slice(&manifest).attempt(what)?;
    let root = path_in_backup(Path::new(""), live);
    for (name, target) in &manifest.links {
        let Ok(name) = Path::new(name).strip_prefix(&root) else { continue };
        // Collecting the components drops the trailing slash that remains if the directory itself was the link.
        let path: PathBuf = to.join(name).components().collect();
        let target = Path::new(target);
        let target_exists = live.join(name).parent().is_some_and(|dir| dir.join(target).exists());
        if target_exists && path.parent().is_some_and(Path::is_dir) {
            if path.is_dir() {
                tree::remove_tree(&path)?;
            }
            durable::replace_link(&path, target).attempt(what)?;
        }
    }
    Ok(())
}
