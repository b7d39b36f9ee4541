//! Finds the copies of backups that are stored outside the nodes, and sends one to a node for a restore or a drill.

use std::io;
use std::path::{Path, PathBuf};

use belay_facts::{BackupOrigin, Digest};
use belay_node::{Link, LinkError, Restorable};
use belay_system::share;
use belay_wire::{Fault, FaultKind};
use serde::Deserialize;
use tokio::io::AsyncReadExt as _;

use crate::records::run_dir::ENCRYPTED;

pub(crate) mod encrypted;
mod keys;

pub use encrypted::Unopened;
pub use keys::{Identities, encryptor, read_recipients};

/// A backup that the step `copy-backup` wrote to the directory of `--backup-to`: `<directory>/<cluster>/<run>`, or
/// `<directory>/<cluster>/<node>/<run>` for one of several servers. An encrypted one is the file `<run>.tar.age` there.
#[derive(Clone, Debug)]
pub struct StoredCopy {
    pub run: String,
    pub path: PathBuf,
    pub taken_at_unix: u64,
    /// `None` if the copy does not record its origin.
    pub origin: Option<BackupOrigin>,
    /// The number of keys in its datastore.
    pub objects: Option<u64>,
    /// The manifest digests that a journal recorded for this run. The node rejects the copy if its manifest has a
    /// different digest.
    pub journalled: Vec<Digest>,
    /// `None` for an unencrypted copy.
    keys: Option<Identities>,
}

/// The files that describe a backup. Only a complete one has both.
const RECEIPT: &str = "receipt.json";
const MANIFEST: &str = "manifest.json";

#[derive(Default, Deserialize)]
struct Receipt {
    #[serde(rename = "taken-at-unix")]
    taken_at_unix: u64,
    origin: Option<BackupOrigin>,
    keys: Option<u64>,
}

impl StoredCopy {
    /// Finds all copies in `dir`, the oldest first. `dir` may be the directory of `--backup-to`, that of a cluster in
    /// it, or a copy itself.
    ///
    /// # Errors
    /// If the directory cannot be read.
    pub fn find_in(dir: &Path, keys: &Identities) -> std::io::Result<Vec<Self>> {
        let keys = keys.clone();
        // The directory's name is the run ID, so resolve a path such as `.` first.
        share::access(dir, move |dir| Self::list(&std::fs::canonicalize(dir)?, &keys))
    }

    fn list(dir: &Path, keys: &Identities) -> std::io::Result<Vec<Self>> {
        if dir.is_file() {
            return Ok(vec![Self::read_encrypted(dir, keys)]);
        }
        std::fs::read_dir(dir)?;
        let mut found = Vec::new();
        let mut level = vec![dir.to_path_buf()];
        // The deepest copy is `<directory>/<cluster>/<node>/<run>`, on the fourth level.
        for _ in 0..4 {
            let mut next = Vec::new();
            for path in level {
                match Self::read(&path) {
                    Some(copy) => found.push(copy),
                    None => {
                        let (folders, files): (Vec<_>, Vec<_>) = entries(&path).partition(|path| path.is_dir());
                        let encrypted =
                            files.iter().filter(|path| path.to_string_lossy().to_lowercase().ends_with(ENCRYPTED));
                        found.extend(encrypted.map(|path| Self::read_encrypted(path, keys)));
                        next.extend(folders);
                    }
                }
            }
            level = next;
        }
        found
            .sort_by_cached_key(|it| (it.taken_at_unix, it.origin.as_ref().map(|origin| origin.order), it.run.clone()));
        Ok(found)
    }

    /// The copy in this directory, if it is a complete one.
    fn read(path: &Path) -> Option<Self> {
        let run = path.file_name()?.to_str()?.to_owned();
        let receipt: Receipt = serde_json::from_slice(&std::fs::read(path.join(RECEIPT)).ok()?).ok()?;
        let is_complete = path.join(MANIFEST).is_file() && !run.ends_with(".partial");
        let Receipt { taken_at_unix, origin, keys: objects } = receipt;
        is_complete.then(|| Self {
            run,
            path: path.to_path_buf(),
            taken_at_unix,
            origin,
            objects,
            journalled: Vec::new(),
            keys: None,
        })
    }

    /// A copy that cannot be decrypted is identified by its file name and modification time. If it is the newest, the
    /// user must be told, instead of silently getting an older one.
    fn read_encrypted(path: &Path, keys: &Identities) -> Self {
        let Receipt { origin, keys: objects, .. } = encrypted::read_receipt(path, keys).unwrap_or_default();
        let (run, taken_at_unix) = encrypted::read_head(path, keys).unwrap_or_else(|_| {
            let name = path.file_name().unwrap_or_default().to_string_lossy();
            let written = path.metadata().and_then(|meta| meta.modified()).ok();
            let written = written.and_then(|at| at.duration_since(std::time::UNIX_EPOCH).ok());
            (name.split('.').next().unwrap_or_default().to_owned(), written.map_or(0, |at| at.as_secs()))
        });
        Self {
            run,
            path: path.to_path_buf(),
            taken_at_unix,
            origin,
            objects,
            journalled: Vec::new(),
            keys: Some(keys.clone()),
        }
    }

    /// # Errors
    /// If the copy is encrypted, and the keys do not decrypt it.
    pub fn ensure_opens(&self) -> Result<(), Unopened> {
        let Some(keys) = self.keys.clone() else { return Ok(()) };
        share::access(&self.path, move |path| Ok(encrypted::read_head(path, &keys).map(drop)))
            .map_err(Unopened::Unreadable)?
    }

    /// The bytes in all its files that can be read.
    #[must_use]
    pub fn size(&self) -> u64 {
        let size = match self.keys {
            Some(_) => share::access(&self.path, |path| Ok(path.metadata()?.len())),
            None => share::access(&self.path, files).map(|files| files.iter().map(|(_, size)| size).sum()),
        };
        size.unwrap_or(0)
    }

    /// Sends the copy to the node, which then checks the backup. `progress` gets the number of sent bytes and of all
    /// bytes.
    ///
    /// # Errors
    /// If a file cannot be read here or written there, or the backup is incomplete.
    pub async fn send(&self, link: &mut Link, progress: impl FnMut(u64, u64)) -> Result<Restorable, LinkError> {
        share::guard(&self.path, self.send_files(link, progress)).await.map_err(|source| self.unreadable(source))??;
        link.adopt_backup(&self.run, &self.journalled).await
    }

    async fn send_files(&self, link: &mut Link, mut progress: impl FnMut(u64, u64)) -> Result<(), LinkError> {
        let (mut done, total) = (0, self.size());
        let mut begin_file = |size| {
            progress(done, total);
            done += size;
        };
        match &self.keys {
            Some(keys) => self.send_decrypted(link, keys, &mut begin_file).await?,
            None => {
                for (name, size) in share::access(&self.path, files).map_err(|source| self.unreadable(source))? {
                    begin_file(size);
                    let path = self.path.join(&name);
                    let mut file = tokio::fs::File::open(&path).await.map_err(|source| self.unreadable(source))?;
                    link.send_backup(&self.run, &name, (&mut file, &path)).await?;
                }
            }
        }
        progress(total, total);
        Ok(())
    }

    /// Decryption runs in a separate thread, because age and tar block. The thread announces each file before it writes
    /// its content.
    async fn send_decrypted(
        &self,
        link: &mut Link,
        keys: &Identities,
        begin_file: &mut impl FnMut(u64),
    ) -> Result<(), LinkError> {
        let (mut plain, mut of_thread) = stream_to_thread().map_err(|source| self.unreadable(source))?;
        let (announce, mut announced) = tokio::sync::mpsc::channel(1);
        let (path, run, keys) = (self.path.clone(), self.run.clone(), keys.clone());
        let decrypting = tokio::task::spawn_blocking(move || {
            encrypted::read_files(&path, (&run, &keys), |name, size, content| {
                announce.blocking_send((name, size)).map_err(io::Error::other)?;
                io::copy(content, &mut of_thread).map(drop)
            })
        });
        while let Some((name, size)) = announced.recv().await {
            begin_file(size);
            link.send_backup(&self.run, &name, (&mut (&mut plain).take(size), &self.path)).await?;
        }
        decrypting
            .await
            .map_err(|error| self.unreadable(io::Error::other(error)))?
            .map_err(|why| LinkError::Fault(Fault::new(FaultKind::Failed, why.to_string()).with_hint(why.hint())))
    }

    fn unreadable(&self, source: io::Error) -> LinkError {
        LinkError::File { path: self.path.display().to_string(), source }
    }
}

/// Two ends of a stream in memory: one for a task, and one for a thread that blocks.
pub(crate) fn stream_to_thread() -> io::Result<(tokio::net::UnixStream, std::os::unix::net::UnixStream)> {
    let (of_task, of_thread) = std::os::unix::net::UnixStream::pair()?;
    of_task.set_nonblocking(true)?;
    Ok((tokio::net::UnixStream::from_std(of_task)?, of_thread))
}

fn entries(path: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    std::fs::read_dir(path).into_iter().flatten().flatten().map(|entry| entry.path())
}

/// The relative path and the size of each regular file below `root`.
fn files(root: &Path) -> std::io::Result<Vec<(String, u64)>> {
    let (mut found, mut todo) = (Vec::new(), vec![root.to_path_buf()]);
    while let Some(dir) = todo.pop() {
        for entry in std::fs::read_dir(&dir)? {
            let (path, kind) = {
                let entry = entry?;
                (entry.path(), entry.file_type()?)
            };
            if kind.is_dir() {
                todo.push(path);
            } else if kind.is_file() {
                let name = path.strip_prefix(root).unwrap_or(&path).to_string_lossy().into_owned();
                found.push((name, std::fs::metadata(&path)?.len()));
            }
        }
    }
    found.sort_unstable();
    Ok(found)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn copies_of_the_same_second_are_listed_in_the_order_in_which_they_were_taken() {
        let root = tempfile::tempdir().unwrap();
        for (run, order) in [("2026-12-01-ffff", 10), ("2026-12-01-0000", 11)] {
            let dir = root.path().join(run);
            std::fs::create_dir(&dir).unwrap();
            let receipt = serde_json::json!({ "taken-at-unix": 10, "origin": { "order": order } });
            std::fs::write(dir.join(RECEIPT), receipt.to_string()).unwrap();
            std::fs::write(dir.join(MANIFEST), "{}").unwrap();
        }
        let found = StoredCopy::find_in(root.path(), &Identities::default()).unwrap();
        assert_eq!(Vec::from_iter(found.iter().map(|copy| &copy.run)), ["2026-12-01-ffff", "2026-12-01-0000"]);
    }

    #[test]
    fn copies_are_found_from_each_of_the_three_directories() {
        let root = tempfile::tempdir().unwrap();
        for (cluster, run, at) in
            [("c1", "2026-12-02-bbbb", 20), ("c1", "2026-12-01-aaaa", 10), ("c2", "2026-12-03-cccc", 30)]
        {
            let dir = root.path().join(cluster).join(run);
            std::fs::create_dir_all(dir.join("datastore")).unwrap();
            std::fs::write(dir.join(RECEIPT), format!("{{\"taken-at-unix\":{at},\"path\":\"/x\"}}")).unwrap();
            std::fs::write(dir.join(MANIFEST), "{}").unwrap();
        }
        std::fs::create_dir_all(root.path().join("c1/2026-12-04-dddd.partial")).unwrap();
        let named = |path: &str| {
            let found = StoredCopy::find_in(&root.path().join(path), &Identities::default()).unwrap();
            found.into_iter().map(|copy| copy.run).collect::<Vec<_>>()
        };
        assert_eq!(named(""), ["2026-12-01-aaaa", "2026-12-02-bbbb", "2026-12-03-cccc"]);
        assert_eq!(named("c1"), ["2026-12-01-aaaa", "2026-12-02-bbbb"]);
        assert_eq!(named("c2/2026-12-03-cccc"), ["2026-12-03-cccc"]);
        assert!(StoredCopy::find_in(&root.path().join("none"), &Identities::default()).is_err());
        assert_eq!(files(&root.path().join("c2")).unwrap().len(), 2);
    }
}
