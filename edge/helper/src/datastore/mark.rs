//! The mark of a datastore: a fingerprint of its files, used to detect later writes.
//!
//! A *mark* has the size, modification time and content digest of each file. A *stamp* has only a file's metadata, so it is much cheaper to
//! read.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use belay_facts::{DatastoreKind, Digest, Mutant, mutated};
use belay_wire::{DatastoreMark, Fault, FileStamp};

use crate::datastore::home::{ETCD, Home, is_not_of_datastore};
use crate::files::blocks;
use crate::files::content::TrimmedHash;
use crate::files::digests::digest_file;
use crate::files::fault::Attempt as _;
use crate::files::stamp::Stamp;

/// SQLite's `-shm` is left out: it is only an index of the log, and every reader rewrites it.
const SQLITE: [&str; 2] = ["db/state.db", "db/state.db-wal"];

/// Reads size, time and content of the datastore's files. An empty log counts as none, because a reader may create it.
pub(crate) fn mark(home: &Home, kind: DatastoreKind) -> Result<DatastoreMark, Fault> {
    mark_with(home, kind, &BTreeMap::new())
}

/// Like [`mark`], but reads no file whose digest and length are known.
pub(crate) fn mark_with(
    home: &Home,
    kind: DatastoreKind,
    known: &BTreeMap<PathBuf, (Digest, u64)>,
) -> Result<DatastoreMark, Fault> {
    let files = marked(home, kind, |path| known.get(path).map_or_else(|| blocks::digest(path), |known| Ok(*known)))?;
    Ok(DatastoreMark { files, trimmed: false, by_blocks: true })
}

/// Whether the datastore still matches `mark`. Also supports marks from earlier versions of Belay.
pub(crate) fn is_marked(home: &Home, kind: DatastoreKind, mark: &DatastoreMark) -> Result<bool, Fault> {
    let hash = match mark {
        DatastoreMark { by_blocks: true, .. } => blocks::digest,
        DatastoreMark { trimmed: true, .. } => TrimmedHash::of_file,
        _ => digest_file,
    };
    Ok(marked(home, kind, hash)? == mark.files)
}

/// The metadata of the datastore's files, without reading their content. Empty if the last write was very recent, because another write in
/// the same clock tick would go unnoticed.
pub(crate) fn stamps(home: &Home, kind: DatastoreKind) -> Result<Vec<FileStamp>, Fault> {
    let mut stamps = Vec::new();
    for name in names(home, kind)? {
        let Ok(stamp) = Stamp::read(&home.at(&name)) else { continue };
        if stamp.size == 0 {
            continue;
        }
        if !stamp.is_settled() {
            return Ok(Vec::new());
        }
        let Stamp { inode, size, modified, changed, .. } = stamp;
        stamps.push(FileStamp { name: name.to_string_lossy().into_owned(), inode, size, modified, changed });
    }
    stamps.sort_unstable();
    Ok(stamps)
}

/// The size of the datastore's files.
pub(crate) fn size(home: &Home, kind: DatastoreKind) -> Result<u64, Fault> {
    Ok(names(home, kind)?.iter().filter_map(|name| Stamp::read(&home.at(name)).ok()).map(|stamp| stamp.size).sum())
}

/// Whether a file, named relative to `server`, is one of the datastore's.
pub(crate) fn is_of_datastore(kind: DatastoreKind, name: &Path) -> bool {
    match kind {
        DatastoreKind::Sqlite => SQLITE.iter().any(|file| name == Path::new(file)),
        DatastoreKind::Etcd => name.starts_with(ETCD),
        _ => false,
    }
}

fn names(home: &Home, kind: DatastoreKind) -> Result<Vec<PathBuf>, Fault> {
    match kind {
        // The mutant that forgets the write-ahead log must omit it here too.
        DatastoreKind::Sqlite if mutated(Mutant::LeaveStaleWal) => {
            Ok(SQLITE.into_iter().take(1).map(PathBuf::from).collect())
        }
        DatastoreKind::Sqlite => Ok(SQLITE.map(PathBuf::from).into()),
        DatastoreKind::Etcd => below(home, Path::new(ETCD)),
        _ => Ok(Vec::new()),
    }
}

fn marked(
    home: &Home,
    kind: DatastoreKind,
    hash: impl Fn(&Path) -> io::Result<(Digest, u64)>,
) -> Result<Vec<(String, u64, i128, Digest)>, Fault> {
    let mut files = Vec::new();
    for name in names(home, kind)? {
        let path = home.at(&name);
        let Ok(stamp) = Stamp::read(&path) else { continue };
        if stamp.size == 0 {
            continue;
        }
        let (digest, size) = hash(&path).attempt(|| format!("{} could not be read", path.display()))?;
        files.push((name.to_string_lossy().into_owned(), size, stamp.modified, digest));
    }
    files.sort_unstable();
    Ok(files)
}

fn below(home: &Home, dir: &Path) -> Result<Vec<PathBuf>, Fault> {
    let mut files = Vec::new();
    let entries = fs::read_dir(home.at(dir)).attempt(|| format!("{} could not be listed", dir.display()))?;
    for entry in entries.flatten().filter(|entry| !entry.file_name().to_str().is_some_and(is_not_of_datastore)) {
        let name = dir.join(entry.file_name());
        match entry.file_type() {
            Ok(kind) if kind.is_dir() => files.extend(below(home, &name)?),
            Ok(kind) if kind.is_file() => files.push(name),
            _ => {}
        }
    }
    Ok(files)
}
