//! Lists, measures and removes directories.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use belay_journal::durable;
use belay_wire::Fault;

use crate::files::fault::Attempt as _;
use crate::files::optional::if_exists;

/// Removes a directory with all its content, if it exists.
pub(crate) fn remove_tree(path: &Path) -> Result<(), Fault> {
    durable::remove_tree(path).attempt(|| format!("{} could not be removed", path.display()))
}

/// The size of a file, or of all regular files below a directory. Does not follow links.
pub(crate) fn size_of(path: &Path) -> u64 {
    let Ok(meta) = fs::symlink_metadata(path) else { return 0 };
    if !meta.is_dir() {
        return meta.len();
    }
    fs::read_dir(path).into_iter().flatten().flatten().map(|entry| size_of(&entry.path())).sum()
}

/// The files and links below `root` with their sizes, by relative path. Follows no link, and enters nothing that is `left_out`.
pub(crate) fn files_below(root: &Path, left_out: &dyn Fn(&Path) -> bool) -> io::Result<BTreeMap<PathBuf, u64>> {
    let (mut found, mut todo) = (BTreeMap::new(), vec![PathBuf::new()]);
    while let Some(dir) = todo.pop() {
        for entry in if_exists(fs::read_dir(root.join(&dir)))?.into_iter().flatten() {
            let entry = entry?;
            let name = dir.join(entry.file_name());
            match if left_out(&name) { None } else { if_exists(entry.metadata())? } {
                Some(meta) if meta.is_dir() => todo.push(name),
                Some(meta) if meta.is_file() || meta.is_symlink() => drop(found.insert(name, meta.len())),
                _ => {}
            }
        }
    }
    Ok(found)
}

/// The name of a copy that is not complete yet. A complete copy is renamed to `keep`.
pub(crate) fn partial_path(keep: &Path) -> PathBuf {
    let name = keep.file_name().unwrap_or_default().to_string_lossy();
    keep.with_file_name(format!("{name}.partial"))
}

/// The inode of a file or directory, or `None` if it does not exist. Does not follow links.
pub(crate) fn inode(path: &Path) -> Option<u64> {
    fs::symlink_metadata(path).ok().map(|meta| meta.ino())
}
