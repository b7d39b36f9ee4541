use std::fs::{self, File, OpenOptions, TryLockError};
use std::io;
use std::os::unix::fs::{FileExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};

use belay_facts::{Coordinator, Life};

use crate::process;

/// An exclusive lock on a file, held until it is dropped or its process ends. The file names the holder.
#[derive(Debug)]
pub struct Lock {
    file: File,
}

/// Why a lock could not be taken.
#[derive(Debug, thiserror::Error)]
pub enum LockError {
    #[error("{path} is locked by process {holder}", path = .path.display())]
    Held { path: PathBuf, holder: String },
    #[error("the lock {path} could not be opened: {source}", path = .path.display())]
    Open { path: PathBuf, source: io::Error },
}

impl Lock {
    /// Takes the lock without waiting.
    ///
    /// # Errors
    /// `Held` if another process, or another part of this one, has the lock.
    pub fn try_take(path: &Path) -> Result<Self, LockError> {
        let open = |source| LockError::Open { path: path.into(), source };
        let file = OpenOptions::new().create(true).truncate(false).read(true).write(true).mode(0o600).open(path);
        // On a read-only file system, an existing lock file can still be locked.
        let (file, read_only) = match file {
            Err(error) if error.kind() == io::ErrorKind::ReadOnlyFilesystem => {
                (File::open(path).map_err(|_| open(error))?, true)
            }
            file => (file.map_err(open)?, false),
        };
        match file.try_lock() {
            Ok(()) => {}
            Err(TryLockError::WouldBlock) => {
                let text = fs::read_to_string(path).unwrap_or_default();
                let holder = text.lines().next().filter(|pid| !pid.is_empty()).unwrap_or("(unknown)").to_owned();
                return Err(LockError::Held { path: path.into(), holder });
            }
            Err(TryLockError::Error(source)) => return Err(open(source)),
        }
        if read_only {
            return Ok(Self { file });
        }
        // The kernel enforces the lock. The text only tells users and `holder` which process holds it.
        let process = serde_json::to_string(&process::this_process()).unwrap_or_default();
        let text = format!("{}\n{process}\n", std::process::id());
        file.set_len(0).and_then(|()| file.write_all_at(text.as_bytes(), 0)).map_err(open)?;
        Ok(Self { file })
    }
}

/// Reads who last took a lock, and whether that process is still running. Does not take the lock.
#[must_use]
pub fn holder(path: &Path) -> (Option<Coordinator>, Life) {
    let text = fs::read_to_string(path).unwrap_or_default();
    let last_holder: Option<Coordinator> =
        text.lines().nth(1).and_then(|line| serde_json::from_slice(line.as_bytes()).ok());
    let life = last_holder.as_ref().map_or(Life::Unknown, |holder| process::life(holder, Path::new("/proc")));
    (last_holder, life)
}

impl Drop for Lock {
    fn drop(&mut self) {
        // Closing the file is not enough. If another thread has just forked a child, the child has the same open file,
        // and with it the lock, until it calls exec.
        let _ = self.file.unlock();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_dropped_lock_is_free_although_another_descriptor_is_open() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("lock");
        let lock = Lock::try_take(&path).unwrap();
        assert!(matches!(Lock::try_take(&path), Err(LockError::Held { .. })));
        // A forked child has such a descriptor.
        let _inherited = lock.file.try_clone().unwrap();
        drop(lock);
        Lock::try_take(&path).unwrap();
    }
}
