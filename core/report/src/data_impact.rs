//! What a run did to the cluster's data.

use belay_engine::{EndState, FaultKind};
use belay_facts::Author;
use belay_plan::{Goal, RollbackMode, StepKind};

use crate::count;
use crate::model::{Lost, NodeReport, Report, StepOutcome, StepReport, Vanished, yours_counted};
use crate::proof::level_words;

/// Whether objects were lost, and where they are.
#[must_use]
pub fn data_impact(report: &Report) -> String {
    let Some(vanished) = report.vanished.as_ref().and_then(Vanished::sentence) else { return datastore_impact(report) };
    let has_discarded = |lost: &Lost| !lost.complete || lost.unlisted > 0 || lost.by(Author::User).next().is_some();
    if report.lost().is_some_and(has_discarded) {
        format!("{vanished}. {}", datastore_impact(report))
    } else {
        vanished
    }
}

/// What Belay itself has done to the datastore.
fn datastore_impact(report: &Report) -> String {
    let untouched = match report.vanished {
        Some(_) => "Nothing was lost",
        None => "The datastore was kept; its objects were not compared",
    };
    let Some(first) = report.nodes.first() else { return String::new() };
    if let Some(lost) = report.lost() {
        return lost.restore_sentence().unwrap_or_else(|| discarded(lost));
    }
    let replaces_data = |kind| matches!(kind, Some(StepKind::PutBack | StepKind::Restore | StepKind::ExchangeRows));
    let mut attempts = report.steps().filter(|step| replaces_data(step.kind) && step.state != StepOutcome::NotReached);
    // No step has tried to replace the data, or each one was refused.
    let has_same_data = attempts.all(was_refused);
    match report.state() {
        _ if report.goal == Goal::Backup => backup_data(first),
        Some(EndState::Unchanged) if !report.is_halted() => "Unchanged".to_owned(),
        Some(EndState::Unchanged) => untouched.to_owned(),
        Some(EndState::Committed | EndState::Restored) if has_same_data => untouched.to_owned(),
        Some(EndState::Committed | EndState::Restored) => {
            "The earlier datastore was restored; the discarded writes are not known".to_owned()
        }
        _ if has_same_data => unfinished(first),
        _ => format!("The datastore was being restored; Belay has deleted neither version{}", backup_note(first)),
    }
}

fn was_refused(step: &StepReport) -> bool {
    step.fault().is_some_and(|fault| fault.kind == FaultKind::Refused)
}

fn backup_data(report: &NodeReport) -> String {
    match (report.state(), &report.receipt) {
        (Some(EndState::Committed), Some(receipt)) => {
            let keys = receipt.keys.map(|keys| format!("{keys} keys"));
            let level = receipt.level.as_deref().map(|level| level_words(level).to_owned());
            let integrity = receipt.integrity.as_ref().map(|result| format!("integrity {result}"));
            [keys, integrity, level].into_iter().flatten().collect::<Vec<_>>().join(" · ")
        }
        _ if report.begun(StepKind::BootBackup).is_some_and(|boot| boot.state != StepOutcome::Done) => {
            "Unchanged. K3s has not been shown to start from the new backup".to_owned()
        }
        (_, Some(_)) => "Unchanged. The new backup on the node is verified".to_owned(),
        (_, None) => "Unchanged. There is no new backup; earlier backups are kept".to_owned(),
    }
}

/// The data impact of a run that did not finish. The watchdog may have rolled back without this journal showing it.
fn unfinished(report: &NodeReport) -> String {
    let is_outcome_unknown = matches!(report.state(), None | Some(EndState::Abandoned));
    let has_copy = matches!(report.way_back.class, RollbackMode::Keep | RollbackMode::Binary)
        && report.begun(StepKind::SaveRollbackCopy).is_some();
    if is_outcome_unknown && has_copy && report.begun(StepKind::Start).is_some() {
        return "Intact up to the restart. A rollback may discard later writes".to_owned();
    }
    format!("Nothing was discarded{}", backup_note(report))
}

fn backup_note(report: &NodeReport) -> String {
    if report.receipt.is_some() { ". A verified backup exists".to_owned() } else { String::new() }
}

/// The writes that an automatic rollback has discarded.
fn discarded(lost: &Lost) -> String {
    let yours = lost.by(Author::User).count();
    let what = match (lost.complete, yours, usize::try_from(lost.unlisted).unwrap_or(usize::MAX)) {
        (true, 0, 0) => return "None of your objects were lost".to_owned(),
        (true, _, 0) => format!("Writes to {}", yours_counted(yours)),
        (true, _, more) => {
            format!("Writes to {} and {}", yours_counted(yours), count(more, "unlisted object", "unlisted objects"))
        }
        (false, ..) => {
            return "Writes since the restart could not all be listed, and were discarded; a copy is kept".to_owned();
        }
    };
    format!("{what} were discarded; a copy is kept")
}
