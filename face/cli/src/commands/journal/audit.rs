//! The part of `belay journal verify` that compares a journal with the audit trail.

use std::path::Path;

use belay_facts::{Destination, ErrorCode};
use belay_journal::audit::{AuditLine, Audited, node_of_step};
use belay_operations::Error;
use belay_operations::audit::{lines_in_file, lines_in_journald};
use belay_report::Mark;
use serde_json::Value;

use super::JournalBytes;
use super::verify::{Side, Verified, examine};

/// The lines of the audit trail about one run.
pub(super) struct Trail {
    lines: Vec<AuditLine>,
    /// An export contains the lines of all machines.
    is_export: bool,
}

impl Trail {
    /// Call this before reading the journal. Otherwise a run in progress could add lines for records that the journal lacks.
    pub(super) async fn read(export: Option<&Path>, machine: Option<&Destination>, run: &str) -> Result<Self, Error> {
        let lines = match export {
            Some(file) => lines_in_file(file, run)?,
            None => lines_in_journald(machine, run).await,
        };
        Ok(Self { lines, is_export: export.is_some() })
    }

    /// Compares record hashes with the lines of one side. Lines written by a coordinator have no `node` field.
    pub(super) fn compare(&self, hashes: &[String], side: Side, node: Option<&str>) -> Audited {
        let is_own = |line: &&AuditLine| match line.get("node") {
            Some(named) => side == Side::Node && (!self.is_export || Some(named) == node),
            None => side == Side::Coordinator,
        };
        Audited::compare(hashes, self.lines.iter().filter(is_own))
    }

    /// Verifies a journal, and compares it with the audit trail. Without `node`, the journal's own records determine whose it is.
    pub(super) fn examine(&self, journal: &JournalBytes, node: Option<&str>) -> Result<Verified, Error> {
        let verified = examine(journal)?;
        if !verified.whole {
            return Ok(verified);
        }
        let (records, _) = belay_journal::read_bytes::<Value>(&journal.name, &journal.bytes)
            .map_err(|error| Error::refused(ErrorCode::StateDamaged, error))?;
        let first_step = records.iter().find_map(|record| record.body.pointer("/ev/intent/step")?.as_str());
        let hashes: Vec<String> = records.iter().map(|record| record.hash.clone()).collect();
        let side = if node.is_some() { Side::Node } else { verified.side };
        let audit = self.compare(&hashes, side, node.or(first_step.and_then(node_of_step)));
        Ok(Verified { whole: !audit.contradicts(), audit: Some(audit), ..verified })
    }
}

pub(super) fn audit_sentence(audit: Audited, records: u64) -> (Mark, String) {
    match audit {
        Audited::NoLines => {
            (Mark::Known, "The audit trail has no entries for it, so a rewrite cannot be detected.".to_owned())
        }
        Audited::Confirmed { record } if record == records => {
            (Mark::Yes, "The audit trail confirms all its records.".to_owned())
        }
        Audited::Confirmed { record } => {
            (Mark::Known, format!("The audit trail confirms it only up to record {record}."))
        }
        Audited::Rewritten { record } => {
            (Mark::No, format!("It was rewritten: the audit trail has a different hash for record {record}."))
        }
        Audited::Shortened { record } => (Mark::No, format!("It was truncated: the audit trail has {record} records.")),
    }
}
