use std::io::{self, BufRead as _, Read};
use std::os::unix::process::ExitStatusExt as _;
use std::process::{Command, ExitStatus, Stdio};
use std::thread;
use std::time::{Duration, Instant};

/// Longer lines are handed over in parts.
const MAX_LINE: u64 = 64 * 1024;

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
    #[error("`{program}` did not end within {} s and was killed", .within.as_secs())]
    Timeout { program: String, within: Duration },
    #[error("`{program}` was ended, because nobody waits for it any more")]
    Unwanted { program: String },
    #[error("`{program}` was killed (signal {signal}){}", if *.signal == 9 { "; if memory ran out, the kernel's log says so" } else { "" })]
    Killed { program: String, signal: i32 },
    #[error("`{program}` failed ({status}): {said}")]
    Status { program: String, status: ExitStatus, said: String },
}

/// Runs a program without input until it ends, but no longer than `within`.
pub(crate) fn run(command: &mut Command, within: Duration) -> Result<Output, CommandError> {
    run_watched(command, within, &mut || true)
}

/// Like [`run`]. It asks `is_wanted` four times a second, and ends the program after a no.
pub(crate) fn run_watched(
    command: &mut Command,
    within: Duration,
    is_wanted: &mut dyn FnMut() -> bool,
) -> Result<Output, CommandError> {
    let program = command.get_program().to_string_lossy().into_owned();
    let failed = |source| CommandError::Spawn { program: program.clone(), source };
    // The helper's own stdin and stdout are the channel to the coordinator. A child must never get them.
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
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
    let mut asked = Instant::now();
    let status = loop {
        if let Some(status) = child.try_wait().map_err(failed)? {
            break status;
        }
        let is_due = asked.elapsed() >= Duration::from_millis(250);
        if is_due {
            asked = Instant::now();
        }
        let is_late = Instant::now() >= deadline;
        if is_late || is_due && !is_wanted() {
            let _ = child.kill();
            let _ = child.wait();
            return Err(if is_late {
                CommandError::Timeout { program, within }
            } else {
                CommandError::Unwanted { program }
            });
        }
        // Most programs here take about ten milliseconds, and several of them run during an outage.
        thread::sleep(Duration::from_millis(2));
    };
    let text = |reader: Option<thread::JoinHandle<String>>| reader.and_then(|r| r.join().ok()).unwrap_or_default();
    Ok(Output { status, stdout: text(stdout), stderr: text(stderr) })
}

/// Like [`run`], but a status other than 0 is an error that quotes the program.
pub(crate) fn run_well(command: &mut Command, within: Duration) -> Result<Output, CommandError> {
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
        said: belay_facts::telling_line(said).chars().take(300).collect(),
    })
}

/// Runs a program that prints much, and hands over its lines one by one. It is ended after `within`.
pub(crate) fn each_line(command: &mut Command, within: Duration, mut take: impl FnMut(&str) + Send) -> io::Result<()> {
    let mut child = command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::null()).spawn()?;
    let deadline = Instant::now() + within;
    let Some(stdout) = child.stdout.take() else { return Ok(()) };
    thread::scope(|scope| {
        scope.spawn(move || {
            let mut reader = io::BufReader::new(stdout);
            let mut line = Vec::new();
            while io::Read::take(&mut reader, MAX_LINE).read_until(b'\n', &mut line).is_ok_and(|read| read > 0) {
                take(String::from_utf8_lossy(&line).trim_end());
                line.clear();
            }
        });
        while child.try_wait()?.is_none() {
            if Instant::now() >= deadline {
                child.kill()?;
                child.wait()?;
                break;
            }
            thread::sleep(Duration::from_millis(2));
        }
        Ok(())
    })
}

/// Reads a pipe to its end in a thread, so that a program with much output never waits.
fn collect(mut from: impl Read + Send + 'static) -> thread::JoinHandle<String> {
    thread::spawn(move || {
        let mut bytes = Vec::new();
        // No program here prints anywhere near 1 MiB. The rest is read and dropped.
        let _ = (&mut from).take(1024 * 1024).read_to_end(&mut bytes);
        let _ = io::copy(&mut from, &mut io::sink());
        String::from_utf8_lossy(&bytes).into_owned()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_killed_program_is_an_error_that_mentions_memory() {
        let mut shell = Command::new("sh");
        shell.args(["-c", "echo half; kill -9 $$"]);
        let error = run_well(&mut shell, Duration::from_secs(30)).unwrap_err();
        assert!(matches!(error, CommandError::Killed { signal: 9, .. }), "{error}");
        assert!(error.to_string().contains("memory"), "{error}");
    }
}
