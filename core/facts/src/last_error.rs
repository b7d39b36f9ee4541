//! Finds K3s' own last error in the log of its unit.

/// The prefixes of the message that a Go binary prints when it fails fatally.
const FATAL: [&str; 4] = ["panic: ", "fatal error: ", "Error: ", "SIG"];

/// How systemd reports the end of K3s' process. `killed, status=9/KILL` or `exited, status=1/FAILURE` follows.
const PROCESS_EXITED: &str = "Main process exited, code=";

/// Returns the last fatal error of K3s since its last requested start. Falls back to its last other error before it exited, and then
/// to its last line. `lines` come from `journalctl -o short-iso` or from K3s' log file. The result includes neither time nor host.
#[must_use]
pub fn last_error(lines: &[String]) -> Option<String> {
    let (journal, file): (Vec<_>, Vec<_>) =
        lines.iter().map(|line| source_and_text(line)).partition(|(source, _)| source.is_some());
    let file = since_last_version(&file);
    let journal = since_requested_start(&journal);
    if let Some(fatal) = lines_of_k3s(file, journal).into_iter().rfind(|text| is_fatal(text)) {
        return Some(without_fields(fatal));
    }
    let journal = until_last_exit(journal);
    // A healthy K3s logs errors too, and none of them explains a signal.
    if let Some(signal) = unexpected_signal(journal) {
        return Some(format!("no fatal error before SIG{signal}"));
    }
    let k3s_lines = lines_of_k3s(file, journal);
    // K3s logs every error response that it sends, for example to a client that connects too early. Ignore those.
    if let Some(error) =
        k3s_lines.iter().rfind(|text| text.contains("level=error") && !text.contains("msg=\"Sending HTTP/"))
    {
        return Some(without_fields(error));
    }
    // The last line of a stack trace does not explain the failure.
    if k3s_lines.iter().any(|text| text.starts_with("goroutine ")) {
        return None;
    }
    k3s_lines.last().map(|text| without_fields(text))
}

fn lines_of_k3s<'a>(file: &[Line<'a>], journal: &[Line<'a>]) -> Vec<&'a str> {
    let k3s_lines = file.iter().chain(journal).filter(|(source, _)| *source != Some("systemd"));
    k3s_lines.map(|(_, text)| *text).filter(|text| !text.trim().is_empty()).collect()
}

fn until_last_exit<'a>(journal: &'a [Line<'a>]) -> &'a [Line<'a>] {
    let exit = journal.iter().rposition(|(source, text)| *source == Some("systemd") && text.contains(PROCESS_EXITED));
    exit.and_then(|index| journal.get(..=index)).unwrap_or(journal)
}

/// The signal that the last line reports, such as `KILL`, unless systemd sent it after a timeout.
fn unexpected_signal<'a>(journal: &[Line<'a>]) -> Option<&'a str> {
    if journal.iter().any(|(source, text)| *source == Some("systemd") && text.contains("timed out")) {
        return None;
    }
    let (_, last_text) = journal.last()?;
    let (_, exit) = last_text.split_once(PROCESS_EXITED)?;
    let status = exit.strip_prefix("killed").or_else(|| exit.strip_prefix("dumped"))?;
    let (_, signal) = status.split_once('/')?;
    Some(signal)
}

/// The source of a line, if it is from the journal, and its text.
type Line<'a> = (Option<&'a str>, &'a str);

/// Returns the lines since the last requested start. Automatic restarts do not count, because the error that caused them is still
/// relevant.
fn since_requested_start<'a>(journal: &'a [Line<'a>]) -> &'a [Line<'a>] {
    let mut start = 0;
    let mut is_automatic = false;
    for (index, (_, text)) in journal.iter().enumerate().filter(|(_, (source, _))| *source == Some("systemd")) {
        if text.contains("Scheduled restart job") {
            is_automatic = true;
        } else if text.starts_with("Starting ") {
            if !is_automatic {
                start = index;
            }
            is_automatic = false;
        }
    }
    journal.get(start..).unwrap_or_default()
}

/// Returns the lines since the last start. K3s' log file has no lines from systemd, but K3s logs its version at every start.
fn since_last_version<'a>(file: &'a [Line<'a>]) -> &'a [Line<'a>] {
    let mut start = 0;
    let mut running = None;
    for (index, (_, text)) in file.iter().enumerate() {
        let version = text.split_once("Starting k3s ").map(|(_, version)| version);
        if version.is_some() && version != running {
            start = index;
            running = version;
        }
    }
    file.get(start..).unwrap_or_default()
}

fn is_fatal(text: &str) -> bool {
    // Kubernetes' components write `F1231 02:00:00.000000 …`.
    let date = text.strip_prefix('F').and_then(|rest| rest.split(' ').next());
    date.is_some_and(|date| date.len() == 4 && date.bytes().all(|it| it.is_ascii_digit()))
        || text.contains("level=fatal")
        || FATAL.iter().any(|word| text.starts_with(word))
}

/// Splits `2026-12-30T12:49:48+0000 n1 k3s[1310]: text`.
fn source_and_text(line: &str) -> Line<'_> {
    let parts = || {
        let [time, _host, source, text] = <[&str; 4]>::try_from(line.splitn(4, ' ').collect::<Vec<_>>()).ok()?;
        let name = source.strip_suffix("]:")?.split_once('[')?.0;
        time.starts_with(|first: char| first.is_ascii_digit()).then_some((Some(name), text))
    };
    parts().unwrap_or((None, line))
}

/// The message of `time="…" level=error msg="…"`, with the fields that follow it.
fn without_fields(text: &str) -> String {
    let Some((_, message)) = text.split_once(" msg=").filter(|_| text.starts_with("time=")) else {
        return text.trim().to_owned();
    };
    // The log quotes strings in the same way as JSON.
    serde_json::from_str(message).unwrap_or_else(|_| message.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn last(lines: &[&str]) -> Option<String> {
        let in_journal = |line: &&str| match line.strip_prefix("systemd ") {
            Some(text) => format!("2026-12-30T12:49:48+0000 n1 systemd[1]: {text}"),
            None => format!("2026-12-30T12:49:48+0000 n1 k3s[1310]: {line}"),
        };
        last_error(&lines.iter().map(in_journal).collect::<Vec<_>>())
    }

    const REMAINS: &str = "systemd k3s.service: Unit process 1310 (k3s) remains running after unit stopped.";

    #[test]
    fn it_is_the_line_of_k3s_and_not_of_systemd() {
        let fatal = r#"time="2026-12-30T12:49:47Z" level=fatal msg="flag \"x\" is unknown""#;
        let error = r#"time="2026-12-30T12:49:47Z" level=error msg="watch ended""#;
        assert_eq!(last(&[fatal, error, REMAINS]).unwrap(), r#"flag "x" is unknown"#);
        assert_eq!(last(&[error, "I1230 12:49:47.1 1 a.go:1] Started", REMAINS]).unwrap(), "watch ended");
        assert_eq!(last(&["listening", REMAINS]).unwrap(), "listening");
        assert_eq!(last(&[REMAINS]), None);
    }

    #[test]
    fn a_panic_is_named_and_not_its_stack() {
        let stack = ["panic: nil map", "", "goroutine 1 [running]:", "main.main()", REMAINS];
        assert_eq!(last(&stack).unwrap(), "panic: nil map");
        assert_eq!(last(&stack[1..]), None);
        assert_eq!(
            last(&["F1230 12:49:47.1 1 a.go:1] no cgroup", "more"]).unwrap(),
            "F1230 12:49:47.1 1 a.go:1] no cgroup"
        );
    }

    #[test]
    fn errors_of_the_version_that_was_stopped_do_not_count() {
        let old = r#"time="x" level=fatal msg="context canceled""#;
        let lines =
            ["systemd Stopping k3s.service...", old, "systemd Starting k3s.service...", "Starting k3s v2", REMAINS];
        assert_eq!(last(&lines).unwrap(), "Starting k3s v2");
    }

    #[test]
    fn a_crash_counts_after_an_automatic_restart_but_not_after_a_rollback() {
        let (start, restart) =
            ("systemd Starting k3s.service...", "systemd k3s.service: Scheduled restart job, restart counter is at 1.");
        assert_eq!(last(&[start, "panic: new", restart, start, "loading"]).unwrap(), "panic: new");
        assert_eq!(last(&[start, "panic: new", restart, start, "panic: new", start, "waiting"]).unwrap(), "waiting");
    }

    #[test]
    fn the_log_file_of_k3s_counts_from_the_start_of_the_last_version() {
        let journal = "2026-12-30T12:49:48+0000 n1 systemd[1]: Starting k3s.service...";
        let mut lines =
            ["Starting k3s v1", "level=fatal old", "Starting k3s v2", "level=error new", "Starting k3s v2", journal]
                .map(str::to_owned);
        assert_eq!(last_error(&lines).unwrap(), "level=error new");
        lines.rotate_right(1);
        assert_eq!(last_error(&lines).unwrap(), "level=error new");
    }

    #[test]
    fn an_answer_to_a_client_is_no_cause() {
        let lines = ["level=error database is locked", r#"level=error msg="Sending HTTP/1.1 502 response""#];
        assert_eq!(last_error(&lines.map(str::to_owned)).unwrap(), lines[0]);
    }

    #[test]
    fn an_ordinary_error_is_not_the_cause_of_a_kill() {
        let killed = "systemd k3s.service: Main process exited, code=killed, status=9/KILL";
        let unrelated = "level=error watch ended";
        assert_eq!(last(&[unrelated, killed, REMAINS]).unwrap(), "no fatal error before SIGKILL");
        assert_eq!(last(&["listening", killed, "loading"]).unwrap(), "no fatal error before SIGKILL");
        assert_eq!(last(&["panic: nil map", killed]).unwrap(), "panic: nil map");
        let timeout = "systemd k3s.service: start operation timed out. Terminating.";
        assert_eq!(last(&["level=error no quorum", timeout, killed]).unwrap(), "level=error no quorum");
    }

    #[test]
    fn an_error_after_the_automatic_restart_is_not_the_cause_of_the_exit() {
        let exited = "systemd k3s.service: Main process exited, code=exited, status=1/FAILURE";
        assert_eq!(
            last(&["level=error lease lost", exited, "level=error not ready"]).unwrap(),
            "level=error lease lost"
        );
    }
}
