//! The last lines of the logs of K3s and containerd, which explain a failure.

use std::fs::File;
use std::io::{Read as _, Seek as _, SeekFrom};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, UNIX_EPOCH};

use belay_config::MASKED;

use crate::facts::config::Config;
use crate::facts::launch::with_words_of_k3s;
use crate::facts::unit::Unit;
use crate::files::command::run_checked;
use crate::files::node_paths::NodePaths;

/// The last lines of the unit's log and of containerd's. A log that cannot be read is empty.
#[must_use]
pub fn log(places: &NodePaths, unit: &str, data_dir: &Path, lines: u32) -> (Vec<String>, Vec<String>) {
    let lines = lines.min(1000);
    let unit_log = last_lines(&journal(places, unit, "short-iso", lines), lines);
    let unit_log = match own_file(places, unit) {
        Some(file) => {
            let last_entry = journal(places, unit, "short-unix", 1);
            join_with_file(
                unit_log,
                last_entry.split('.').next().and_then(|seconds| seconds.parse().ok()),
                &file,
                lines,
            )
        }
        None => unit_log,
    };
    let containerd = tail(&data_dir.join("agent/containerd/containerd.log")).unwrap_or_default();
    (unit_log, last_lines(&containerd, lines))
}

fn journal(places: &NodePaths, unit: &str, form: &str, lines: u32) -> String {
    let mut command = Command::new(&places.journalctl);
    command.args(["--no-pager", "-q", "-o", form, "-n", &lines.to_string(), "-u", unit]);
    run_checked(&mut command, Duration::from_secs(20)).map(|output| output.stdout).unwrap_or_default()
}

/// The file that K3s writes its log to (`log:` or `--log`). journald then has only systemd's lines, and what K3s prints before it opens the
/// file.
pub(crate) fn own_file(places: &NodePaths, unit: &str) -> Option<PathBuf> {
    let config = Config::read(places, &with_words_of_k3s(Unit::show(places, unit).ok()?));
    let name = config.last("log").filter(|name| !name.is_empty())?;
    Some(PathBuf::from(name))
}

/// Joins the lines of the journal and of K3s' own file; those that were written last come last. `entry` is the time of
/// the journal's last line, in seconds since 1970.
fn join_with_file(journal: Vec<String>, entry: Option<u64>, file: &Path, lines: u32) -> Vec<String> {
    let Ok(text) = tail(file) else { return journal };
    let modified_at = file.metadata().and_then(|meta| meta.modified()).ok();
    let modified_at = modified_at.and_then(|at| at.duration_since(UNIX_EPOCH).ok()).map_or(0, |at| at.as_secs());
    let file_lines = last_lines(&text, lines);
    let (older, newer) = if entry.unwrap_or(0) > modified_at { (file_lines, journal) } else { (journal, file_lines) };
    let room = usize::try_from(lines).unwrap_or(usize::MAX).saturating_sub(newer.len());
    let skip = older.len().saturating_sub(room);
    older.into_iter().skip(skip).chain(newer).collect()
}

/// The placeholder for the last message of a unit whose log is empty.
pub(crate) const EMPTY_LOG: &str = "(its log is empty)";

/// The last line of the unit's log that reports an error, or else its last line.
pub(crate) fn last_log_error(places: &NodePaths, unit: &str, data_dir: &Path) -> String {
    last_error(&log(places, unit, data_dir, 1000).0)
}

/// Like `last_log_error`, but only for what the unit's processes have printed since the Unix time `since`. An earlier start may have
/// reported a different error.
pub(crate) fn last_log_error_since(places: &NodePaths, unit: &str, since: u64) -> String {
    let mut command = Command::new(&places.journalctl);
    let since = format!("--since=@{since}");
    command.args(["--no-pager", "-q", "-o", "cat", "-n", "300", &since, "-u", unit, "_TRANSPORT=stdout"]);
    let printed = run_checked(&mut command, Duration::from_secs(20)).map(|output| output.stdout).unwrap_or_default();
    last_error(&last_lines(&printed, 300))
}

fn last_error(lines: &[String]) -> String {
    belay_facts::last_error(lines).map_or_else(|| EMPTY_LOG.to_owned(), |line| line.chars().take(400).collect())
}

fn last_lines(text: &str, lines: u32) -> Vec<String> {
    let all: Vec<&str> = text.lines().collect();
    let skip = all.len().saturating_sub(usize::try_from(lines).unwrap_or(usize::MAX));
    all.into_iter().skip(skip).map(without_tokens).collect()
}

/// Reads the last 256 KiB of a file.
fn tail(path: &Path) -> std::io::Result<String> {
    let mut file = File::open(path)?;
    let length = file.metadata()?.len();
    file.seek(SeekFrom::Start(length.saturating_sub(256 * 1024)))?;
    let mut bytes = Vec::new();
    file.take(256 * 1024).read_to_end(&mut bytes)?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

/// Masks tokens (`K10<hash>::user:password`), in case K3s ever logs one: they must not get into a report.
pub(crate) fn without_tokens(line: &str) -> String {
    let mut words = line.split(' ').map(|word| match word.find("K10").zip(word.find("::")) {
        Some((begin, middle)) if begin < middle => format!("{}{MASKED}", word.get(..begin).unwrap_or_default()),
        _ => word.to_owned(),
    });
    let first = words.next().unwrap_or_default();
    words.fold(first, |line, word| line + " " + &word)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_in_a_log_is_masked() {
        let line = "level=info msg=\"join with\" token=K10abc::server:canary done";
        assert_eq!(without_tokens(line), "level=info msg=\"join with\" token=(secret) done");
        assert_eq!(last_lines("a\nb\nc\n", 2), ["b", "c"]);
    }

    #[test]
    fn k3s_own_log_file_was_not_read() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("k3s.log");
        std::fs::write(&file, "one\ntwo\nlevel=fatal\n").unwrap();
        let journal = || vec!["Starting k3s.service".to_owned(), "Started k3s.service".to_owned()];
        let lines = join_with_file(journal(), Some(1), &file, 4);
        assert_eq!(lines, ["Started k3s.service", "one", "two", "level=fatal"]);
        // K3s died before it wrote to its file again.
        let lines = join_with_file(vec!["flag provided but not defined".to_owned()], Some(u64::MAX), &file, 3);
        assert_eq!(lines, ["two", "level=fatal", "flag provided but not defined"]);
        assert_eq!(join_with_file(journal(), Some(1), Path::new("/nowhere"), 4), journal());
    }
}
