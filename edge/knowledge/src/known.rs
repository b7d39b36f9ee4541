//! Combines Belay's knowledge (its rules, release data and advisories) from all sources on this machine.

use std::path::Path;

use belay_checks::Knowledge;
use jiff::civil::Date;

use super::osv_files::OsvFiles;
use super::store::clash_note;
use super::{BundleError, KnowledgeStore};

/// All knowledge on this machine: the built-in knowledge, the installed bundles and the user's OSV files.
#[derive(Debug)]
pub struct Known {
    pub knowledge: Knowledge,
    /// Sentences for the user, for example that an installed bundle cannot be used.
    pub notes: Vec<String>,
    /// A warning if the knowledge is out of date. `belay knowledge show` displays the age of each part.
    pub age: Option<String>,
}

impl Known {
    /// Adds the installed bundles and the OSV files to the built-in knowledge. Each unusable source produces a note.
    #[must_use]
    pub fn load(state: &Path, built_in: Knowledge, today: Date) -> Self {
        let mut known = match KnowledgeStore::in_state_dir(state) {
            Ok(store) => Self::with_bundles(&store, built_in, today),
            Err(error) => Self { notes: vec![unused_note(&error)], knowledge: built_in, age: None },
        };
        known.notes.extend(OsvFiles::add_to(&mut known.knowledge.advisories));
        known
    }

    pub(crate) fn with_bundles(store: &KnowledgeStore, built_in: Knowledge, today: Date) -> Self {
        let mut knowledge = built_in;
        let mut notes = Vec::new();
        for found in store.installed() {
            match found {
                Ok(installed) => {
                    let (merged, clashes) = knowledge.with(&installed.bundle, installed.signer);
                    knowledge = merged;
                    notes.extend(clashes.iter().map(clash_note));
                }
                Err(error) => notes.push(unused_note(&error)),
            }
        }
        let days = knowledge.ages(today).iter().map(|age| age.days).max();
        let age = days.map(|days| {
            format!("Belay's data is up to {days} days old. For newer problems, read https://docs.k3s.io/release-notes")
        });
        Self { knowledge, notes, age }
    }
}

fn unused_note(error: &BundleError) -> String {
    let hint = error.hint().map(|hint| format!(" ({hint})")).unwrap_or_default();
    format!("an installed knowledge bundle is not used: {error}{hint}")
}
