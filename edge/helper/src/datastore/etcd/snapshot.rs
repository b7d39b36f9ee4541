//! Takes a snapshot of a running etcd with the K3s command, and verifies the checksum in its trailer.

use std::fs::{self, File};
use std::io::{self, Read as _, Write as _};
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::{Duration, Instant};

use belay_journal::durable;
use belay_wire::Fault;
use rustix::fs::{FlockOperation, Mode, OFlags, fdatasync, flock, open};
use sha2::{Digest as _, Sha256};

use super::DATABASE;
use super::store::{Store, StoreError};
use crate::facts::discovery::Installation;
use crate::files::command::run_checked;
use crate::files::fault::{Attempt as _, failed};
use crate::files::tree_copy::copy_file;

pub(super) const TRAILER: u64 = 32;
const DELETE_TIMEOUT: Duration = Duration::from_secs(20);
/// The default server address of the K3s command. Older versions have no option to change it.
const DEFAULT_ADDRESS: &str = "127.0.0.1:6443";
/// The interval between checks for the snapshot file.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The K3s command times out after two minutes, but the server continues to take the snapshot (`pkg/cli/etcdsnapshot`).
const COMMAND_TIMEOUT: Duration = Duration::from_secs(110);
const SYNC_INTERVAL: Duration = Duration::from_millis(100);

/// Where K3s may write a snapshot that Belay requests.
pub(crate) struct SnapshotDirs {
    data_dir: PathBuf,
    /// With `etcd-snapshot-restrictions`, K3s may ignore the request and use its own directory (k3s-io/k3s#14678). Without that
    /// setting Belay never looks there, because it may be a share that does not respond.
    enforced: Option<PathBuf>,
}

impl SnapshotDirs {
    pub(crate) fn of(found: &Installation) -> Self {
        let is_restricted = found.config.last("etcd-snapshot-restrictions").is_some();
        let configured = found.config.last("etcd-snapshot-dir").map(|dir| found.data_dir.join("server").join(dir));
        Self { data_dir: found.data_dir.clone(), enforced: if is_restricted { configured } else { None } }
    }

    fn requested(&self) -> PathBuf {
        self.data_dir.join("server/db/snapshots")
    }
}

/// Asks the running server for a snapshot named after the run, and moves it to `to`.
///
/// The snapshot is uncompressed regardless of the configuration (K3s cannot restore its own compressed snapshots), is not uploaded to S3,
/// and has a name that no retention policy counts. The data directory is passed in the environment, because a Belay command line must never
/// look like that of a server.
pub(crate) fn save(
    k3s: (&Path, &SnapshotDirs),
    address: &str,
    run: &str,
    to: &Path,
    within: Duration,
) -> Result<(), Fault> {
    save_with(k3s, address, run, to, (within, COMMAND_TIMEOUT))
}

/// Like `save`, with the timeout of the K3s command as a parameter.
fn save_with(
    (binary, dirs): (&Path, &SnapshotDirs),
    address: &str,
    run: &str,
    to: &Path,
    (within, command_timeout): (Duration, Duration),
) -> Result<(), Fault> {
    let (data_dir, dir) = (&dirs.data_dir, dirs.requested());
    let name = format!("belay-{run}");
    let old_snapshots = named(dirs, &name);
    let run_k3s = |arguments: &[&str], within| {
        let mut command = Command::new(binary);
        command.args(["etcd-snapshot"]).args(arguments).args(["--etcd-s3=false"]);
        command.arg(format!("--etcd-snapshot-dir={}", dir.display())).env("K3S_DATA_DIR", data_dir);
        if address != DEFAULT_ADDRESS {
            command.arg(format!("--etcd-server=https://{address}"));
        }
        run_checked(&mut command, within)
    };
    let new_snapshot = || named(dirs, &name).into_iter().find(|path| !old_snapshots.contains(path));
    let started_at = Instant::now();
    let saved = with_early_syncs(dirs, &name, || {
        let saved = run_k3s(&["save", "--name", &name, "--etcd-snapshot-compress=false"], within);
        if saved.is_err() && started_at.elapsed() >= command_timeout {
            while new_snapshot().is_none() && started_at.elapsed() < within {
                thread::sleep(POLL_INTERVAL);
            }
        }
        saved
    });
    let new_snapshot = new_snapshot();
    if new_snapshot.is_none() {
        saved.attempt(|| "the datastore could not be backed up (`k3s etcd-snapshot save`)")?;
    }
    let new_snapshot = new_snapshot.ok_or_else(|| {
        // K3s reports success even if it could not write the snapshot (`pkg/etcd/snapshot.go`). The reason is only in its log.
        failed(format!(
            "`k3s etcd-snapshot save` wrote no snapshot to {}; check the free disk space and the K3s log",
            dirs.enforced.as_ref().unwrap_or(&dir).display()
        ))
    })?;
    // Copying competes with etcd for the disk, so copy only if a hard link fails, as it does across file systems.
    fs::hard_link(&new_snapshot, to)
        .or_else(|_| copy_file(&new_snapshot, to))
        .attempt(|| format!("the snapshot {} could not be copied", new_snapshot.display()))?;
    // From here on, only the stored copy matters. K3s keeps an object for each snapshot, so ask K3s to delete it. If that fails, the only
    // consequence is a leftover file.
    for path in named(dirs, &name) {
        let file = path.file_name().unwrap_or_default().to_string_lossy();
        let _ = run_k3s(&["delete", &file], within.min(DELETE_TIMEOUT));
        let _ = fs::remove_file(&path);
    }
    let synced = File::open(to).and_then(|file| file.sync_all()).and_then(|()| durable::sync_parent(to));
    synced.attempt(|| format!("{} could not be synced to disk", to.display()))
}

/// Periodically syncs the unfinished snapshots with this name while `save` runs.
///
/// etcd's client syncs a snapshot once, at its end (`client/v3/snapshot/v3_snapshot.go`). etcd's own syncs, and with them the
/// API, would wait behind the whole file. Errors are ignored here, because that last sync reports them too.
fn with_early_syncs<T>(dirs: &SnapshotDirs, name: &str, save: impl FnOnce() -> T) -> T {
    thread::scope(|scope| {
        let (_saving, ended) = mpsc::channel::<()>();
        let _ = thread::Builder::new().spawn_scoped(scope, move || {
            while ended.recv_timeout(SYNC_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                for path in starting_with(dirs, name).filter(|path| is_unfinished(path)) {
                    let _ = open(&path, OFlags::NONBLOCK | OFlags::CLOEXEC, Mode::empty()).and_then(fdatasync);
                }
            }
        });
        save()
    })
}

/// Copies the database of a stopped server to `to`, in snapshot format. `None` if another process has it open.
///
/// The last writes before a power cut may exist only in the log. This copy does not include them; a rollback copy does.
pub(crate) fn save_stopped(server: &Path, to: &Path) -> Option<Result<(), Fault>> {
    let database = server.join(DATABASE);
    let file = File::open(&database).ok()?;
    // Take the same lock as etcd. It is released when the file is closed.
    flock(&file, FlockOperation::NonBlockingLockExclusive).ok()?;
    let what = || format!("{} could not be copied to {}", database.display(), to.display());
    let copy = || {
        Store::open(&database).and_then(|store| store.check()).attempt(what)?;
        copy_file(&database, to).attempt(what)?;
        let mut hasher = Sha256::new();
        io::copy(&mut File::open(to).attempt(what)?, &mut HashInto(&mut hasher)).attempt(what)?;
        let mut copied = File::options().append(true).open(to).attempt(what)?;
        copied.write_all(&hasher.finalize()).and_then(|()| copied.sync_all()).attempt(what)?;
        durable::sync_parent(to).attempt(what)
    };
    Some(copy())
}

/// Removes the snapshots that an interrupted [`save`] has left. Any that remain are removed with the next snapshot of that name.
pub(crate) fn remove_left_snapshots(dirs: &SnapshotDirs, run: &str) {
    for path in named(dirs, &format!("belay-{run}")) {
        let _ = fs::remove_file(path);
    }
}

fn named(dirs: &SnapshotDirs, name: &str) -> Vec<PathBuf> {
    starting_with(dirs, name).filter(|path| !is_unfinished(path)).collect()
}

fn starting_with(dirs: &SnapshotDirs, name: &str) -> impl Iterator<Item = PathBuf> {
    let all = std::iter::once(dirs.requested()).chain(dirs.enforced.clone());
    let entries = all.flat_map(|dir| fs::read_dir(dir).into_iter().flatten().flatten());
    entries.filter(move |entry| entry.file_name().to_string_lossy().starts_with(name)).map(|entry| entry.path())
}

fn is_unfinished(path: &Path) -> bool {
    path.extension().is_some_and(|extension| extension == "part")
}

/// Verifies the SHA-256 that etcd appends to a snapshot (`etcdutl/snapshot/v3_snapshot.go`).
///
/// # Errors
/// If the snapshot cannot be read, has no trailer, or does not match its checksum.
pub fn check_trailer(path: &Path) -> Result<(), StoreError> {
    let failed = |source| StoreError::Read { path: path.into(), source };
    let snapshot = |why| StoreError::Snapshot { path: path.into(), why };
    let file = File::open(path).map_err(failed)?;
    let length = file.metadata().map_err(failed)?.len();
    let mut begin = [0; 4];
    // K3s can be asked to put its snapshots into ZIP archives.
    if file.read_at(&mut begin, 0).map_err(failed)? == 4 && begin == *b"PK\x03\x04" {
        return Err(snapshot("it is a compressed archive, and must be extracted first"));
    }
    if length < TRAILER || length % 512 != TRAILER {
        return Err(snapshot("it has no hash at its end"));
    }
    let mut hasher = Sha256::new();
    let mut content = (&file).take(length - TRAILER);
    io::copy(&mut content, &mut HashInto(&mut hasher)).map_err(failed)?;
    let mut trailer = [0; TRAILER as usize];
    (&file).read_exact(&mut trailer).map_err(failed)?;
    match hasher.finalize().as_slice() == trailer {
        true => Ok(()),
        false => Err(snapshot("its content does not match the hash at its end")),
    }
}

struct HashInto<'a>(&'a mut Sha256);

impl io::Write for HashInto<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.update(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};

    use super::*;

    /// Saves with a K3s that runs `script` in its snapshot directory.
    fn save_by(script: &str, dir: &Path, to: &Path) {
        let (binary, snapshots) = (dir.join("k3s"), dir.join("server/db/snapshots"));
        fs::create_dir_all(&snapshots).unwrap();
        let start = "#!/bin/sh -e\n[ $2 = save ] || exit 0\ncd \"$K3S_DATA_DIR/server/db/snapshots\"";
        fs::write(&binary, format!("{start}\n{script}\n")).unwrap();
        fs::set_permissions(&binary, fs::Permissions::from_mode(0o755)).unwrap();
        let dirs = SnapshotDirs { data_dir: dir.to_owned(), enforced: Some(dir.join("own")) };
        save((&binary, &dirs), DEFAULT_ADDRESS, "r1", to, Duration::from_secs(30)).unwrap();
        assert_eq!(fs::read_to_string(to).unwrap(), "whole\n");
        assert_eq!(fs::read_dir(snapshots).unwrap().count(), 0);
    }

    #[test]
    fn a_snapshot_is_not_written_twice() {
        let dir = tempfile::tempdir().unwrap();
        save_by("echo whole >$4-n1; ln $4-n1 ../original", dir.path(), &dir.path().join("stored"));
        let inode = |name| fs::metadata(dir.path().join(name)).unwrap().ino();
        assert_eq!(inode("stored"), inode("server/db/original"));
    }

    #[test]
    fn a_snapshot_is_found_and_removed_where_a_restricted_server_writes_it() {
        let dir = tempfile::tempdir().unwrap();
        save_by("cd $K3S_DATA_DIR; mkdir own; echo whole >own/$4-n1", dir.path(), &dir.path().join("stored"));
        assert_eq!(fs::read_dir(dir.path().join("own")).unwrap().count(), 0);
    }

    #[test]
    fn a_snapshot_is_copied_to_another_file_system() {
        let build = std::env::current_exe().unwrap();
        let (dir, other) =
            (tempfile::tempdir_in(build.parent().unwrap()).unwrap(), tempfile::tempdir_in("/dev/shm").unwrap());
        assert_ne!(fs::metadata(&dir).unwrap().dev(), fs::metadata(&other).unwrap().dev());
        save_by("echo whole >$4-n1", dir.path(), &other.path().join("stored"));
    }

    /// Opening a pipe for writing blocks until a reader opens it.
    #[test]
    fn an_unfinished_snapshot_is_opened_for_syncing_repeatedly() {
        let dir = tempfile::tempdir().unwrap();
        let script = "for _ in 1 2; do mkfifo $4-n1.part; : >$4-n1.part; rm $4-n1.part; done; echo whole >$4-n1";
        save_by(script, dir.path(), &dir.path().join("stored"));
    }

    /// Some GB on a slow disk: the command ends with an error, and K3s goes on.
    #[test]
    fn a_snapshot_that_k3s_finishes_after_its_command_gave_up_is_taken() {
        let dir = tempfile::tempdir().unwrap();
        let (binary, data_dir, to) = (dir.path().join("k3s"), dir.path().join("data"), dir.path().join("copy"));
        let snapshots = data_dir.join("server/db/snapshots");
        fs::create_dir_all(&snapshots).unwrap();
        // The server writes the file when the command has ended.
        let script = "#!/bin/sh\n[ \"$2\" = save ] || exit 0\n\
            (cd \"$K3S_DATA_DIR/server/db/snapshots\" && echo whole > w && mv w \"$4-n1-1\") >/dev/null 2>&1 </dev/null &\n\
            echo 'context deadline exceeded' >&2\nexit 1\n";
        fs::write(&binary, script).unwrap();
        fs::set_permissions(&binary, fs::Permissions::from_mode(0o755)).unwrap();
        let patience = (Duration::from_secs(60), Duration::ZERO);
        save_with((&binary, &SnapshotDirs { data_dir, enforced: None }), DEFAULT_ADDRESS, "r1", &to, patience).unwrap();
        assert_eq!(fs::read_to_string(to).unwrap(), "whole\n");
    }
}
