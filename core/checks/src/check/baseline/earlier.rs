//! Reads the baselines of earlier versions, which stored the evidence itself as `SENTENCE (FILE`.
//!
//! The texts here are copies of what those versions wrote, so they must not change when a message does.

use std::collections::BTreeSet;

use super::subject::{Subject, kind_and_name};

/// Whether these entries of one finding list the subject.
pub(super) fn is_listed(subject: &Subject<'_>, entries: &BTreeSet<String>) -> bool {
    // Earlier versions left out files with an absolute path.
    if entries.is_empty() {
        return subject.file.starts_with('/');
    }
    if subject.evidence.rsplit_once(':').is_some_and(|(without_line, _)| entries.contains(without_line)) {
        return true;
    }
    let end = format!(" ({}", subject.file);
    let has_sentence = |start: String| {
        let mut matching = entries.range(start.clone()..).take_while(|entry| entry.starts_with(&start));
        matching.any(|entry| entry.ends_with(&end))
    };
    match subject.objects {
        [] => has_sentence(String::new()),
        [object] => {
            has_sentence(format!("{} {}, gone in 1.", object.0.api_version, kind_and_name(object)))
                || has_sentence(format!("{} only names a chart", kind_and_name(object)))
        }
        _ => false,
    }
}
