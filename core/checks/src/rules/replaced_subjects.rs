use std::collections::{BTreeMap, VecDeque};

use crate::findings::finding::Finding;
use crate::findings::subject::Subject;

/// The subjects of an embedded rule that a bundle has replaced.
///
/// Earlier versions read the same bundles, so a bundle's rule gives its evidence only as text. It takes the IDs from these
/// subjects, so that a baseline stays valid when the bundle is installed or removed.
pub(crate) struct ReplacedSubjects {
    by_location: BTreeMap<String, VecDeque<Subject>>,
}

impl ReplacedSubjects {
    pub(crate) fn new(subjects: Vec<Subject>) -> Self {
        let mut by_location: BTreeMap<String, VecDeque<Subject>> = BTreeMap::new();
        for subject in subjects {
            by_location.entry(location_or_text(&subject.seen)).or_default().push_back(subject);
        }
        Self { by_location }
    }

    /// Takes the subject that `text` describes. The bundle may have reworded the text, so the location is enough, unless it has
    /// several subjects.
    pub(crate) fn take(&mut self, text: &str) -> Option<Subject> {
        let candidates = self.by_location.get_mut(&location_or_text(text))?;
        let index = match candidates.len() {
            1 => 0,
            _ => candidates.iter().position(|subject| text.contains(&subject.seen))?,
        };
        Some(Subject { seen: text.to_owned(), ..candidates.remove(index)? })
    }
}

fn location_or_text(text: &str) -> String {
    Finding::location_in_evidence(text).map_or_else(|| text.to_owned(), |(file, line)| format!("{file}:{line}"))
}
