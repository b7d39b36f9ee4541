use std::path::Path;

use crate::state_file;

/// How many notifications are remembered.
const REMEMBERED: usize = 50;

/// The notifications that `belay tend` has already sent, so that later scheduled runs do not repeat them.
///
/// Each has an ID of the form `TOPIC/DETAIL`. Earlier versions stored texts instead, which match no ID.
pub struct SentMessages {
    path: std::path::PathBuf,
    ids: Vec<String>,
}

impl SentMessages {
    /// Reads the sent notifications. If the file is damaged, they are sent again.
    #[must_use]
    pub fn read(state: &Path) -> Self {
        let path = state.join("told.json");
        let ids = state_file::read(&path);
        Self { path, ids }
    }

    #[must_use]
    pub fn has(&self, id: &str) -> bool {
        self.ids.iter().any(|sent| sent == id)
    }

    /// Records a notification as sent. If that fails, it is sent again.
    pub fn remember(&mut self, id: &str) {
        self.ids.push(id.to_owned());
        let surplus = self.ids.len().saturating_sub(REMEMBERED);
        self.ids.drain(..surplus);
        let _ = state_file::write(&self.path, &self.ids);
    }

    /// Forgets the notifications about a problem that is fixed, so that its next occurrence is reported.
    pub fn forget(&mut self, topic: &str) {
        let count = self.ids.len();
        self.ids.retain(|id| id.split_once('/').is_none_or(|(of, _)| of != topic));
        if self.ids.len() < count {
            let _ = state_file::write(&self.path, &self.ids);
        }
    }
}
