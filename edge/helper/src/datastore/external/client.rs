//! Finds and runs a database client. Its input and output can be large, so they are streamed rather than buffered.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::path::PathBuf;
use std::process::{ChildStdin, ChildStdout, Command, Stdio};
use std::sync::mpsc::{self, RecvTimeoutError, SyncSender};
use std::thread;
use std::time::{Duration, Instant};

use belay_facts::DatastoreKind;
use belay_wire::Fault;
use rustix::process::{Pid, Signal, kill_process};

use crate::files::fault::{Attempt as _, failed, refused};
use crate::files::node_paths::NodePaths;

/// A row has two versions of an object in hex, and MySQL's limit for each is 16 MiB.
const LONGEST_LINE: u64 = 80 * 1024 * 1024;

pub(super) fn find(places: &NodePaths, kind: DatastoreKind) -> Result<PathBuf, Fault> {
    let (names, packages): (&[&str], _) = match kind {
        DatastoreKind::Postgres => (&["psql"], "`apt install postgresql-client` or `dnf install postgresql`"),
        DatastoreKind::Mysql => (&["mariadb", "mysql"], "`apt install mariadb-client` or `dnf install mariadb`"),
        _ => (&["etcdctl"], "`apt install etcd-client`, or download it from an etcd release"),
    };
    let mut paths = names.iter().flat_map(|name| places.programs.iter().map(move |dir| dir.join(name)));
    paths
        .find(|path| path.is_file())
        .ok_or_else(|| refused(format!("{} is not installed; run {packages}", names.join(" or "))))
}

/// How long a client may take.
#[derive(Clone, Copy)]
pub(super) struct Limit {
    pub in_all: Duration,
    /// The longest time without a line in either direction. A machine that is powered off does not close its connections.
    pub silent: Duration,
}

impl Limit {
    /// A limit for statements that produce no output while they run.
    pub(super) const fn of(in_all: Duration) -> Self {
        Self { in_all, silent: in_all }
    }

    pub(super) const fn of_stream(in_all: Duration) -> Self {
        Self { in_all, silent: Duration::from_secs(60) }
    }
}

/// The pipes of a running client.
pub(super) struct ClientPipes {
    input: Option<ChildStdin>,
    output: BufReader<ChildStdout>,
    line: Vec<u8>,
    alive: SyncSender<()>,
}

impl ClientPipes {
    pub(super) fn send(&mut self, text: &str) -> Result<(), Fault> {
        let input = self.input.as_mut().ok_or_else(|| failed("the client's input is closed"))?;
        input.write_all(text.as_bytes()).attempt(|| "the client stopped accepting input")?;
        let _ = self.alive.try_send(());
        Ok(())
    }

    /// Closes the input and returns the next line. A client that exits in the middle of a line has failed, and reports the reason itself.
    pub(super) fn next_line(&mut self) -> Result<Option<&[u8]>, Fault> {
        self.input = None;
        self.line.clear();
        let read = (&mut self.output).take(LONGEST_LINE).read_until(b'\n', &mut self.line);
        if read.attempt(|| "the client's output could not be read")? as u64 == LONGEST_LINE {
            return Err(failed("a row is longer than any that kine writes"));
        }
        let _ = self.alive.try_send(());
        Ok(self.line.strip_suffix(b"\n"))
    }
}

/// Runs a client while `talk` uses its pipes. The result is returned only if the client exits successfully.
pub(super) fn converse<T>(
    command: &mut Command,
    limit: Limit,
    talk: impl FnOnce(&mut ClientPipes) -> Result<T, Fault>,
) -> Result<T, Fault> {
    let program = command.get_program().to_string_lossy().into_owned();
    let spawned = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn();
    let mut child = spawned.attempt(|| format!("{program} could not be run"))?;
    let (Some(output), Some(errors)) = (child.stdout.take(), child.stderr.take()) else {
        return Err(failed(format!("{program} has no pipes")));
    };
    let pid = Pid::from_child(&child);
    // Each read or write signals activity. A thread kills the client if the signals stop, or at the deadline.
    let (alive, activity) = mpsc::sync_channel(1);
    let mut pipes = ClientPipes { input: child.stdin.take(), output: BufReader::new(output), line: Vec::new(), alive };
    let deadline = Instant::now() + limit.in_all;
    let (result, timed_out, error_line) = thread::scope(|scope| {
        let watch = scope.spawn(move || {
            loop {
                match activity.recv_timeout(limit.silent.min(deadline.saturating_duration_since(Instant::now()))) {
                    Ok(()) if Instant::now() < deadline => {}
                    Err(RecvTimeoutError::Disconnected) => return false,
                    _ => return kill_process(pid, Signal::KILL).is_ok(),
                }
            }
        });
        let error_line = scope.spawn(|| first_error(errors));
        let result = talk(&mut pipes).and_then(|result| {
            while pipes.next_line()?.is_some() {}
            Ok(result)
        });
        if result.is_err() {
            let _ = kill_process(pid, Signal::KILL);
        }
        drop(pipes);
        (result, watch.join().unwrap_or(false), error_line.join().unwrap_or_default())
    });
    let status = child.wait().attempt(|| format!("{program} could not be waited for"))?;
    match (result, error_line) {
        _ if timed_out => Err(failed(belay_facts::ExternalFacts::TIMED_OUT)),
        (result, _) if status.success() => result,
        (_, Some(error_line)) => Err(failed(error_line)),
        (Err(fault), None) => Err(fault),
        (Ok(_), None) => Err(failed(format!("{program} failed ({status})"))),
    }
}

/// The error line that names the cause. Other lines may quote a row, which may contain a secret.
fn first_error(errors: impl std::io::Read) -> Option<String> {
    let mut first = None;
    for line in BufReader::new(errors).split(b'\n').map_while(Result::ok) {
        let line = String::from_utf8_lossy(line.get(..400).unwrap_or(&line)).into_owned();
        let marks = [
            "error: ",
            "Error: ",
            "ERROR:  ",
            "FATAL:  ",
            "ERROR ",
            "Failed to get",
            "server closed",
            "connection to server",
        ];
        let cause = marks.iter().filter_map(|mark| Some((line.find(mark)?, *mark))).min();
        if let (None, Some((at, mark))) = (&first, cause.filter(|_| !line.starts_with('{'))) {
            let skipped = if mark.ends_with(' ') { mark.len() } else { 0 };
            first = line.get(at + skipped..).map(|cause| cause.split_whitespace().collect::<Vec<_>>().join(" "));
        }
    }
    first
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lines_of(script: &str, limit: Limit) -> Result<usize, String> {
        let count = |talk: &mut ClientPipes| {
            let mut lines = 0;
            while talk.next_line()?.is_some() {
                lines += 1;
            }
            Ok(lines)
        };
        converse(Command::new("sh").args(["-c", script]), limit, count).map_err(|fault| fault.message)
    }

    #[test]
    fn rows_count_only_if_the_client_ends_well() {
        let limit = Limit::of(Duration::from_secs(600));
        assert_eq!(lines_of("echo 1; echo 2", limit), Ok(2));
        let cut = "printf '1\\n2'; echo 'INSERT s3cret' >&2; echo 'ERROR 2013 (HY000): Lost connection' >&2; exit 1";
        assert_eq!(lines_of(cut, limit).unwrap_err(), "2013 (HY000): Lost connection");
        assert!(lines_of("echo 1; kill -9 $$", limit).unwrap_err().contains("SIGKILL"));
    }

    #[test]
    fn a_silent_database_ends_the_wait() {
        let limit = Limit { in_all: Duration::from_secs(600), silent: Duration::from_millis(50) };
        assert_eq!(lines_of("echo 1; exec sleep 600", limit).unwrap_err(), "it did not answer in time");
    }
}
