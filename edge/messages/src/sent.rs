use std::path::Path;

use crate::state_file;

/// How many texts are remembered.
const REMEMBERED: usize = 50;

/// The notifications that `belay tend` has already sent, so that later scheduled runs do not repeat them.
pub struct SentMessages {
    path: std::path::PathBuf,
    texts: Vec<String>,
}

impl SentMessages {
    /// Reads the sent notifications. If the file is damaged, they are sent again.
    #[must_use]
    pub fn read(state: &Path) -> Self {
        let path = state.join("told.json");
        let texts = state_file::read(&path);
        Self { path, texts }
    }

    #[must_use]
    pub fn has(&self, text: &str) -> bool {
        self.texts.iter().any(|sent| sent == text)
    }

    /// Records a text as sent. If that fails, the notification is sent again.
    pub fn remember(&mut self, text: &str) {
        self.texts.push(text.to_owned());
        let surplus = self.texts.len().saturating_sub(REMEMBERED);
        self.texts.drain(..surplus);
        let _ = state_file::write(&self.path, &self.texts);
    }
}
