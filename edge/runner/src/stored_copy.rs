use std::path::{Path, PathBuf};

use belay_node::{Link, LinkError, Restorable};
use serde::Deserialize;

/// A backup that the step `copy-backup` wrote to the directory of `--backup-to`: `<directory>/<cluster>/<run>`, or
/// `<directory>/<cluster>/<node>/<run>` for one of several servers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredCopy {
    pub run: String,
    pub path: PathBuf,
    pub taken_at_unix: u64,
}

/// The files that describe a backup. Only a complete one has both.
const RECEIPT: &str = "receipt.json";
const MANIFEST: &str = "manifest.json";

#[derive(Deserialize)]
struct Receipt {
    #[serde(rename = "taken-at-unix")]
    taken_at_unix: u64,
}

impl StoredCopy {
    /// Finds all copies in `dir`, the oldest first. `dir` may be the directory of `--backup-to`, that of a cluster in
    /// it, or a copy itself.
    ///
    /// # Errors
    /// If the directory cannot be read.
    pub fn find_in(dir: &Path) -> std::io::Result<Vec<Self>> {
        std::fs::read_dir(dir)?;
        let mut found = Vec::new();
        let mut level = vec![dir.to_path_buf()];
        for _ in 0..4 {
            let mut next = Vec::new();
            for path in level {
                match Self::read(&path) {
                    Some(copy) => found.push(copy),
                    None => next.extend(directories(&path)),
                }
            }
            level = next;
        }
        found.sort_unstable_by(|a, b| (a.taken_at_unix, &a.run).cmp(&(b.taken_at_unix, &b.run)));
        Ok(found)
    }

    /// The copy in this directory, if it is a complete one.
    pub(crate) fn read(path: &Path) -> Option<Self> {
        let run = path.file_name()?.to_str()?.to_owned();
        let receipt: Receipt = serde_json::from_slice(&std::fs::read(path.join(RECEIPT)).ok()?).ok()?;
        let is_complete = path.join(MANIFEST).is_file() && !run.ends_with(".partial");
        is_complete.then(|| Self { run, path: path.to_path_buf(), taken_at_unix: receipt.taken_at_unix })
    }

    /// The bytes in all its files that can be read.
    #[must_use]
    pub fn size(&self) -> u64 {
        files(&self.path).into_iter().flatten().map(|(_, size)| size).sum()
    }

    /// Sends the copy to the node, which then checks the backup. `progress` gets the number of sent bytes and of all
    /// bytes.
    ///
    /// # Errors
    /// If a file cannot be read here or written there, or the backup is incomplete.
    pub async fn send(&self, link: &mut Link, mut progress: impl FnMut(u64, u64)) -> Result<Restorable, LinkError> {
        let failed = |source| LinkError::File { path: self.path.display().to_string(), source };
        let files = files(&self.path).map_err(failed)?;
        let (mut done, total) = (0, files.iter().map(|(_, size)| size).sum());
        for (name, size) in files {
            progress(done, total);
            link.send_backup(&self.run, &name, &self.path.join(&name)).await?;
            done += size;
        }
        progress(total, total);
        link.adopt_backup(&self.run).await
    }
}

fn directories(path: &Path) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(path).into_iter().flatten().flatten();
    entries.map(|entry| entry.path()).filter(|path| path.is_dir()).collect()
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
            let found = StoredCopy::find_in(&root.path().join(path)).unwrap();
            found.into_iter().map(|copy| copy.run).collect::<Vec<_>>()
        };
        assert_eq!(named(""), ["2026-12-01-aaaa", "2026-12-02-bbbb", "2026-12-03-cccc"]);
        assert_eq!(named("c1"), ["2026-12-01-aaaa", "2026-12-02-bbbb"]);
        assert_eq!(named("c2/2026-12-03-cccc"), ["2026-12-03-cccc"]);
        assert!(StoredCopy::find_in(&root.path().join("none")).is_err());
        assert_eq!(files(&root.path().join("c2")).unwrap().len(), 2);
    }
}
