//! Replays the *tail* of etcd's write-ahead log in memory: the entries that its database does not have yet.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use belay_objects::{Message, Value};

use super::message;
use super::store::Latest;
use super::wal;
use crate::files::content;

/// An error from an operation on etcd's write-ahead log.
#[derive(Debug, thiserror::Error)]
pub enum WalError {
    #[error("the etcd WAL {path} could not be read: {source}", path = .path.display())]
    Read { path: PathBuf, source: std::io::Error },
    #[error("the etcd WAL {path} does not start where its database ends (entry {after})", path = .path.display())]
    Gap { path: PathBuf, after: u64 },
}

/// The entries of etcd's log that its database does not have yet. With one member all of them are committed: the next
/// start applies them.
#[derive(Debug)]
pub(crate) struct Tail {
    requests: Vec<Vec<u8>>,
    /// False if a record was torn.
    complete: bool,
}

impl Tail {
    /// Reads the log in `dir` after the entry `after`.
    pub(super) fn read(dir: &Path, after: u64) -> Result<Self, WalError> {
        let failed = |path: &Path| {
            let path = path.to_path_buf();
            move |source| WalError::Read { path, source }
        };
        let mut segments = Vec::new();
        for entry in fs::read_dir(dir).map_err(failed(dir))? {
            let path = entry.map_err(failed(dir))?.path();
            if let Some(first) = wal::first_entry(&path) {
                segments.push((first, path));
            }
        }
        segments.sort_unstable();
        // Read the last segment that starts at or before the wanted index, and all later segments.
        let next = after.saturating_add(1);
        let begin = segments.iter().rposition(|(first, _)| *first <= next).unwrap_or(0);
        let mut entries: BTreeMap<u64, wal::Entry> = BTreeMap::new();
        let mut complete = true;
        for (_, path) in segments.iter().skip(begin) {
            // A segment is preallocated to 64 MB.
            let content = content::read(path).map_err(failed(path))?;
            let mut records = wal::Records::of(&content);
            for record in &mut records {
                if let Some(entry) = wal::Entry::of(&record) {
                    // A later record with the same index replaces that entry and all entries after it.
                    entries.split_off(&entry.index);
                    // A segment holds up to 64 MB of entries, most of which are already in the database.
                    if entry.index >= next {
                        entries.insert(entry.index, entry);
                    }
                }
            }
            complete &= records.whole();
        }
        if entries.first_key_value().is_some_and(|(first, _)| *first != next) {
            return Err(WalError::Gap { path: dir.into(), after });
        }
        let requests = entries.into_values().filter(|entry| entry.is_request()).map(|entry| entry.data).collect();
        Ok(Self { requests, complete })
    }

    pub(super) fn is_empty(&self) -> bool {
        self.requests.is_empty()
    }

    pub(super) fn is_complete(&self) -> bool {
        self.complete
    }

    /// Applies the entries as etcd would, and calls `put` with each key and value that they write.
    pub(super) fn replay(
        &self,
        latest: &mut BTreeMap<Vec<u8>, Latest>,
        revision: &mut u64,
        put: &mut dyn FnMut(&[u8], &[u8]),
    ) {
        for request in &self.requests {
            let mut change = Change { latest, on_put: put, revision: revision.saturating_add(1), sub: 0 };
            for field in Message(request) {
                // etcd `api/etcdserverpb/raft_internal.proto`.
                match field {
                    (4, Value::Bytes(put)) => change.put(put),
                    (5, Value::Bytes(range)) => change.delete(range),
                    (6, Value::Bytes(txn)) => change.txn(txn, 0),
                    // Revoking a lease deletes its keys: events and API server addresses, which Belay only counts. If the lease had no
                    // keys, a revision is skipped here, which is harmless.
                    (9, Value::Bytes(_)) => change.sub += 1,
                    _ => {}
                }
            }
            if change.sub > 0 {
                *revision = revision.saturating_add(1);
            }
        }
    }
}

/// One entry being applied: all its changes have one revision.
struct Change<'a> {
    latest: &'a mut BTreeMap<Vec<u8>, Latest>,
    on_put: &'a mut dyn FnMut(&[u8], &[u8]),
    revision: u64,
    sub: u64,
}

impl Change<'_> {
    fn put(&mut self, request: &[u8]) {
        let Some(key) = message::bytes(request, 1) else { return };
        let version =
            self.latest.get(key).filter(|latest| latest.live).map_or(0, |latest| latest.version).saturating_add(1);
        let now = Latest { revision: self.revision, sub: self.sub, version, live: true };
        self.latest.insert(key.to_vec(), now);
        (self.on_put)(key, message::bytes(request, 2).unwrap_or_default());
        self.sub += 1;
    }

    fn delete(&mut self, request: &[u8]) {
        let key = message::bytes(request, 1).unwrap_or_default();
        let end = message::bytes(request, 2).filter(|end| !end.is_empty());
        let in_range = |found: &[u8]| match end {
            None => found == key,
            // A single zero byte means that the range has no upper bound.
            Some([0]) => found >= key,
            Some(end) => found >= key && found < end,
        };
        for (_, latest) in self.latest.iter_mut().filter(|(found, latest)| latest.live && in_range(found)) {
            *latest = Latest { revision: self.revision, sub: self.sub, version: 0, live: false };
            self.sub += 1;
        }
    }

    fn txn(&mut self, request: &[u8], depth: usize) {
        // etcd allows no deeper nesting either.
        if depth > 8 {
            return;
        }
        let succeeds = message::all(request, 1).all(|compare| self.compare(compare));
        for operation in message::all(request, if succeeds { 2 } else { 3 }) {
            for field in Message(operation) {
                match field {
                    (2, Value::Bytes(put)) => self.put(put),
                    (3, Value::Bytes(range)) => self.delete(range),
                    (4, Value::Bytes(txn)) => self.txn(txn, depth + 1),
                    _ => {}
                }
            }
        }
    }

    /// Evaluates a Compare (etcd `api/etcdserverpb/rpc.proto`). Kubernetes compares the revision of the last change, and the version of its
    /// compaction key. Any other comparison counts as true, because listing an extra change is better than missing one.
    fn compare(&self, compare: &[u8]) -> bool {
        let key = message::bytes(compare, 3).unwrap_or_default();
        let latest = self.latest.get(key).filter(|latest| latest.live);
        let (actual, expected) = match message::number(compare, 2) {
            0 => (latest.map_or(0, |latest| latest.version), message::number(compare, 4)),
            2 => (latest.map_or(0, |latest| latest.revision), message::number(compare, 6)),
            _ => return true,
        };
        match message::number(compare, 1) {
            0 => actual == expected,
            1 => actual > expected,
            2 => actual < expected,
            _ => actual != expected,
        }
    }
}
