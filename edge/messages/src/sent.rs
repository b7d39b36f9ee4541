use std::path::Path;

use crate::state_file;

/// How many texts are remembered.
const REMEMBERED: usize = 50;

/// What people have been told already by `belay tend`, which looks again and again.
pub struct SentMessages {
    path: std::path::PathBuf,
    texts: Vec<String>,
}

impl SentMessages {
    /// Reads what was told. If the file is damaged, people hear it again.
    #[must_use]
    pub fn read(state: &Path) -> Self {
        let path = state.join("told.json");
        let texts = state_file::read(&path);
        Self { path, texts }
    }

    #[must_use]
    pub fn has(&self, text: &str) -> bool {
        self.texts.iter().any(|told| told == text)
    }

    /// Remembers a text, so that it is told once. If that fails, it is told again.
    pub fn remember(&mut self, text: &str) {
        self.texts.push(text.to_owned());
        let surplus = self.texts.len().saturating_sub(REMEMBERED);
        self.texts.drain(..surplus);
        let _ = state_file::write(&self.path, &self.texts);
    }
}
