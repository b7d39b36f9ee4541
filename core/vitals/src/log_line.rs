//! Parses the log lines of K3s and containerd. Lines that differ only in their details get the same name, called their kind.

use jiff::Timestamp;

/// The longest name of a kind of error.
const MAX_NAME: usize = 160;

/// Names the kind of error that a line of the log of K3s or containerd reports: where it comes from, and its message without
/// numbers, addresses and ids. `None` if the line reports no error.
///
/// ```text
/// E1222 09:17:18.709702   47 reflector.go:227] "Failed to watch" err="…"    →  reflector.go "Failed to watch"
/// time="…" level=error msg="Sending 503 response to 127.0.0.1:52112"          →  "Sending # response to #"
/// ```
#[must_use]
pub fn error_kind(line: &str) -> Option<String> {
    kind_of(line, &['E', 'F'], &["level=error", "level=fatal", "level=panic"])
}

/// The same for a line that reports a warning.
#[must_use]
pub fn warning_kind(line: &str) -> Option<String> {
    kind_of(line, &['W'], &["level=warning"])
}

/// The message of a line in which K3s or one of its components refuses a flag or a feature gate.
#[must_use]
pub fn refusal(line: &str) -> Option<&str> {
    let words = [
        "unknown flag: ",
        "flag provided but not defined",
        "unrecognized feature gate",
        "cannot set feature gate",
        "invalid argument \"",
    ];
    let at = words.iter().filter_map(|words| line.find(words)).min()?;
    Some(line.get(at..)?.trim_end_matches('"'))
}

/// `letters` are the log levels in klog format (Kubernetes), and `levels` are those in logrus format (K3s).
fn kind_of(line: &str, letters: &[char], levels: &[&str]) -> Option<String> {
    let message = without_prefix(line);
    klog_error(message, letters)
        .or_else(|| logrus_error(message, levels))
        .map(|kind| kind.chars().take(MAX_NAME).collect())
}

/// Removes what journalctl writes before the message: `2026-12-22T09:15:17+00:00 n1 k3s[1412]: `.
fn without_prefix(line: &str) -> &str {
    let has_time = line.starts_with("20") && line.as_bytes().get(4) == Some(&b'-');
    if !has_time {
        return line;
    }
    let after = line.find("]: ").and_then(|at| line.get(at + 3..));
    after.unwrap_or(line)
}

/// An error of a Kubernetes component: `E1222 09:17:18.709702   47 reflector.go:227] message`.
fn klog_error(line: &str, letters: &[char]) -> Option<String> {
    let rest = line.strip_prefix(letters)?;
    let is_date = rest.get(..4).is_some_and(|date| date.bytes().all(|byte| byte.is_ascii_digit()));
    if !is_date {
        return None;
    }
    let (head, message) = rest.split_once("] ")?;
    let (file, _) = head.rsplit(' ').next()?.split_once(':')?;
    // What follows a quoted message are its details.
    let message = match message.strip_prefix('"') {
        Some(quoted) => quoted.split('"').next().unwrap_or_default(),
        None => message,
    };
    Some(format!("{file} \"{}\"", masked(message)))
}

/// An error of K3s itself or of containerd: `time="…" level=error msg="message"`.
fn logrus_error(line: &str, levels: &[&str]) -> Option<String> {
    let at = levels.iter().find_map(|level| line.find(level))?;
    let after = line.get(at..)?.split_once("msg=")?.1;
    let message = match after.strip_prefix('"') {
        Some(quoted) => quoted_text(quoted),
        None => after.split(' ').next().unwrap_or_default().to_owned(),
    };
    Some(format!("\"{}\"", masked(&message)))
}

/// The text up to the closing quote, without escapes.
fn quoted_text(text: &str) -> String {
    let mut unescaped = String::new();
    let mut chars = text.chars();
    while let Some(c) = chars.next() {
        match c {
            '"' => break,
            '\\' => unescaped.extend(chars.next()),
            other => unescaped.push(other),
        }
    }
    unescaped
}

/// Replaces every word with a digit, because numbers, addresses and ids differ each time.
fn masked(message: &str) -> String {
    let mut words: Vec<&str> = Vec::new();
    for word in message.split_whitespace() {
        let word = if word.contains(|c: char| c.is_ascii_digit()) { "#" } else { word };
        if word != "#" || words.last() != Some(&"#") {
            words.push(word);
        }
    }
    words.join(" ")
}

/// When a line was written, if it has a full date, as lines from journalctl, K3s and containerd do.
#[must_use]
pub fn logged_at(line: &str) -> Option<Timestamp> {
    let text = match line.split_once("time=\"").filter(|(before, _)| before.is_empty()) {
        Some((_, rest)) => rest.split('"').next()?,
        None => line.split(' ').next()?,
    };
    text.parse().ok()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn the_same_error_has_the_same_name_each_time() {
        let first = r#"E1222 09:17:18.709702   13382 reflector.go:227] "Failed to watch" err="apiserver not ready" type="configmaps""#;
        let later = r#"2026-12-22T09:20:18+00:00 n1 k3s[47]: E1222 09:20:18.1   7 reflector.go:230] "Failed to watch" err="other""#;
        assert_eq!(error_kind(first).as_deref(), Some(r#"reflector.go "Failed to watch""#));
        assert_eq!(error_kind(first), error_kind(later));
        let own = r#"time="2026-11-23T17:11:38Z" level=error msg="Sending HTTP/1.1 503 response to 127.0.0.1:52112: it said \"no\"""#;
        assert_eq!(error_kind(own).as_deref(), Some("\"Sending # response to # it said \"no\"\""));
        let plain = "E1123 17:11:38.264444      47 controller.go:95] error syncing 'kube-system/x-7d4f': timeout";
        assert_eq!(error_kind(plain).as_deref(), Some(r#"controller.go "error syncing # timeout""#));
    }

    #[test]
    fn other_lines_report_no_error() {
        for line in [
            "I1123 17:11:38.267484      47 server.go:161] Version: v1.35.5+k3s1",
            r#"W1123 17:11:38.527802      47 genericapiserver.go:787] "Skipping API""#,
            r#"time="2026-11-23T17:11:36Z" level=info msg="level=error is only mentioned here""#,
            "Starting k3s.service - Lightweight Kubernetes...",
            "Everything is fine] here",
            "",
        ] {
            assert_eq!(error_kind(line), None, "{line}");
        }
    }

    #[test]
    fn the_time_of_a_line_is_read() {
        let at: Timestamp = "2026-12-22T09:20:18Z".parse().unwrap();
        assert_eq!(logged_at("2026-12-22T09:20:18+00:00 n1 k3s[47]: x"), Some(at));
        assert_eq!(logged_at(r#"time="2026-12-22T09:20:18Z" level=info"#), Some(at));
        assert_eq!(logged_at("E1222 09:20:18.1   7 reflector.go:230] x"), None);
    }

    proptest! {
        #[test]
        fn no_line_is_too_odd(line in "\\PC{0,80}", klog in "[EF][0-9]{0,5} .{0,40}", own in "level=error msg=.{0,40}") {
            for text in [line, klog, own] {
                let kind = error_kind(&text);
                prop_assert!(kind.is_none_or(|kind| kind.chars().count() <= MAX_NAME && !kind.contains(|c: char| c.is_ascii_digit()) || text.contains(".go")));
                let _ = logged_at(&text);
            }
        }
    }
}
