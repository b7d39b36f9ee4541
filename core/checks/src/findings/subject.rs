use serde::{Deserialize, Serialize};

use crate::findings::finding::Finding;

/// What one piece of evidence is about in a folder of manifests. A rule provides it as a map with these keys, instead of a text.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Subject {
    /// The evidence as users read it.
    pub seen: String,
    pub file: String,
    /// Identifies the problem within the file, such as `batch/v1beta1 CronJob shop/report`. Baselines store it, so it must not change.
    pub id: String,
}

impl Subject {
    /// The file of a problem that Belay reports only once for a folder, however many files have it.
    pub(crate) const ANY_FILE: &str = "*";

    pub(crate) fn has_relative_path(&self) -> bool {
        !self.file.starts_with('/')
    }

    /// The subject of evidence that is only a text, as in the rules of a bundle. The text itself is then the ID. Returns `None` unless
    /// it ends with a file and a line.
    pub(crate) fn from_text(seen: &str) -> Option<Self> {
        let (file, _) = Finding::location_in_evidence(seen)?;
        let (text, _) = seen.rsplit_once(&format!("({file}:"))?;
        Some(Self { seen: seen.to_owned(), file: file.to_owned(), id: text.trim_end().to_owned() })
    }
}
