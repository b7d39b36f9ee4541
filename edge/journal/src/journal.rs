//! Writes a journal. A record counts as *acknowledged* once [`Journal::append`] has returned `Ok`, and then survives a power cut.
//! The `mutated(…)` branches are deliberate bugs that only test builds can enable, to show that the tests detect them.

use std::io;
use std::path::{Path, PathBuf};

use belay_facts::{ErrorCode, Mutant, mutated};
use serde::Serialize;

use crate::line::{self, Damage, MAX_RECORD, NO_PREVIOUS};
use crate::recorder::wrote;
use crate::{Disk, DiskFile as _, Durable, LocalDisk, LockError, Tail, reader};

/// If this environment variable holds a number N, a test build kills itself after it has appended N records. Notes do not count, because
/// their number varies between runs.
pub const CRASH_AFTER_RECORD: &str = "BELAY_CRASH_AFTER_RECORD";

/// This environment variable holds a sequence number: from that record on, a test build fails to write the journal,
/// like a broken disk.
pub const FAIL_AT_RECORD: &str = "BELAY_FAIL_AT_RECORD";

/// An append-only journal that only this process can write, because it holds the journal's lock.
#[derive(Debug)]
pub struct Journal<D: Disk = LocalDisk> {
    disk: D,
    file: D::File,
    path: PathBuf,
    records: u64,
    /// The hash of the last record.
    last: String,
    /// Set after a write or an fsync has failed. The state on disk is then unknown, and a later fsync could succeed even though data was
    /// lost.
    poisoned: bool,
    #[cfg(feature = "crash-points")]
    crash_after: Option<u64>,
    #[cfg(feature = "crash-points")]
    fail_at: Option<u64>,
    _lock: D::Lock,
}

/// An error from a journal operation.
#[derive(Debug, thiserror::Error)]
pub enum JournalError {
    #[error("the journal {path} could not be created: {source}", path = .path.display())]
    Create { path: PathBuf, source: io::Error },
    #[error("the journal {path} could not be read: {source}", path = .path.display())]
    Read { path: PathBuf, source: io::Error },
    #[error("record {record} of the journal {path} is damaged: {damage}", path = .path.display())]
    Damaged { path: PathBuf, record: u64, damage: Damage },
    #[error("the journal is in use: {0}")]
    Locked(#[from] LockError),
    #[error("the incomplete last line of the journal {path} could not be truncated: {source}", path = .path.display())]
    Cut { path: PathBuf, source: io::Error },
    #[error("record {record} of the journal {path} could not be synced to disk: {source}", path = .path.display())]
    Append { path: PathBuf, record: u64, source: io::Error },
    #[error("an earlier write to the journal {path} failed, so this process writes nothing more to it", path = .path.display())]
    Poisoned { path: PathBuf },
    #[error("a record of {bytes} bytes is longer than the limit of {MAX_RECORD}")]
    TooLong { bytes: usize },
    #[error("a record cannot be written as JSON: {0}")]
    Json(#[from] serde_json::Error),
}

impl JournalError {
    #[must_use]
    pub fn code(&self) -> ErrorCode {
        match self {
            Self::Create { source, .. }
            | Self::Read { source, .. }
            | Self::Cut { source, .. }
            | Self::Append { source, .. } => ErrorCode::of_io(source),
            Self::Poisoned { .. } => ErrorCode::IoError,
            Self::Damaged { .. } => ErrorCode::StateDamaged,
            Self::Locked(LockError::Held { .. }) => ErrorCode::Busy,
            Self::Locked(LockError::Open { source, .. }) => ErrorCode::of_io(source),
            Self::TooLong { .. } | Self::Json(..) => ErrorCode::Internal,
        }
    }

    /// Whether the only problem was a full disk.
    #[must_use]
    pub fn is_full_disk(&self) -> bool {
        matches!(self, Self::Append { source, .. } if ErrorCode::of_io(source) == ErrorCode::DiskFull)
    }
}

impl Journal {
    /// Creates a new journal with mode 0600 and syncs its directory, which must exist.
    ///
    /// # Errors
    /// If the journal exists already, is in use, or cannot be synced.
    pub fn create(path: &Path) -> Result<Self, JournalError> {
        Self::create_on(LocalDisk, path)
    }

    /// Opens a journal for appending. Takes its lock, verifies every record, and cuts off an incomplete last line.
    ///
    /// # Errors
    /// If the journal is in use or damaged. The error names the holder or the damaged record.
    pub fn open_exclusive(path: &Path) -> Result<Self, JournalError> {
        Self::open_exclusive_on(LocalDisk, path)
    }
}

impl<D: Disk> Journal<D> {
    /// Like [`Journal::create`], on any disk.
    ///
    /// # Errors
    /// The same as for [`Journal::create`].
    pub fn create_on(disk: D, path: &Path) -> Result<Self, JournalError> {
        let create = |source| JournalError::Create { path: path.into(), source };
        let lock = reader::take_lock(&disk, path)?;
        let mut file = disk.create_new(path).map_err(create)?;
        file.sync_all().map_err(create)?;
        if !mutated(Mutant::SkipCreateFsync) {
            Durable(&disk).sync_parent(path).map_err(create)?;
        }
        Ok(Self::from_parts(disk, file, path, 0, NO_PREVIOUS.to_owned(), lock))
    }

    /// Like [`Journal::open_exclusive`], on any disk.
    ///
    /// # Errors
    /// The same as for [`Journal::open_exclusive`].
    pub fn open_exclusive_on(disk: D, path: &Path) -> Result<Self, JournalError> {
        let lock = reader::take_lock(&disk, path)?;
        let verified = reader::verify_on(&disk, path)?;
        let cut = |source| JournalError::Cut { path: path.into(), source };
        let mut file = disk.append_to(path).map_err(cut)?;
        if let Tail::Torn { at, .. } = verified.tail
            && !mutated(Mutant::KeepTornTail)
        {
            let at = if mutated(Mutant::CutAcknowledged) { line_before(&disk, path, at) } else { at };
            file.set_len(at).map_err(cut)?;
        }
        // A killed process may have left a complete last line that is not on the disk yet, and no later record may get
        // there before it. A sync alone does not ensure that: if an fsync of the killed process failed, the kernel
        // marked the pages as clean and will never write them. So write all bytes again.
        let bytes = disk.read(path).map_err(cut)?;
        disk.rewrite(path, &bytes).map_err(cut)?;
        Durable(&disk).sync_parent(path).map_err(cut)?;
        Ok(Self::from_parts(disk, file, path, verified.records, verified.last, lock))
    }

    /// Makes the journal usable again after an append failed because the disk was full. Call it once space has been freed. The lock is held
    /// throughout. Any incomplete line of the failed record is truncated, because that record was never acknowledged.
    ///
    /// # Errors
    /// If the file does not contain exactly the acknowledged records.
    pub fn reopen(&mut self) -> Result<(), JournalError> {
        let cut = |source| JournalError::Cut { path: self.path.clone(), source };
        let verified = reader::verify_on(&self.disk, &self.path)?;
        if verified.records != self.records {
            return Err(JournalError::Poisoned { path: self.path.clone() });
        }
        if let Tail::Torn { at, .. } = verified.tail {
            self.file.set_len(at).map_err(cut)?;
        }
        self.file.sync_all().map_err(cut)?;
        self.poisoned = false;
        Ok(())
    }

    fn from_parts(disk: D, file: D::File, path: &Path, records: u64, last: String, lock: D::Lock) -> Self {
        Self {
            disk,
            file,
            path: path.into(),
            records,
            last,
            poisoned: false,
            #[cfg(feature = "crash-points")]
            crash_after: std::env::var(CRASH_AFTER_RECORD).ok().and_then(|text| text.parse().ok()),
            #[cfg(feature = "crash-points")]
            fail_at: std::env::var(FAIL_AT_RECORD).ok().and_then(|text| text.parse().ok()),
            _lock: lock,
        }
    }

    /// Reads the crash point from another environment variable, so that a test can kill each process of a run
    /// separately. Does nothing in a build without the feature `crash-points`.
    #[must_use]
    pub fn crash_variable(self, variable: &str) -> Self {
        #[cfg(feature = "crash-points")]
        let this = Self { crash_after: std::env::var(variable).ok().and_then(|text| text.parse().ok()), ..self };
        #[cfg(not(feature = "crash-points"))]
        let (this, _) = (self, variable);
        this
    }

    /// The number of records. This is also the sequence number of the last one.
    #[must_use]
    pub fn records(&self) -> u64 {
        self.records
    }

    /// The hash of the last record.
    #[must_use]
    pub fn last_hash(&self) -> &str {
        &self.last
    }

    #[must_use]
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Appends one record and returns its sequence number. After `Ok` the record survives a power cut.
    ///
    /// # Errors
    /// After an I/O error, the journal refuses all further records. The page cache may have dropped data that it could not write, so a
    /// later successful fsync would guarantee nothing (known as "fsyncgate").
    pub fn append<T: Serialize>(&mut self, body: &T) -> Result<u64, JournalError> {
        if self.poisoned {
            return Err(JournalError::Poisoned { path: self.path.clone() });
        }
        let json = serde_json::to_string(body)?;
        if json.len() > MAX_RECORD {
            return Err(JournalError::TooLong { bytes: json.len() });
        }
        let seq = self.records + 1;
        let line = line::render(seq, &self.last, &json);
        #[cfg(feature = "crash-points")]
        let name = crate::crash_point::record_name(&json);
        #[cfg(feature = "crash-points")]
        crate::crash_point(format_args!("before {name}"));
        let written = self.file.write_all(line.as_bytes()).and_then(|()| self.sync());
        #[cfg(feature = "crash-points")]
        let written = written.and_then(|()| self.fail_here(seq));
        if let Err(source) = written {
            self.poisoned = true;
            return Err(JournalError::Append { path: self.path.clone(), record: seq, source });
        }
        wrote(format_args!("record {json}"));
        self.records = seq;
        self.last = line::hash(line.trim_end_matches('\n').as_bytes());
        #[cfg(feature = "crash-points")]
        crate::crash_point(format_args!("after {name}"));
        #[cfg(feature = "crash-points")]
        if name != "note" {
            self.crash_here();
        }
        Ok(seq)
    }

    /// Simulates a disk that fails from this record on. As with a real failure, the record may or may not be on the
    /// disk.
    #[cfg(feature = "crash-points")]
    fn fail_here(&self, seq: u64) -> io::Result<()> {
        if self.fail_at.is_some_and(|at| seq >= at) { Err(rustix::io::Errno::IO.into()) } else { Ok(()) }
    }

    fn sync(&mut self) -> io::Result<()> {
        if mutated(Mutant::SkipRecordFsync) {
            return Ok(());
        }
        let synced = self.file.sync_data();
        if mutated(Mutant::RetryFsync) { synced.or_else(|_| self.file.sync_data()) } else { synced }
    }

    /// Kills the process if this was the record of its crash point. Counts the records that this process has appended,
    /// not those in the file, so `resume` starts again at 1.
    #[cfg(feature = "crash-points")]
    fn crash_here(&self) {
        use std::sync::atomic::{AtomicU64, Ordering};
        static WRITTEN: AtomicU64 = AtomicU64::new(0);
        let written = WRITTEN.fetch_add(1, Ordering::SeqCst) + 1;
        if self.crash_after == Some(written) {
            let _ = rustix::process::kill_process(rustix::process::getpid(), rustix::process::Signal::KILL);
        }
    }
}

/// The offset of the last complete line before `at`. [`Mutant::CutAcknowledged`] loses that line.
fn line_before(disk: &impl Disk, path: &Path, at: u64) -> u64 {
    let bytes = disk.read(path).unwrap_or_default();
    let end = usize::try_from(at).unwrap_or(0).saturating_sub(1);
    let line = bytes.get(..end).unwrap_or_default().iter().rposition(|byte| *byte == b'\n');
    line.map_or(0, |newline| newline as u64 + 1)
}
