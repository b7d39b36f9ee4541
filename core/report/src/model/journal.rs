//! What the journal says about the run as a whole: its end, its resumes and its notes.

use belay_engine::{EndState, Event, IllegalEvent, Record};
use belay_facts::Digest;
use jiff::Timestamp;
use serde::{Deserialize, Serialize};

/// How the run ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub struct EndReport {
    pub state: EndState,
    pub at: Timestamp,
    pub why: String,
    /// The reason in the journal. `why` differs while something is left open.
    #[serde(skip)]
    pub(super) recorded_why: String,
}

/// A coordinator resumed the run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub struct ResumeReport {
    pub at: Timestamp,
    pub by: String,
    /// The version of Belay that resumed it.
    pub belay: String,
    pub generation: u64,
}

/// A note in the journal, or from after its end.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Noted {
    pub at: Timestamp,
    pub says: String,
}

/// Something that a later version of Belay did in the run and that this version does not know.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub struct LaterReport {
    pub belay: String,
    /// Such as `the step n1.defrag`.
    pub what: String,
}

/// Details of the journal.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub struct JournalReport {
    pub records: usize,
    pub first: Option<Timestamp>,
    pub last: Option<Timestamp>,
    pub opened_by: Option<String>,
    /// The version of Belay that created the journal.
    pub belay: Option<String>,
    /// The digest of the plan with which the journal was created. If it differs from that of the report, the journal
    /// belongs to another plan.
    pub plan: Option<Digest>,
    /// The highest generation. Each Belay process that takes over the run has a higher one than the process before it.
    pub generation: u64,
    /// The boots of the coordinator's machine, in order. There is more than one if the machine was restarted during the
    /// run.
    pub boots: Vec<String>,
    /// Why the order of the records is impossible; `None` for a valid journal.
    pub unsound: Option<String>,
}

pub(super) fn journal(records: &[Record], illegal: Option<IllegalEvent>) -> JournalReport {
    let mut boots: Vec<String> = Vec::new();
    for record in records {
        if !boots.contains(&record.boot) {
            boots.push(record.boot.clone());
        }
    }
    let open = records.iter().find_map(|record| match &record.event {
        Event::Open { plan, by, belay, .. } => Some((*plan, by.clone(), belay.clone())),
        _ => None,
    });
    let (plan, opened_by, belay) =
        open.map_or((None, None, None), |(plan, by, belay)| (Some(plan), Some(by), Some(belay)));
    JournalReport {
        records: records.len(),
        first: records.first().map(|record| record.at),
        last: records.last().map(|record| record.at),
        opened_by,
        belay,
        plan,
        generation: records.iter().map(|record| record.generation).max().unwrap_or(0),
        boots,
        unsound: illegal.map(|illegal| illegal.to_string()),
    }
}

pub(super) fn end(records: &[Record]) -> Option<EndReport> {
    records.iter().rev().find_map(|record| match &record.event {
        Event::End { state, why } => {
            Some(EndReport { state: *state, at: record.at, why: why.clone(), recorded_why: why.clone() })
        }
        _ => None,
    })
}

pub(super) fn resumes(records: &[Record]) -> Vec<ResumeReport> {
    let resume = |record: &Record| match &record.event {
        Event::Resumed { by, belay, .. } => {
            Some(ResumeReport { at: record.at, by: by.clone(), belay: belay.clone(), generation: record.generation })
        }
        _ => None,
    };
    records.iter().filter_map(resume).collect()
}

pub(super) fn notes(records: &[Record]) -> Vec<Noted> {
    let note = |record: &Record| match &record.event {
        Event::Note { says } | Event::Superseded { says } => Some(Noted { at: record.at, says: says.clone() }),
        _ => None,
    };
    records.iter().filter_map(note).collect()
}
