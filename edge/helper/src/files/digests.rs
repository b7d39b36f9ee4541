//! Computes and caches the SHA-256 digests of files.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Read};
use std::path::Path;
use std::rc::Rc;

use belay_facts::Digest;
use belay_wire::Fault;
use sha2::{Digest as _, Sha256};

use crate::files::fault::Attempt as _;
use crate::files::optional::if_exists;
use crate::files::stamp::Stamp;

/// The SHA-256 of a file's content, and its length.
///
/// # Errors
/// When the file cannot be read to its end.
pub fn digest_file(path: &Path) -> io::Result<(Digest, u64)> {
    digest_reader(File::open(path)?)
}

/// Reads a file to its end to bring it into the page cache.
pub(crate) fn read_through(path: &Path) -> io::Result<()> {
    let mut file = File::open(path)?;
    let mut buffer = vec![0; 1024 * 1024];
    while file.read(&mut buffer)? > 0 {}
    Ok(())
}

/// The SHA-256 and the length of everything that a reader returns.
///
/// # Errors
/// When the reader fails.
pub fn digest_reader(mut from: impl Read) -> io::Result<(Digest, u64)> {
    let mut hasher = Sha256::new();
    let mut buffer = vec![0; 1024 * 1024];
    let mut length = 0;
    loop {
        let read = match from.read(&mut buffer) {
            Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
            read => read?,
        };
        if read == 0 {
            return Ok((Digest::from_bytes(hasher.finalize().into()), length));
        }
        hasher.update(buffer.get(..read).unwrap_or_default());
        length += read as u64;
    }
}

/// Caches the digests of large files for as long as the kernel reports the same, unchanged file. Clones of this value share the cache.
///
/// Belay checks a binary before the stop, before and after an exchange, and before a start. Reading its 107 MB each time would prolong the
/// downtime.
#[derive(Clone, Debug, Default)]
pub struct DigestCache(Rc<RefCell<DigestsByFile>>);

/// By device and inode.
type DigestsByFile = BTreeMap<(u64, u64), (Stamp, Digest)>;

impl DigestCache {
    /// # Errors
    /// When the file cannot be read.
    pub fn digest(&self, path: &Path) -> io::Result<Digest> {
        let stamp = Stamp::read(path)?;
        let id = (stamp.device, stamp.inode);
        if let Some((seen, digest)) = self.0.borrow().get(&id)
            && *seen == stamp
        {
            return Ok(*digest);
        }
        let settled = stamp.is_settled();
        let digest = digest_file(path)?.0;
        // Remember the digest only if the file's times would reveal a later write.
        if settled && Stamp::read(path).is_ok_and(|after| after == stamp) {
            self.0.borrow_mut().insert(id, (stamp, digest));
        }
        Ok(digest)
    }

    /// Call this right after Belay has renamed or exchanged a file: that changes the file's times, but not its content.
    pub(crate) fn renamed(&self, path: &Path) {
        let Ok(now) = Stamp::read(path) else { return };
        if let Some((seen, _)) = self.0.borrow_mut().get_mut(&(now.device, now.inode))
            && (seen.size, seen.modified) == (now.size, now.modified)
        {
            seen.changed = now.changed;
        }
    }
}

/// Relative path and digest of every regular file below `root`, or of `root` itself if it is a file.
pub(crate) fn digests_below(root: &Path) -> Result<BTreeMap<String, Digest>, Fault> {
    let mut found = BTreeMap::new();
    let mut todo = vec![root.to_path_buf()];
    while let Some(path) = todo.pop() {
        let what = || format!("{} could not be read", path.display());
        let Some(meta) = if_exists(fs::symlink_metadata(&path)).attempt(what)? else { continue };
        if meta.is_dir() {
            for entry in fs::read_dir(&path).attempt(what)? {
                todo.push(entry.attempt(what)?.path());
            }
        } else if meta.is_file() {
            let name = path.strip_prefix(root).unwrap_or(&path).to_string_lossy().into_owned();
            found.insert(name, digest_file(&path).attempt(what)?.0);
        }
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn settle(path: &Path) {
        while !Stamp::read(path).unwrap().is_settled() {
            std::thread::yield_now();
        }
    }

    #[test]
    fn a_digest_survives_a_rename_by_belay_but_no_write() {
        let dir = tempfile::tempdir().unwrap();
        let (a, b) = (dir.path().join("a"), dir.path().join("b"));
        std::fs::write(&a, "one").unwrap();
        settle(&a);
        let (seen, one) = (DigestCache::default(), Digest::of(b"one"));
        assert_eq!(seen.clone().digest(&a).unwrap(), one);
        let remembered = |path| {
            let stamp = Stamp::read(path).unwrap();
            seen.0.borrow().get(&(stamp.device, stamp.inode)).is_some_and(|(known, _)| *known == stamp)
        };
        assert!(remembered(&a));
        std::fs::rename(&a, &b).unwrap();
        seen.renamed(&b);
        assert!(remembered(&b));
        assert_eq!(seen.digest(&b).unwrap(), one);
        // A write that keeps the length and restores the time of modification.
        let time = std::fs::metadata(&b).unwrap().modified().unwrap();
        std::fs::write(&b, "two").unwrap();
        File::options().write(true).open(&b).unwrap().set_modified(time).unwrap();
        assert!(!remembered(&b));
        assert_eq!(seen.digest(&b).unwrap(), Digest::of(b"two"));
        assert!(!remembered(&b), "a second write in the same tick would not be seen");
    }
}
