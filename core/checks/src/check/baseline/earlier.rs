//! Reads the baselines of earlier versions, which stored the evidence itself as `SENTENCE (FILE`.
//!
//! The texts here are copies of what those versions wrote, so they must not change when a message does.

use std::collections::{BTreeMap, BTreeSet};

use super::entries::numbered_entries;
use crate::findings::finding::Finding;
use crate::findings::subject::Subject;

/// Each sentence began with the ID of its subject, followed by one of these.
const AFTER_THE_ID: [&str; 4] = [", gone in 1.", " only names a chart", ", which excludes ", ", which Belay "];

/// Earlier versions stored each of these lists as a whole, without the names of its charts.
const CHART_LISTS: [&str; 2] = ["`helmCharts`", "`dependencies`"];

/// Whether the stored evidence covers all subjects of the finding.
pub(super) fn covers(stored: &BTreeSet<String>, finding: &Finding) -> bool {
    // Earlier versions stored only evidence that ended with a relative path and a line.
    let subjects =
        finding.subjects.iter().filter(|it| Subject::from_text(&it.seen).is_some_and(|it| it.has_relative_path()));
    let subjects = subjects.filter(|it| !is_in_stored_list(it, stored));
    // They stored equal sentences only once.
    let distinct: BTreeMap<_, _> =
        subjects.map(|it| (it.seen.rsplit_once(':').map(|(text, _line)| text), it)).collect();
    let known: Vec<Subject> = stored.iter().filter_map(|entry| subject_of(&finding.rule, entry)).collect();
    let known: BTreeSet<String> = numbered_entries(known.iter().map(file_and_id)).collect();
    distinct.keys().flatten().all(|text| stored.contains(*text))
        || numbered_entries(distinct.into_values().map(file_and_id)).all(|entry| known.contains(&entry))
}

fn is_in_stored_list(subject: &Subject, stored: &BTreeSet<String>) -> bool {
    let list = CHART_LISTS.iter().find(|list| subject.id.starts_with(**list));
    list.is_some_and(|list| stored.contains(&format!("{list} only names a chart ({}", subject.file)))
}

fn file_and_id(subject: &Subject) -> (&str, &str) {
    (&subject.file, &subject.id)
}

fn subject_of(rule: &str, entry: &str) -> Option<Subject> {
    let mut subject = Subject::from_text(&format!("{entry}:1)"))?;
    if rule == "belay-folder-unread" {
        let is_template = subject.id.starts_with("the template computes");
        subject.id = if is_template { "template" } else { "unreadable" }.to_owned();
    } else if let Some(end) = AFTER_THE_ID.iter().filter_map(|text| subject.id.find(text)).min() {
        subject.id.truncate(end);
    }
    Some(subject)
}
