//! Reads and copies the SQLite database of kine, which emulates etcd for K3s. Each write adds a row to the table `kine`, and the row's ID
//! is the revision.

use std::fs::File;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant};

use belay_facts::Digest;
use belay_journal::crash_point;
use belay_objects::Newest;
use rusqlite::backup::{Backup, StepResult};
use rusqlite::limits::Limit;
use rusqlite::types::ValueRef;
use rusqlite::{Connection, OpenFlags};
use sha2::{Digest as _, Sha256};

use crate::datastore::bootstrap::Row;

/// The latest row of each key that is live. Kine keeps history in one table, so this is the cluster's state.
const LIVE: &str = "FROM kine k JOIN (SELECT MAX(id) AS id FROM kine GROUP BY name) m ON k.id = m.id \
    WHERE k.deleted = 0 AND k.name <> 'compact_rev_key' AND k.name NOT LIKE 'gap-%'";

/// The maximum size of a row. A kine row holds two versions of an object, and etcd limits each to 1.5 MiB. More indicates damage.
const LARGEST: i32 = 64 * 1024 * 1024;

/// A scan ends its read transaction after this many rows or bytes. After each compaction, kine waits up to 30 s for all readers,
/// and blocks all writes meanwhile.
const BATCH_ROWS: u32 = 500;
const BATCH_BYTES: usize = 1024 * 1024;

/// An error from an operation on kine's database.
#[derive(Debug, thiserror::Error)]
pub enum DatabaseError {
    #[error("the database {path} could not be opened: {source}", path = .path.display())]
    Open { path: PathBuf, source: rusqlite::Error },
    #[error("the database {path} could not be {doing}: {source}", path = .path.display())]
    Query { path: PathBuf, doing: &'static str, source: rusqlite::Error },
    #[error("the database {path} could not be synced to disk: {source}", path = .path.display())]
    Sync { path: PathBuf, source: std::io::Error },
    #[error("the database {path} stayed busy for {} s", .waited.as_secs())]
    Busy { path: PathBuf, waited: Duration },
}

impl DatabaseError {
    /// Whether SQLite has read the file, and found it damaged.
    pub(crate) fn is_damage(&self) -> bool {
        use rusqlite::ErrorCode::{DatabaseCorrupt, NotADatabase};
        matches!(self, Self::Open { source, .. } | Self::Query { source, .. } if matches!(source.sqlite_error_code(), Some(DatabaseCorrupt | NotADatabase)))
    }
}

/// Kine's SQLite database, as one connection.
#[derive(Debug)]
pub struct Database {
    connection: Connection,
    path: PathBuf,
}

impl Database {
    /// Opens the database for reading, even while K3s writes to it. May leave an empty `-wal` and a `-shm`, but never changes the content.
    ///
    /// # Errors
    /// When it cannot be opened.
    pub fn read_only(path: &Path) -> Result<Self, DatabaseError> {
        Self::open(path, OpenFlags::SQLITE_OPEN_READ_ONLY)
    }

    /// Opens the database for writing. Use this only for a copy, or for a database that K3s does not have open.
    ///
    /// # Errors
    /// When it cannot be opened or is not there.
    pub fn writable(path: &Path) -> Result<Self, DatabaseError> {
        Self::open(path, OpenFlags::SQLITE_OPEN_READ_WRITE)
    }

    fn open(path: &Path, access: OpenFlags) -> Result<Self, DatabaseError> {
        let failed = |source| DatabaseError::Open { path: path.into(), source };
        let connection = Connection::open_with_flags(path, access | OpenFlags::SQLITE_OPEN_NO_MUTEX).map_err(failed)?;
        connection.busy_timeout(Duration::from_secs(10)).map_err(failed)?;
        connection.set_limit(Limit::SQLITE_LIMIT_LENGTH, LARGEST).map_err(failed)?;
        Ok(Self { connection, path: path.into() })
    }

    fn number(&self, doing: &'static str, sql: &str) -> Result<u64, DatabaseError> {
        let failed = |source| DatabaseError::Query { path: self.path.clone(), doing, source };
        self.connection.query_row(sql, (), |row| row.get(0)).map(unsigned).map_err(failed)
    }

    /// The highest revision that was ever assigned: the highest row ID, or the counter if that row was deleted.
    ///
    /// # Errors
    /// When it is not kine's database or cannot be read.
    pub fn revision(&self) -> Result<u64, DatabaseError> {
        let rows: u64 = self.number("queried for its revision", "SELECT COALESCE(MAX(id), 0) FROM kine")?;
        let counter = self
            .number("queried for its counter", "SELECT COALESCE(MAX(seq), 0) FROM sqlite_sequence WHERE name = 'kine'")
            .unwrap_or(0);
        Ok(rows.max(counter))
    }

    /// The revision up to which the history was compacted.
    ///
    /// # Errors
    /// When it cannot be read.
    pub fn compacted(&self) -> Result<u64, DatabaseError> {
        let sql = "SELECT COALESCE(MAX(prev_revision), 0) FROM kine WHERE name = 'compact_rev_key'";
        self.number("queried for its compaction revision", sql)
    }

    /// Number of live keys, without kine's own.
    ///
    /// # Errors
    /// When it cannot be read.
    pub fn keys(&self) -> Result<u64, DatabaseError> {
        self.number("counted", &format!("SELECT COUNT(*) {LIVE}"))
    }

    /// The live value of one key.
    ///
    /// # Errors
    /// When it cannot be read.
    pub fn value(&self, key: &str) -> Result<Option<Vec<u8>>, DatabaseError> {
        let failed = |source| DatabaseError::Query { path: self.path.clone(), doing: "queried for a key", source };
        let sql = "SELECT COALESCE(value, x''), deleted FROM kine WHERE name = ?1 ORDER BY id DESC LIMIT 1";
        let mut statement = self.connection.prepare(sql).map_err(failed)?;
        let mut rows = statement.query((key,)).map_err(failed)?;
        let Some(row) = rows.next().map_err(failed)? else { return Ok(None) };
        let read = || Ok((row.get::<_, Vec<u8>>(0)?, row.get::<_, i64>(1)? == 0));
        let (value, live) = read().map_err(failed)?;
        Ok(live.then_some(value))
    }

    /// Every live key below `prefix`, which ends with `/`, with its value.
    ///
    /// # Errors
    /// When it cannot be read.
    pub(crate) fn below(&self, prefix: &str) -> Result<Vec<Row>, DatabaseError> {
        let failed = |source| DatabaseError::Query { path: self.path.clone(), doing: "queried for keys", source };
        // `0` follows `/` in ASCII, so this range query can use the index.
        let end = format!("{}0", prefix.trim_end_matches('/'));
        let sql = "SELECT name, COALESCE(value, x'') FROM kine k JOIN (SELECT MAX(id) AS id FROM kine \
            WHERE name >= ?1 AND name < ?2 GROUP BY name) m ON k.id = m.id WHERE k.deleted = 0";
        let mut statement = self.connection.prepare(sql).map_err(failed)?;
        let rows = statement.query_map((prefix, &end), |row| Ok((row.get(0)?, row.get(1)?))).map_err(failed)?;
        rows.collect::<Result<_, _>>().map_err(failed)
    }

    /// Returns `ok` or the first errors, or `None` if the check exceeds `within`. Does not compare indexes with tables.
    ///
    /// # Errors
    /// When the check itself cannot run.
    pub fn quick_check(&self, within: Duration) -> Result<Option<String>, DatabaseError> {
        self.check("PRAGMA quick_check(5)", within)
    }

    /// As [`Self::quick_check`], with everything that SQLite can check.
    ///
    /// # Errors
    /// When the check itself cannot run.
    pub fn integrity_check(&self, within: Duration) -> Result<Option<String>, DatabaseError> {
        self.check("PRAGMA integrity_check(5)", within)
    }

    fn check(&self, pragma: &str, within: Duration) -> Result<Option<String>, DatabaseError> {
        let failed = |source| DatabaseError::Query { path: self.path.clone(), doing: "checked", source };
        let interrupt = self.connection.get_interrupt_handle();
        let (done, waiting) = mpsc::channel::<()>();
        let timer = thread::spawn(move || {
            if waiting.recv_timeout(within) == Err(mpsc::RecvTimeoutError::Timeout) {
                interrupt.interrupt();
            }
        });
        let lines = self.connection.prepare(pragma).and_then(|mut statement| {
            statement.query_map((), |row| row.get::<_, String>(0))?.collect::<Result<Vec<_>, _>>()
        });
        drop(done);
        let _ = timer.join();
        match lines {
            Ok(lines) => Ok(Some(lines.join("; "))),
            Err(error) if error.sqlite_error_code() == Some(rusqlite::ErrorCode::OperationInterrupted) => Ok(None),
            Err(error) if error.sqlite_error_code() == Some(rusqlite::ErrorCode::DatabaseCorrupt) => {
                Ok(Some(error.to_string()))
            }
            Err(error) => Err(failed(error)),
        }
    }

    /// Calls `each` with name and value of every live key, in key order.
    ///
    /// # Errors
    /// If it cannot be read completely.
    pub(crate) fn each_live(&self, mut each: impl FnMut(&[u8], &[u8])) -> Result<(), DatabaseError> {
        let failed = |source| DatabaseError::Query { path: self.path.clone(), doing: "read", source };
        // Sorting the values too would write them all to a temporary file, and hold hundreds of them in memory.
        let sql = format!("SELECT k.id {LIVE} ORDER BY k.name");
        let mut ids = self.connection.prepare(&sql).map_err(failed)?;
        let sql = "SELECT CAST(name AS BLOB), COALESCE(value, x'') FROM kine WHERE id = ?1";
        let mut by_id = self.connection.prepare(sql).map_err(failed)?;
        for id in ids.query_map((), |row| row.get::<_, i64>(0)).map_err(failed)? {
            let give = |row: &rusqlite::Row<'_>| {
                let bytes = |column| row.get_ref(column).map(|value| value.as_bytes_or_null().ok().flatten());
                each(bytes(0)?.unwrap_or_default(), bytes(1)?.unwrap_or_default());
                Ok(())
            };
            by_id.query_row((id.map_err(failed)?,), give).map_err(failed)?;
        }
        Ok(())
    }

    /// Calls `each` with every live key and its value, newest change first. While K3s writes, the values may be from different revisions.
    ///
    /// Scans the table once in reverse order, so the first row of each key is its current state. Querying SQLite for the newest row of each
    /// key takes several times as long.
    ///
    /// # Errors
    /// If it cannot be read completely.
    pub fn each_newest(&self, each: &mut dyn FnMut(&[u8], &[u8])) -> Result<(), DatabaseError> {
        let failed = |source| DatabaseError::Query { path: self.path.clone(), doing: "read", source };
        // Every page is read once, so a page cache that fits into the CPU cache is faster than a large one.
        self.connection.pragma_update(None, "cache_size", 64).map_err(failed)?;
        let last: i64 =
            self.connection.query_row("SELECT COALESCE(MAX(id), 0) FROM kine", (), |row| row.get(0)).map_err(failed)?;
        let mut newest = Newest::default();
        self.scan_down(i64::MIN..last.saturating_add(1), &mut newest, each).map_err(failed)?;
        // A key may have changed meanwhile, and a compaction may have removed its earlier row before the scan reached it.
        self.scan_down(last.saturating_add(1)..i64::MAX, &mut newest, each).map_err(failed)
    }

    /// Calls `each` only between two transactions.
    fn scan_down(
        &self,
        mut ids: Range<i64>,
        newest: &mut Newest,
        each: &mut dyn FnMut(&[u8], &[u8]),
    ) -> rusqlite::Result<()> {
        let sql = "SELECT name, deleted, value, id FROM kine WHERE id >= ?1 AND id < ?2 ORDER BY id DESC LIMIT ?3";
        let mut statement = self.connection.prepare(sql)?;
        loop {
            let end = ids.end;
            let mut batch = Vec::new();
            let mut size = 0;
            let mut rows = statement.query((ids.start, end, BATCH_ROWS))?;
            while size < BATCH_BYTES
                && let Some(row) = rows.next()?
            {
                let bytes = |column| {
                    row.get_ref(column).map(|value| value.as_bytes_or_null().ok().flatten().unwrap_or_default())
                };
                let (name, value) = (bytes(0)?, bytes(2)?);
                size += value.len();
                ids.end = ids.end.min(row.get(3)?);
                if newest.is_first(name) && row.get_ref(1)? == ValueRef::Integer(0) {
                    batch.push((name.to_vec(), value.to_vec()));
                }
            }
            drop(rows);
            batch.iter().for_each(|(name, value)| each(name, value));
            if ids.end == end {
                return Ok(());
            }
        }
    }

    /// A digest of all live keys and values in key order, each prefixed with its length.
    ///
    /// # Errors
    /// If it cannot be read completely.
    pub fn root(&self) -> Result<Digest, DatabaseError> {
        let mut hasher = Sha256::new();
        self.each_live(|name, value| {
            for part in [name, value] {
                hasher.update((part.len() as u64).to_be_bytes());
                hasher.update(part);
            }
        })?;
        Ok(Digest::from_bytes(hasher.finalize().into()))
    }

    /// Calls `each` with the name of every key that has a row, the revision of its latest row, and whether it is live.
    ///
    /// # Errors
    /// If it cannot be read completely.
    pub fn latest(&self, mut each: impl FnMut(String, u64, bool)) -> Result<(), DatabaseError> {
        let failed = |source| DatabaseError::Query { path: self.path.clone(), doing: "read", source };
        // SQLite gives the bare column of the row that has the maximum.
        let mut statement =
            self.connection.prepare("SELECT name, MAX(id), deleted FROM kine GROUP BY name").map_err(failed)?;
        let mut rows = statement.query(()).map_err(failed)?;
        while let Some(row) = rows.next().map_err(failed)? {
            let read = || Ok((row.get(0)?, unsigned(row.get(1)?), row.get::<_, i64>(2)? == 0));
            let (name, revision, live) = read().map_err(failed)?;
            each(name, revision, live);
        }
        Ok(())
    }

    /// Copies this database to a new file in one pass, so that the copy is consistent even while K3s writes.
    ///
    /// # Errors
    /// When it stays busy for `within`, or the copy cannot be written.
    pub fn copy_to(&self, path: &Path, within: Duration) -> Result<(), DatabaseError> {
        let failed = |source| DatabaseError::Query { path: path.into(), doing: "written", source };
        let mut copy = create_unsynced(path).map_err(failed)?;
        let not_synced = |source| DatabaseError::Sync { path: path.into(), source };
        // Only a file descriptor that was open during the writes is guaranteed to report their failure.
        let file = File::open(path).map_err(not_synced)?;
        let begun = Instant::now();
        {
            let backup = Backup::new(&self.connection, &mut copy).map_err(failed)?;
            loop {
                match backup.step(-1).map_err(failed)? {
                    StepResult::Done => break,
                    _ if begun.elapsed() >= within => {
                        return Err(DatabaseError::Busy { path: self.path.clone(), waited: within });
                    }
                    _ => thread::sleep(Duration::from_millis(50)),
                }
            }
        }
        // Make the copy a single file without `-wal` and `-shm`, because a stored copy is opened read-only.
        copy.query_row("PRAGMA journal_mode = DELETE", (), |_| Ok(())).map_err(failed)?;
        copy.close().map_err(|(_, source)| failed(source))?;
        file.sync_all().and_then(|()| belay_journal::durable::sync_parent(path)).map_err(not_synced)
    }

    /// Makes the database continue after `revision`, by inserting the row that kine itself uses to fill a gap, and checkpoints the log.
    /// Does nothing if the revision is already that high.
    ///
    /// # Errors
    /// When it cannot be written or made durable.
    pub fn raise_revision(self, revision: u64) -> Result<(), DatabaseError> {
        let doing = "raised to a later revision";
        let failed = |source| DatabaseError::Query { path: self.path.clone(), doing, source };
        if self.revision()? < revision {
            let id = i64::try_from(revision).unwrap_or(i64::MAX);
            let sql = "INSERT INTO kine(id, name, created, deleted, create_revision, prev_revision, lease, value, \
                old_value) VALUES(?1, ?2, 0, 1, 0, 0, 0, NULL, NULL)";
            self.connection.execute(sql, (id, format!("gap-{revision}"))).map_err(failed)?;
            crash_point(format_args!("raised the revision"));
        }
        self.connection.query_row("PRAGMA wal_checkpoint(TRUNCATE)", (), |_| Ok(())).map_err(failed)?;
        let path = self.path.clone();
        self.connection.close().map_err(|(_, source)| DatabaseError::Query { path: path.clone(), doing, source })?;
        sync(&path)
    }
}

/// SQLite would keep its read transaction on the original open while it syncs a backup. After each compaction, kine waits up to
/// 30 s for such a reader, and blocks all writes meanwhile. So the caller syncs the copy afterwards.
fn create_unsynced(path: &Path) -> rusqlite::Result<Connection> {
    let copy = Connection::open(path)?;
    copy.pragma_update(None, "synchronous", "OFF")?;
    Ok(copy)
}

/// SQLite's integers are signed; revisions and counts never are.
fn unsigned(number: i64) -> u64 {
    u64::try_from(number).unwrap_or(0)
}

fn sync(path: &Path) -> Result<(), DatabaseError> {
    let sync = || {
        File::open(path)?.sync_all()?;
        belay_journal::durable::sync_parent(path)
    };
    sync().map_err(|source| DatabaseError::Sync { path: path.into(), source })
}

#[cfg(test)]
mod tests;
