//! Runs a hook in its own unit, which outlives the helper and its connection.
//!
//! Each call has files in the run's directory: the input, written before the start, the output, and the exit status, which the unit writes.
//! If a power failure leaves a call without an exit status, a `before` call counts as failed, and any other is started again.

use std::fs;
use std::io::{Read as _, Seek as _, SeekFrom};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use belay_facts::{HookFacts, Span};
use belay_journal::durable;
use belay_wire::{Fault, HookCall, HookInput, HookState};

use crate::backups::known_runs::ensure_run_name;
use crate::facts::hooks::hooks;
use crate::files::clock::Now;
use crate::files::command::run_checked;
use crate::files::fault::{Attempt as _, refused};
use crate::files::node_paths::NodePaths;
use crate::node::holder::Holder;
use crate::node::lock::{LOCK_WAIT, lock};

/// The unit name is fixed, so a node runs one hook at a time.
const UNIT: &str = "belay-hook.service";
const WITHIN: Duration = Duration::from_secs(20);
const LONGEST_LINE: usize = 400;

pub(crate) fn call_hook(places: &NodePaths, HookCall { hook, input }: &HookCall) -> Result<HookState, Fault> {
    ensure_run_name(&input.run)?;
    let phase = word_of_call(hook, input);
    let when = input.outcome.as_ref().map_or_else(|| phase.to_owned(), |outcome| format!("{phase}-{outcome}"));
    if hook.name.contains('/') || when.contains('/') {
        return Err(refused(format!("`{}` is not a valid hook name", hook.name)));
    }
    let directory = places.run_dir(&input.run).join("hooks");
    let file = |when: &str, ending: &str| directory.join(format!("{}.{when}.{ending}", hook.name));
    if input.outcome.is_some() && !file("before", "json").exists() {
        return Ok(HookState::NotBegun);
    }
    let _lock = lock(places, "lock-of-hooks", LOCK_WAIT, "is starting a hook")?;
    if is_running(places)? {
        return Ok(HookState::Running);
    }
    let files = ["json", "log", "end"].map(|ending| file(&when, ending));
    let [input_file, output, end] = &files;
    let (exit_status, boot) = (fs::read_to_string(end).unwrap_or_default(), Now::read(places).boot_id);
    let has_already_started = match phase {
        // A node that was reverted to a snapshot finds such a call, and must not continue the upgrade.
        "before" => input_file.exists(),
        // If the call started in this boot, the unit may have had no disk space to write its exit status.
        _ => fs::read_to_string(file(&when, "boot")).is_ok_and(|begun| begun == boot),
    };
    if has_already_started || exit_status.ends_with('\n') {
        return Ok(HookState::Ended { failure: failure_in(&exit_status, hook.deadline), last_line: last_line(output) });
    }
    ensure_as_planned(places, hook, input)?;
    let json = serde_json::to_vec(input).attempt(|| "its input could not be encoded as JSON")?;
    let write_error = || format!("{} could not be written", directory.display());
    durable::create_dir(&directory, 0o700).attempt(write_error)?;
    durable::replace(input_file, &json, 0o600).attempt(write_error)?;
    start(places, hook, input, &files)?;
    durable::replace(&file(&when, "boot"), boot.as_bytes(), 0o600).attempt(write_error)?;
    Ok(HookState::Started)
}

/// The argument that the hook gets.
const fn word_of_call(hook: &HookFacts, input: &HookInput) -> &'static str {
    match (&input.outcome, hook.updates) {
        (Some(_), _) => "after",
        (None, true) => "update",
        (None, false) => "before",
    }
}

fn ensure_as_planned(places: &NodePaths, hook: &HookFacts, input: &HookInput) -> Result<(), Fault> {
    if input.outcome.is_none() && Holder::read(places)?.is_none_or(|holder| holder.run != input.run) {
        return Err(refused(format!("this node is not locked by run {}", input.run)));
    }
    match hooks(places).into_iter().find(|now| now.name == hook.name) {
        None => Err(refused("it was removed after the plan was made")),
        Some(HookFacts { fault: Some(fault), .. }) => Err(refused(fault)),
        Some(now) if now != *hook => Err(refused("it was changed after the plan was made")),
        Some(_) => Ok(()),
    }
}

fn is_running(places: &NodePaths) -> Result<bool, Fault> {
    let mut show = Command::new(&places.systemctl);
    let state = run_checked(show.args(["show", "--property=ActiveState", "--value", UNIT]), WITHIN);
    Ok(!matches!(
        state.attempt(|| format!("the state of {UNIT} could not be read"))?.stdout.trim(),
        "inactive" | "failed"
    ))
}

/// A shell opens the files, because SELinux does not let systemd itself open them.
fn start(
    places: &NodePaths,
    hook: &HookFacts,
    input: &HookInput,
    [input_file, output, end]: &[PathBuf; 3],
) -> Result<(), Fault> {
    let mut command = Command::new("systemd-run");
    command.args(["--quiet", "--collect", "--unit", UNIT]).arg(format!("--description=Belay hook {}", hook.name));
    for property in [
        format!("RuntimeMaxSec={}", hook.deadline.as_seconds()),
        "TimeoutStopSec=10".to_owned(),
        format!("EnvironmentFile=-{}", places.hook_settings(&hook.name).display()),
        format!("ExecStopPost=/bin/sh -c 'echo $SERVICE_RESULT $EXIT_CODE $EXIT_STATUS > {}'", end.display()),
    ] {
        command.arg(format!("--property={property}"));
    }
    for (key, value) in serde_json::json!(input).as_object().into_iter().flatten() {
        let value = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
        command.arg(format!("--setenv=HOOK_{}={value}", key.to_uppercase().replace('-', "_")));
    }
    command.args(["/bin/sh", "-c", r#"exec "$0" "$1" <"$2" >"$3" 2>&1"#]).arg(places.hook(&hook.name));
    command.arg(word_of_call(hook, input)).args([input_file, output]);
    run_checked(&mut command, WITHIN).map(drop).attempt(|| "its unit could not be started")
}

/// Parses how the unit ended, as reported by systemd (systemd.exec(5), `$SERVICE_RESULT`).
fn failure_in(end: &str, deadline: Span) -> Option<String> {
    match end.split_whitespace().collect::<Vec<_>>().as_slice() {
        [_, "exited", "0"] if !end.starts_with("timeout") => None,
        ["timeout", ..] => Some(format!("did not finish within {deadline}")),
        [_, "exited", code] => Some(format!("exited with code {code}")),
        [_, _, signal] => Some(format!("was killed by signal {signal}")),
        [] => Some("left no result, possibly because of a power failure or a full disk".to_owned()),
        _ => Some(format!("could not be started ({})", end.trim())),
    }
}

/// The last non-empty line, without terminal control characters.
fn last_line(output: &Path) -> String {
    let mut tail = Vec::new();
    if let Ok(mut file) = fs::File::open(output) {
        let length = file.metadata().map_or(0, |meta| meta.len());
        let _ = file.seek(SeekFrom::Start(length.saturating_sub(8192))).and_then(|_| file.read_to_end(&mut tail));
    }
    let text = String::from_utf8_lossy(&tail);
    let line = text.rsplit(['\n', '\r']).map(str::trim).find(|line| !line.is_empty()).unwrap_or_default();
    line.chars().map(|c| if c.is_control() { ' ' } else { c }).take(LONGEST_LINE).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_exit_with_0_in_time_is_a_success() {
        let failure = |end| failure_in(end, Span::seconds(3));
        assert_eq!(failure("success exited 0\n"), None);
        assert_eq!(failure("exit-code exited 7\n").unwrap(), "exited with code 7");
        assert_eq!(failure("timeout exited 0\n").unwrap(), "did not finish within 3s");
        assert_eq!(failure("success killed TERM\n").unwrap(), "was killed by signal TERM");
        assert_eq!(failure("resources\n").unwrap(), "could not be started (resources)");
    }

    #[test]
    fn the_last_line_cannot_steer_a_terminal() {
        let file = tempfile::NamedTempFile::new().unwrap();
        fs::write(&file, format!("{}\n10 %\rdone\u{1b}[2J\n\n", "x".repeat(20_000))).unwrap();
        assert_eq!(last_line(file.path()), "done [2J");
    }
}
