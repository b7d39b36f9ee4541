//! Finds the audit trail lines that belong to a journal, either in a log server's export or in journald on the original machine.

use std::io::{BufRead as _, BufReader, Read as _};
use std::path::Path;

use belay_facts::{Destination, ErrorCode};
use belay_journal::audit::AuditLine;

use crate::error::Error;
use crate::logins::link::open_link;

/// In bytes. The rest of a longer line counts as a line of its own.
const LONGEST_LINE: u64 = 1024 * 1024;

/// Reads the lines about one run from an export of any size.
pub fn lines_in_file(file: &Path, run: &str) -> Result<Vec<AuditLine>, Error> {
    let fail = |error: std::io::Error| {
        Error::refused(
            ErrorCode::InvalidInput,
            format!("could not read the audit trail from {}: {error}", file.display()),
        )
        .with_hint("export the lines with `belay-audit` from your log server, as text or JSON")
    };
    let mut reader = BufReader::new(std::fs::File::open(file).map_err(fail)?);
    let (mut lines, mut line) = (Vec::new(), Vec::new());
    while (&mut reader).take(LONGEST_LINE).read_until(b'\n', &mut line).map_err(fail)? > 0 {
        // The lines are ASCII, so without its zero bytes an export in UTF-16 reads like any other.
        line.retain(|byte| *byte != 0);
        let text = String::from_utf8_lossy(&line);
        lines.extend(text.split('\r').filter_map(AuditLine::find_in).filter(|found| found.get("run") == Some(run)));
        line.clear();
    }
    Ok(lines)
}

/// The lines that journald still has on a node, or on this machine. Returns none if they cannot be read.
pub async fn lines_in_journald(machine: Option<&Destination>, run: &str) -> Vec<AuditLine> {
    let Ok(mut link) = open_link(machine).await else { return Vec::new() };
    let lines = link.audit_lines(run).await.unwrap_or_default();
    lines.iter().filter_map(|line| AuditLine::find_in(line)).filter(|found| found.get("run") == Some(run)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_export_is_read_in_any_encoding() {
        let line = AuditLine::of_run("r1").with_record(1, "abc");
        let text = format!("{line}\r\nsshd: accepted\r\n{}\r{line}", AuditLine::of_run("r10"));
        let wide: Vec<u8> = [0xfeff].into_iter().chain(text.encode_utf16()).flat_map(u16::to_le_bytes).collect();
        let file = tempfile::NamedTempFile::new().unwrap();
        for bytes in [text.into_bytes(), wide] {
            std::fs::write(file.path(), bytes).unwrap();
            assert_eq!(lines_in_file(file.path(), "r1").unwrap(), [line.clone(), line.clone()]);
        }
    }
}
