//! Reads and verifies journals, without taking their lock.

use std::fs::File;
use std::io::{BufRead as _, BufReader};
use std::path::{Path, PathBuf};

use belay_facts::{Coordinator, Life, Mutant, mutated};
use serde::de::{DeserializeOwned, IgnoredAny};

use crate::line::{self, Damage, NO_PREVIOUS};
use crate::{Disk, JournalError, LocalDisk, lock};

/// A record of a journal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record<T> {
    /// The sequence number: from 1, without gaps.
    pub seq: u64,
    /// SHA-256 of the line, 64 hexadecimal digits.
    pub hash: String,
    pub body: T,
}

/// How a journal ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tail {
    Clean,
    /// The last line is incomplete, so its record was never acknowledged. Opening the journal cuts it off.
    Torn {
        /// The offset at which the incomplete line begins.
        at: u64,
        bytes: u64,
    },
}

/// A summary of a journal without damage.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Verified {
    pub records: u64,
    /// The hash of the last record; 64 zeros if there is none.
    pub last: String,
    pub tail: Tail,
}

/// Reads a journal. Another process may be writing it at the same time.
///
/// # Errors
/// If the file cannot be read, or a record is damaged or not a `T`. The error names the record.
pub fn read<T: DeserializeOwned>(path: &Path) -> Result<(Vec<Record<T>>, Tail), JournalError> {
    read_on(&LocalDisk, path)
}

/// Reads only the first record. `None` if there is none, or if it cannot be read.
#[must_use]
pub fn read_first<T: DeserializeOwned>(path: &Path) -> Option<T> {
    let mut line = Vec::new();
    BufReader::new(File::open(path).ok()?).read_until(b'\n', &mut line).ok()?;
    read_bytes(path, &line).ok()?.0.pop().map(|record| record.body)
}

/// Like [`read`], on any disk.
///
/// # Errors
/// The same as for [`read`].
pub fn read_on<T: DeserializeOwned>(disk: &impl Disk, path: &Path) -> Result<(Vec<Record<T>>, Tail), JournalError> {
    let bytes = disk.read(path).map_err(|source| JournalError::Read { path: path.into(), source })?;
    read_bytes(path, &bytes)
}

/// Like [`read`] for a journal that is already in memory, such as one from another machine. `path` is only used in
/// errors.
///
/// # Errors
/// If a record is damaged or not a `T`. The error names the record.
pub fn read_bytes<T: DeserializeOwned>(path: &Path, bytes: &[u8]) -> Result<(Vec<Record<T>>, Tail), JournalError> {
    read_bytes_by(path, bytes, |json| serde_json::from_slice(json))
}

/// Like [`read_bytes`], with a function that parses the body of each record. With it, a caller can accept records of
/// types that it does not know.
///
/// # Errors
/// If a record is damaged or `body` fails. The error names the record.
pub fn read_bytes_by<T>(
    path: &Path,
    bytes: &[u8],
    body: impl Fn(&[u8]) -> Result<T, serde_json::Error>,
) -> Result<(Vec<Record<T>>, Tail), JournalError> {
    let mut records = Vec::new();
    let verified = check_records(path, bytes, |seq, hash, json| {
        records.push(Record { seq, hash: hash.to_owned(), body: body(json.as_bytes())? });
        Ok(())
    })?;
    Ok((records, verified.tail))
}

/// Checks the form, checksum, sequence number and previous hash of every record.
///
/// # Errors
/// If the file cannot be read or is damaged. The error names the first damaged record.
pub fn verify(path: &Path) -> Result<Verified, JournalError> {
    verify_on(&LocalDisk, path)
}

/// Like [`verify`], on any disk.
///
/// # Errors
/// The same as for [`verify`].
pub fn verify_on(disk: &impl Disk, path: &Path) -> Result<Verified, JournalError> {
    let bytes = disk.read(path).map_err(|source| JournalError::Read { path: path.into(), source })?;
    check_records(path, &bytes, |_, _, json| serde_json::from_slice::<IgnoredAny>(json.as_bytes()).map(|_| ()))
}

/// Checks all records of a journal in order, and calls `each` with the sequence number, the hash and the JSON of each.
fn check_records(
    path: &Path,
    bytes: &[u8],
    mut each: impl FnMut(u64, &str, &str) -> Result<(), serde_json::Error>,
) -> Result<Verified, JournalError> {
    let mut previous = NO_PREVIOUS.to_owned();
    let mut seq = 0;
    let mut at = 0;
    for line in bytes.split_inclusive(|&byte| byte == b'\n') {
        let damage = |damage| JournalError::Damaged { path: path.into(), record: seq + 1, damage };
        let end = at + line.len() as u64;
        let torn = Tail::Torn { at, bytes: line.len() as u64 };
        let is_last = end == bytes.len() as u64;
        if is_last && line::has_unwritten_sector(line, at) {
            return Ok(Verified { records: seq, last: previous, tail: torn });
        }
        let Some(text) = line.strip_suffix(b"\n") else {
            if !line::is_torn(line) {
                return Err(damage(Damage::Form));
            }
            return Ok(Verified { records: seq, last: previous, tail: torn });
        };
        let parsed = line::parse(text).map_err(damage)?;
        if parsed.seq != seq + 1 {
            return Err(damage(Damage::Sequence));
        }
        if parsed.previous != previous && !mutated(Mutant::IgnoreChain) {
            return Err(damage(Damage::Chain));
        }
        let hash = line::hash(text);
        each(parsed.seq, &hash, parsed.json).map_err(|_| damage(Damage::Json))?;
        seq = parsed.seq;
        previous = hash;
        at = end;
    }
    Ok(Verified { records: seq, last: previous, tail: Tail::Clean })
}

/// Whether a process has the journal open for writing, according to the holder that its lock file names.
#[must_use]
pub fn is_held(path: &Path) -> bool {
    let (_, holder_state) = holder(path);
    matches!(holder_state, Life::Lives | Life::Paused)
}

/// The process that last opened the journal for writing, and whether it is still running.
#[must_use]
pub fn holder(path: &Path) -> (Option<Coordinator>, Life) {
    lock::holder(&lock_path(path))
}

/// Takes the lock of a journal, which is a file beside it.
pub(crate) fn take_lock<D: Disk>(disk: &D, path: &Path) -> Result<D::Lock, JournalError> {
    Ok(disk.lock(&lock_path(path))?)
}

fn lock_path(path: &Path) -> PathBuf {
    let mut name = path.file_name().unwrap_or_default().to_owned();
    name.push(".lock");
    path.with_file_name(name)
}
