//! Runs a user-supplied command: an application check, or a command that delivers a notification.

use std::path::Path;
use std::process::Stdio;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process_group};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWriteExt as _};
use tokio::process::Command;
use tokio::task::JoinSet;

/// How much of the beginning and of the end of the output is kept. Only one line is shown.
const KEPT_BYTES: usize = 4096;
/// How long Belay waits for the end of the output after the program has ended. A process that it left in the background may
/// keep the output open.
const OUTPUT_TIME: Duration = Duration::from_millis(200);

/// Kills the process and everything that it has started when dropped.
struct ProcessGroup(Option<Pid>);

impl Drop for ProcessGroup {
    fn drop(&mut self) {
        if let Some(group) = self.0 {
            // An error means that all processes have already exited.
            let _ = kill_process_group(group, Signal::KILL);
        }
    }
}

/// Runs a command with this standard input. Exit code 0 is a success. Returns the last line of output, which an error includes too.
pub async fn run(command_line: &[String], input: &str, within: Duration) -> Result<String, String> {
    run_with(command_line, None, input, within).await
}

/// Like [`run`], but sets `KUBECONFIG` to the given file.
pub async fn run_with(
    command_line: &[String],
    kubeconfig: Option<&Path>,
    input: &str,
    within: Duration,
) -> Result<String, String> {
    let Some((program, arguments)) = command_line.split_first() else { return Err("there is no command".to_owned()) };
    let mut command = Command::new(program);
    command.args(arguments).current_dir("/").process_group(0).kill_on_drop(true);
    command.envs(kubeconfig.map(|path| ("KUBECONFIG", path)));
    let stdin = if input.is_empty() { Stdio::null() } else { Stdio::piped() };
    command.stdin(stdin).stdout(Stdio::piped()).stderr(Stdio::piped());
    // Spawning blocks if the executable is on an unresponsive network share.
    let spawned = match tokio::time::timeout(within, tokio::task::spawn_blocking(move || command.spawn())).await {
        Ok(spawned) => spawned.unwrap_or_else(|error| Err(error.into())),
        Err(_) => Err(std::io::Error::other(format!("it could not be read within {} s", within.as_secs()))),
    };
    let mut child = spawned.map_err(|error| format!("{program} cannot be started: {error}"))?;
    let _group = ProcessGroup(child.id().and_then(|id| Pid::from_raw(i32::try_from(id).ok()?)));
    let output = Arc::new(Mutex::new(Vec::new()));
    let mut readers = JoinSet::new();
    if let Some(mut stdin) = child.stdin.take() {
        let input = input.to_owned();
        // An error only means that the command does not read its input.
        readers.spawn(async move { drop(stdin.write_all(input.as_bytes()).await) });
    }
    if let Some(stdout) = child.stdout.take() {
        readers.spawn(read_head_and_tail(stdout, Arc::clone(&output)));
    }
    if let Some(stderr) = child.stderr.take() {
        readers.spawn(read_head_and_tail(stderr, Arc::clone(&output)));
    }
    let ended = tokio::time::timeout(within, child.wait()).await;
    let _ = tokio::time::timeout(OUTPUT_TIME, async { while readers.join_next().await.is_some() {} }).await;
    let last = last_line(&output.lock().unwrap_or_else(PoisonError::into_inner));
    let output_suffix = if last.is_empty() { String::new() } else { format!(": {last}") };
    match ended {
        Err(_) => Err(format!("it did not finish within {} s{output_suffix}", within.as_secs())),
        Ok(Err(error)) => Err(error.to_string()),
        Ok(Ok(status)) if status.success() => Ok(format!("exit code 0{output_suffix}")),
        Ok(Ok(status)) => match status.code() {
            Some(code) => Err(format!("exit code {code}{output_suffix}")),
            None => Err(format!("it was killed by a signal{output_suffix}")),
        },
    }
}

/// Appends a stream to `buffer`. If that grows too long, its middle is replaced with a line break.
async fn read_head_and_tail(mut from: impl AsyncRead + Unpin, buffer: Arc<Mutex<Vec<u8>>>) {
    let mut part = vec![0; KEPT_BYTES];
    while let Ok(read) = from.read(&mut part).await
        && read > 0
    {
        let mut buffer = buffer.lock().unwrap_or_else(PoisonError::into_inner);
        buffer.extend(part.iter().take(read));
        let surplus = buffer.len().saturating_sub(2 * KEPT_BYTES);
        if surplus > 0 {
            buffer.splice(KEPT_BYTES..=KEPT_BYTES + surplus, *b"\n");
        }
    }
}

fn last_line(output: &[u8]) -> String {
    let text = String::from_utf8_lossy(output);
    belay_facts::error_summary(&text).chars().filter(|c| !c.is_control()).take(200).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn shell(script: &str, within: Duration) -> Result<String, String> {
        run(&["sh", "-c", script].map(str::to_owned), "", within).await
    }

    #[tokio::test]
    async fn the_exit_code_decides_and_the_last_line_is_shown() {
        let minute = Duration::from_secs(60);
        assert_eq!(shell("echo first; echo all is well", minute).await, Ok("exit code 0: all is well".into()));
        assert_eq!(shell("echo no stock >&2; exit 7", minute).await, Err("exit code 7: no stock".into()));
        assert_eq!(shell("kill -9 $$", minute).await, Err("it was killed by a signal".into()));
        assert!(run(&["/nowhere/smoke-test".into()], "", minute).await.unwrap_err().contains("cannot be started"));
        assert_eq!(shell("test -z \"$(cat)\"", minute).await, Ok("exit code 0".into()), "it has no input to wait for");
        let echo = run(&["cat".into()], "two\nlines\n", minute).await;
        assert_eq!(echo, Ok("exit code 0: lines".into()));
    }

    #[tokio::test]
    async fn a_program_that_hangs_is_ended_with_all_that_it_started() {
        let dir = tempfile::tempdir().unwrap();
        let pid = dir.path().join("pid");
        let script = format!("sleep 1000 & echo $! > {0}.new; mv {0}.new {0}; wait", pid.display());
        let within = Duration::from_secs(2);
        assert_eq!(shell(&script, within).await, Err("it did not finish within 2 s".into()));
        let child = std::fs::read_to_string(&pid).unwrap();
        let stat = format!("/proc/{}/stat", child.trim());
        // The kernel ends it soon after the signal, and its parent reaps it later.
        while std::fs::read_to_string(&stat).is_ok_and(|stat| !stat.contains(") Z ")) {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }
}
