//! Makes the report of a run from its directory.

use std::collections::BTreeMap;

use belay_facts::{Coordinator, ErrorCode, Facts, Life};
use belay_report_model::{NodeReport, Noted, Report};
use belay_runner::{Clock, RunDir};

use crate::error::Error;

/// The file with notes from after the end of a run.
const NOTES: &str = "notes.json";
/// The file that records where the user's lost objects were saved.
pub const SAVED_OBJECTS: &str = "saved-objects.json";
/// The file with the objects that were deleted with their CRD or Helm release.
pub const VANISHED: &str = "vanished.json";

/// The report of a run from the current records of its journal.
pub fn read_report(dir: &RunDir) -> Result<Report, Error> {
    let report = report_with(dir, dir.facts("facts-after.json").as_ref())?;
    Ok(report.with_saved_objects(read_saved(dir, SAVED_OBJECTS)).with_vanished(read_saved(dir, VANISHED)))
}

/// The report with these facts from after the run instead of the saved ones.
pub fn report_with(dir: &RunDir, after: Option<&Facts>) -> Result<Report, Error> {
    let (stored, plan, before) = (dir.load()?, dir.shown_plan()?, dir.facts("facts.json"));
    // The report can be generated without the logs.
    let logs: BTreeMap<String, String> = dir.logs().unwrap_or_default().into_iter().collect();
    let nodes = plan.nodes.iter().zip(dir.records_by_node(&plan)?).map(|(node, records)| {
        NodeReport::from_journal(node, &records, logs.get(node.node()).map_or("", String::as_str))
    });
    let report = Report::new(&plan, nodes.collect())
        .ok_or_else(|| Error::refused(ErrorCode::StateDamaged, "the plan has no node"))?;
    let report = Report {
        findings: read_saved(dir, "findings.json").unwrap_or_default(),
        preview: read_saved(dir, "preview.json"),
        advisories: read_saved(dir, "advisories.json"),
        follow_ups: dir.follow_ups().ok().flatten().unwrap_or_default().done,
        later_notes: read_saved(dir, NOTES).unwrap_or_default(),
        ..report.with_facts(
            before.as_ref(),
            after,
            belay_rehearsal::result(&stored.plan, &stored.records, before.as_ref()),
        )
    };
    let report = match stored.later {
        Some(later) => report.with_later_version(&later.belay, &later.what, &later.hint(&dir.id())),
        None => report,
    };
    let holding = dir.holding();
    let is_another_process = |by: &&Coordinator| holding.life == Life::Lives && by.pid != std::process::id();
    Ok(match holding.by.as_ref().filter(is_another_process) {
        Some(by) => report.in_progress(&format!("process {} on {}", by.pid, by.host)),
        None => report,
    })
}

/// Stores notes about events after the end of a run, when its journal accepts no more records.
pub fn save_notes(dir: &RunDir, says: Vec<String>) -> Vec<Noted> {
    let at = Clock::of_this_machine().wall();
    let notes: Vec<Noted> = says.into_iter().map(|says| Noted { at, says }).collect();
    if !notes.is_empty() {
        // If saving fails, the report that is being written still includes the notes.
        let _ = dir.keep(NOTES, &notes);
    }
    notes
}

/// Whether the run has ended, and no note records a failure to deliver the notification about that.
pub fn is_end_notified(dir: &RunDir) -> bool {
    matches!(dir.end(), Ok(Some(_))) && !dir.path().join(NOTES).exists()
}

/// A missing or damaged file is omitted from the report. No decision depends on it.
fn read_saved<T: serde::de::DeserializeOwned>(dir: &RunDir, name: &str) -> Option<T> {
    dir.read(name).ok()?
}
