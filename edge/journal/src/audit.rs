//! The audit trail: one line in the system's log for each change.
//!
//! Anyone who can write a journal can also recompute its hash chain, but cannot change a log line that has left the machine.
//!
//! ```text
//! belay-audit run=2026-11-23-3fa9 node=n1 record=7 hash=<64 hex> event=intent step=n1.swap user=anna@laptop …
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::os::unix::net::UnixDatagram;
use std::path::Path;
use std::time::Duration;

/// The first word of each line, and its identifier in journald.
pub const IDENTIFIER: &str = "belay-audit";
/// The send timeout. K3s may be down during a step, so an unresponsive journald must not delay the step.
const SEND_WITHIN: Duration = Duration::from_millis(100);

/// One audit line. Values contain only plain characters, so that log servers do not quote them and a name cannot forge a field or a line.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AuditLine(Vec<(String, String)>);

const fn is_plain(letter: char) -> bool {
    letter.is_ascii_alphanumeric() || matches!(letter, '@' | '.' | '_' | ':' | '+' | '-' | '/')
}

impl AuditLine {
    #[must_use]
    pub fn of_run(run: &str) -> Self {
        Self::default().with("run", Some(run))
    }

    /// Adds a field, unless `value` is `None`. Characters that are not plain become `_`.
    #[must_use]
    pub fn with(mut self, name: &str, value: Option<impl std::fmt::Display>) -> Self {
        let plain = |value: String| value.chars().take(256).map(|it| if is_plain(it) { it } else { '_' }).collect();
        if let Some(value) = value {
            self.0.push((name.to_owned(), plain(value.to_string())));
        }
        self
    }

    /// Adds the sequence number and the hash of a journal record.
    #[must_use]
    pub fn with_record(self, record: u64, hash: &str) -> Self {
        self.with("record", Some(record)).with("hash", Some(hash))
    }

    /// Extracts the audit line from `text`, ignoring whatever a log server has added around it.
    #[must_use]
    pub fn find_in(text: &str) -> Option<Self> {
        let (_, rest) = text.split_once(&format!("{IDENTIFIER} run="))?;
        let audit_text = rest.split(|it| !is_plain(it) && it != ' ' && it != '=').next()?;
        let audit_text = format!("run={audit_text}");
        let fields = audit_text.split(' ').map_while(|field| field.split_once('='));
        Some(Self(fields.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()))
    }

    #[must_use]
    pub fn get(&self, name: &str) -> Option<&str> {
        self.0.iter().find(|(key, _)| key == name).map(|(_, value)| value.as_str())
    }

    /// Sends the line to journald, whose socket is under `run_dir`. Does nothing on a machine without journald.
    pub fn send(&self, run_dir: &Path) {
        let fields: String =
            self.0.iter().map(|(name, value)| format!("BELAY_{}={value}\n", name.to_uppercase())).collect();
        // Facility 10 is authpriv, and priority 5 is notice.
        let datagram =
            format!("MESSAGE={self}\nSYSLOG_IDENTIFIER={IDENTIFIER}\nSYSLOG_FACILITY=10\nPRIORITY=5\n{fields}");
        let _ = UnixDatagram::unbound().and_then(|socket| {
            socket.set_write_timeout(Some(SEND_WITHIN))?;
            socket.send_to(datagram.as_bytes(), run_dir.join("systemd/journal/socket"))
        });
    }
}

impl std::fmt::Display for AuditLine {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(IDENTIFIER)?;
        self.0.iter().try_for_each(|(name, value)| write!(f, " {name}={value}"))
    }
}

/// The result of comparing a journal with the audit trail.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize)]
#[serde(rename_all = "kebab-case", tag = "state")]
pub enum Audited {
    NoLines,
    /// The journal is unmodified up to this record. Its hash covers all earlier records, so missing audit lines do not matter.
    Confirmed {
        record: u64,
    },
    /// This is the first record whose hash differs from the hash in its audit line.
    Rewritten {
        record: u64,
    },
    /// The journal ends before this record.
    Shortened {
        record: u64,
    },
}

impl Audited {
    /// Compares the hashes of a journal's records, in their order, with the lines about that journal.
    pub fn compare<'a>(hashes: &[String], lines: impl IntoIterator<Item = &'a AuditLine>) -> Self {
        let mut logged_hashes: BTreeMap<u64, BTreeSet<&str>> = BTreeMap::new();
        for line in lines {
            // A log server may have truncated the line.
            let hash = line.get("hash").filter(|hash| hash.len() == 64);
            if let Some((record, hash)) = line.get("record").and_then(|it| it.parse().ok()).zip(hash) {
                logged_hashes.entry(record).or_default().insert(hash);
            }
        }
        let differs = |(journal_hash, record): &(&String, u64)| {
            logged_hashes.get(record).is_some_and(|logged| logged.iter().any(|it| it != journal_hash))
        };
        match (hashes.iter().zip(1..).find(differs), logged_hashes.last_key_value()) {
            (Some((_, record)), _) => Self::Rewritten { record },
            (None, Some((&record, _))) if record > hashes.len() as u64 => Self::Shortened { record },
            (None, Some((&record, _))) => Self::Confirmed { record },
            (None, None) => Self::NoLines,
        }
    }

    #[must_use]
    pub const fn contradicts(self) -> bool {
        matches!(self, Self::Rewritten { .. } | Self::Shortened { .. })
    }
}

/// The node of a step such as `n1.fence` or `n1.back.release`.
#[must_use]
pub fn node_of_step(step: &str) -> Option<&str> {
    step.rsplit_once('.').map(|(node, _)| node.trim_end_matches(".back"))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn hashes(letters: &str) -> Vec<String> {
        letters.chars().map(|letter| letter.to_string().repeat(64)).collect()
    }

    fn lines(letters: &str) -> Vec<AuditLine> {
        hashes(letters).iter().zip(1..).map(|(hash, record)| AuditLine::of_run("r").with_record(record, hash)).collect()
    }

    #[test]
    fn a_rewritten_or_shortened_journal_contradicts_its_lines() {
        let told = lines("abc");
        assert_eq!(Audited::compare(&hashes("abc"), &told), Audited::Confirmed { record: 3 });
        assert_eq!(Audited::compare(&hashes("abcd"), &told[2..]), Audited::Confirmed { record: 3 });
        assert_eq!(Audited::compare(&hashes("aef"), &told), Audited::Rewritten { record: 2 });
        assert_eq!(Audited::compare(&hashes("ab"), &told), Audited::Shortened { record: 3 });
        assert_eq!(Audited::compare(&hashes("abc"), &[]), Audited::NoLines);
    }

    #[test]
    fn later_lines_do_not_hide_a_rewrite() {
        assert_eq!(
            Audited::compare(&hashes("aef"), &[lines("abc"), lines("aef")].concat()),
            Audited::Rewritten { record: 2 }
        );
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: proptest::test_runner::RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn no_name_forges_a_field_in_any_export(user in "(.|\n| hash=| belay-audit run=)*", form in 0..3usize) {
            let line = AuditLine::of_run("r").with("user", Some(&user)).with_record(1, &"a".repeat(64));
            let exported = [
                format!("Dec 26 15:19:06 n1 belay-audit[7]: {line}\r"),
                serde_json::json!({ "MESSAGE": line.to_string(), "PRIORITY": "5" }).to_string(),
                format!("7,\"{line}\",n1"),
            ];
            prop_assert_eq!(AuditLine::find_in(&exported[form]), Some(line));
        }
    }
}
