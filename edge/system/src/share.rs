//! Puts a timeout on every access to a path that may be on a network share.
//!
//! A call on a hard NFS mount blocks until its server is back, and only the exit of the process interrupts it. The call therefore runs
//! in a thread that is never joined. Errors from this module have the kind `TimedOut`.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Condvar, Mutex, PoisonError, mpsc};
use std::time::{Duration, Instant};

/// Enough for a NAS to spin up its disks.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(60);
/// A slow share may take this many times longer after a large write, or while it removes a backup.
const BUSY_FACTOR: u32 = 5;
const PROBE_INTERVAL: Duration = Duration::from_secs(10);

/// Probes that are still waiting for a response. They are shared, so that a dead share costs only one timeout and one thread per
/// process.
static PENDING: Mutex<BTreeMap<PathBuf, Arc<Probe>>> = Mutex::new(BTreeMap::new());

struct Probe {
    started: Instant,
    has_answer: Mutex<bool>,
    answered: Condvar,
}

fn answer_timeout() -> Duration {
    if cfg!(feature = "short-deadlines")
        && let Ok(text) = std::env::var("BELAY_SHARE_TIMEOUT_MS")
        && let Ok(millis) = text.parse()
    {
        return Duration::from_millis(millis);
    }
    ANSWER_TIMEOUT
}

fn no_answer(path: &Path, within: Duration) -> io::Error {
    io::Error::new(
        io::ErrorKind::TimedOut,
        format!("{} is not responding (waited {} s)", path.display(), within.as_secs()),
    )
}

/// Starts a thread that queries the file system of `path`, unless a probe of it or of a parent directory is still pending.
/// Returns the probed path and its probe.
fn start_probe(path: &Path) -> io::Result<(PathBuf, Arc<Probe>)> {
    let mut pending = PENDING.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some((known, probe)) = pending.iter().find(|(known, _)| path.starts_with(known)) {
        return Ok((known.clone(), Arc::clone(probe)));
    }
    let probe = Arc::new(Probe { started: Instant::now(), has_answer: Mutex::new(false), answered: Condvar::new() });
    let (thread_probe, probed) = (Arc::clone(&probe), path.to_owned());
    std::thread::Builder::new().spawn(move || {
        // `statfs` queries the server, whereas `stat` may be served from a cache. An error also counts as a response.
        let _ = probed.ancestors().find(|path| rustix::fs::statfs(*path).is_ok());
        PENDING.lock().unwrap_or_else(PoisonError::into_inner).remove(&probed);
        *thread_probe.has_answer.lock().unwrap_or_else(PoisonError::into_inner) = true;
        thread_probe.answered.notify_all();
    })?;
    pending.insert(path.to_owned(), Arc::clone(&probe));
    Ok((path.to_owned(), probe))
}

fn probe(path: &Path, within: Duration) -> io::Result<()> {
    let (path, probe) = start_probe(path)?;
    let has_answer = probe.has_answer.lock().unwrap_or_else(PoisonError::into_inner);
    let remaining = within.saturating_sub(probe.started.elapsed());
    let waited = probe.answered.wait_timeout_while(has_answer, remaining, |has_answer| !*has_answer);
    let (has_answer, _) = waited.unwrap_or_else(PoisonError::into_inner);
    if *has_answer { Ok(()) } else { Err(no_answer(&path, within)) }
}

/// Whether the file system of `path` answers within two seconds. If not, it may still be waking up.
#[must_use]
pub fn answers_at_once(path: &Path) -> bool {
    probe(path, answer_timeout() / 30).is_ok()
}

/// # Errors
/// If the file system of `path` does not answer within a minute. The path need not exist.
pub fn ensure_answers(path: &Path) -> io::Result<()> {
    probe(path, answer_timeout())
}

/// Runs a short piece of `work` on `path`.
///
/// # Errors
/// If `work` fails, or if the file system does not respond. In the latter case, the work may still finish later.
pub fn access<T: Send + 'static>(
    path: &Path,
    work: impl FnOnce(&Path) -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    ensure_answers(path)?;
    let ((sender, result), owned, within) = (mpsc::channel(), path.to_owned(), answer_timeout() * BUSY_FACTOR);
    std::thread::Builder::new().spawn(move || sender.send(work(&owned)))?;
    result.recv_timeout(within).map_err(|_| no_answer(path, within))?
}

/// Waits for a `transfer` of any length, for as long as the file system of `path` answers. The transfer must not block its task.
///
/// # Errors
/// If the file system does not respond before the transfer, or stops responding during it.
pub async fn guard<T>(path: &Path, transfer: impl Future<Output = T>) -> io::Result<T> {
    let probe_within = |within| {
        let path = path.to_owned();
        async move { tokio::task::spawn_blocking(move || probe(&path, within)).await? }
    };
    probe_within(answer_timeout()).await?;
    let watch_for_timeout = async {
        loop {
            tokio::time::sleep(PROBE_INTERVAL).await;
            if let Err(error) = probe_within(answer_timeout() * BUSY_FACTOR).await {
                return error;
            }
        }
    };
    tokio::select! {
        done = transfer => Ok(done),
        error = watch_for_timeout => Err(error),
    }
}
