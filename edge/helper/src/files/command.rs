//! Runs child processes with a time limit, and collects their output.

use std::io::{self, BufRead as _, Read};
use std::os::unix::process::ExitStatusExt as _;
use std::path::Path;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::thread;
use std::time::{Duration, Instant};

/// Longer lines are handed over in parts.
const MAX_LINE: u64 = 64 * 1024;
/// How long a pipe may be silent after its program has ended. A child of the program may keep it open for ever.
const LAST_OUTPUT: Duration = Duration::from_secs(1);
const END_AFTER_KILL: Duration = Duration::from_secs(5);

/// What a program printed and how it ended.
#[derive(Debug)]
pub(crate) struct Output {
    pub status: ExitStatus,
    pub stdout: String,
    pub stderr: String,
}

/// Why a program did not succeed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum CommandError {
    #[error("`{program}` could not be run: {source}")]
    Spawn { program: String, source: io::Error },
    #[error("`{program}` did not finish within {} s and was killed", .within.as_secs())]
    Timeout { program: String, within: Duration },
    #[error("`{program}` was terminated because its result is no longer needed")]
    Unwanted { program: String },
    #[error("`{program}` was killed (signal {signal}){}", if *.signal == 9 { "; check the kernel log for an out-of-memory kill" } else { "" })]
    Killed { program: String, signal: i32 },
    #[error("`{program}` failed ({status}): {said}")]
    Status { program: String, status: ExitStatus, said: String },
}

/// A K3s command that inherits no variables. It needs at least one: the inner binary, which a build from source may install,
/// crashes with an empty environment in the library behind K3s' `pkg/proctitle`.
pub(crate) fn k3s_with_clean_env(binary: &Path) -> Command {
    let mut command = Command::new(binary);
    command.env_clear().env("PATH", "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin");
    command
}

/// Runs a program without input until it ends, but no longer than `within`.
pub(crate) fn run(command: &mut Command, within: Duration) -> Result<Output, CommandError> {
    run_watched(command, within, &mut || true)
}

/// Like [`run`], but calls `is_wanted` four times a second, and kills the command if it returns false.
pub(crate) fn run_watched(
    command: &mut Command,
    within: Duration,
    is_wanted: &mut dyn FnMut() -> bool,
) -> Result<Output, CommandError> {
    collect_output(command.stdin(Stdio::null()), within, is_wanted)
}

/// Like [`run`], for a program that reads its standard input.
pub(crate) fn run_with_input(
    command: &mut Command,
    input: std::fs::File,
    within: Duration,
) -> Result<Output, CommandError> {
    collect_output(command.stdin(input), within, &mut || true)
}

fn collect_output(
    command: &mut Command,
    within: Duration,
    is_wanted: &mut dyn FnMut() -> bool,
) -> Result<Output, CommandError> {
    let program = command.get_program().to_string_lossy().into_owned();
    let failed = |source| CommandError::Spawn { program: program.clone(), source };
    // The helper's own stdin and stdout are the channel to the coordinator. A child must never get them.
    command.stdout(Stdio::piped()).stderr(Stdio::piped());
    let deadline = Instant::now() + within;
    let mut child = loop {
        match command.spawn() {
            // The writer has closed this executable, but another thread may just have forked a child. That child holds
            // the file open until it calls exec.
            Err(error) if error.kind() == io::ErrorKind::ExecutableFileBusy && Instant::now() < deadline => {
                thread::sleep(Duration::from_millis(5));
            }
            spawned => break spawned.map_err(failed)?,
        }
    };
    let stdout = child.stdout.take().map(collect);
    let stderr = child.stderr.take().map(collect);
    let mut last_check = Instant::now();
    let status = loop {
        if let Some(status) = child.try_wait().map_err(failed)? {
            break status;
        }
        let is_due = last_check.elapsed() >= Duration::from_millis(250);
        if is_due {
            last_check = Instant::now();
        }
        let is_late = Instant::now() >= deadline;
        if is_late || is_due && !is_wanted() {
            let _ = kill(&mut child);
            return Err(if is_late {
                CommandError::Timeout { program, within }
            } else {
                CommandError::Unwanted { program }
            });
        }
        // Most programs here take about ten milliseconds, and several of them run during an outage.
        thread::sleep(Duration::from_millis(2));
    };
    let text = |pieces: Option<Receiver<Vec<u8>>>| {
        let rest = pieces.iter().flat_map(|pieces| std::iter::from_fn(|| pieces.recv_timeout(LAST_OUTPUT).ok()));
        let pieces = rest.take_while(|_| Instant::now() < deadline + LAST_OUTPUT);
        String::from_utf8_lossy(&pieces.flatten().collect::<Vec<u8>>()).into_owned()
    };
    Ok(Output { status, stdout: text(stdout), stderr: text(stderr) })
}

/// Like [`run`], but a status other than 0 is an error that quotes the program.
pub(crate) fn run_checked(command: &mut Command, within: Duration) -> Result<Output, CommandError> {
    let output = run(command, within)?;
    if output.status.success() {
        return Ok(output);
    }
    if let Some(signal) = output.status.signal() {
        return Err(CommandError::Killed { program: command.get_program().to_string_lossy().into_owned(), signal });
    }
    let said = if output.stderr.trim().is_empty() { &output.stdout } else { &output.stderr };
    Err(CommandError::Status {
        program: command.get_program().to_string_lossy().into_owned(),
        status: output.status,
        said: belay_facts::error_summary(said).chars().take(300).collect(),
    })
}

/// Runs a program that prints much, and hands over its lines one by one. It is ended after `within`.
pub(crate) fn each_line(command: &mut Command, within: Duration, mut take: impl FnMut(&str)) -> io::Result<()> {
    each_line_while(command, within, |line| {
        take(line);
        true
    })
}

/// Like [`each_line`], but ends the program as soon as `take` returns false.
pub(crate) fn each_line_while(
    command: &mut Command,
    within: Duration,
    mut take: impl FnMut(&str) -> bool,
) -> io::Result<()> {
    let mut child = command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::null()).spawn()?;
    let deadline = Instant::now() + within;
    let Some(stdout) = child.stdout.take() else { return Ok(()) };
    let (sender, lines) = mpsc::sync_channel(1024);
    thread::spawn(move || send_lines(stdout, |line| sender.send(line).is_ok()));
    while let Some(left) = deadline.checked_duration_since(Instant::now()) {
        match lines.recv_timeout(left.min(LAST_OUTPUT)) {
            Ok(line) if take(String::from_utf8_lossy(&line).trim_end()) => {}
            Err(RecvTimeoutError::Timeout) if child.try_wait()?.is_none() => {}
            Ok(_) | Err(_) => break,
        }
    }
    kill(&mut child)
}

/// Does not wait for ever: a process that hangs in the kernel, on a dead disk or share, does not end at a signal.
fn kill(child: &mut Child) -> io::Result<()> {
    child.kill()?;
    let deadline = Instant::now() + END_AFTER_KILL;
    while child.try_wait()?.is_none() && Instant::now() < deadline {
        thread::sleep(Duration::from_millis(1));
    }
    Ok(())
}

/// Reads a pipe in a thread, so that a program with much output never waits.
fn collect(mut from: impl Read + Send + 'static) -> Receiver<Vec<u8>> {
    let (sender, pieces) = mpsc::channel();
    thread::spawn(move || {
        // No program here prints anywhere near 1 MiB. The rest is read and dropped.
        send_lines((&mut from).take(1024 * 1024), |line| sender.send(line).is_ok());
        let _ = io::copy(&mut from, &mut io::sink());
    });
    pieces
}

fn send_lines(from: impl Read, send: impl Fn(Vec<u8>) -> bool) {
    let (mut reader, mut line) = (io::BufReader::new(from), Vec::new());
    while (&mut reader).take(MAX_LINE).read_until(b'\n', &mut line).is_ok_and(|read| read > 0)
        && send(std::mem::take(&mut line))
    {}
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_child_that_keeps_the_pipe_open_holds_nobody_up() {
        // The child lives until this test has ended, and has removed the directory.
        let dir = tempfile::tempdir().unwrap();
        let mut shell = Command::new("sh");
        shell.args(["-c", "while [ -d \"$0\" ]; do sleep 0.1; done & echo done"]).arg(dir.path());
        assert_eq!(run(&mut shell, Duration::from_secs(600)).unwrap().stdout, "done\n");
        let mut lines = Vec::new();
        each_line(&mut shell, Duration::from_secs(600), |line| lines.push(line.to_owned())).unwrap();
        assert_eq!(lines, ["done"]);
    }

    #[test]
    fn a_killed_program_is_an_error_that_mentions_memory() {
        let mut shell = Command::new("sh");
        shell.args(["-c", "echo half; kill -9 $$"]);
        let error = run_checked(&mut shell, Duration::from_secs(30)).unwrap_err();
        assert!(matches!(error, CommandError::Killed { signal: 9, .. }), "{error}");
        assert!(error.to_string().contains("memory"), "{error}");
    }
}
