use belay_journal::durable;

use crate::records::state_dir::StateDir;

/// How many texts are remembered.
const REMEMBERED: usize = 50;

/// What people have been told already by `belay tend`, which looks again and again.
pub struct Told {
    path: std::path::PathBuf,
    texts: Vec<String>,
}

impl Told {
    /// Reads what was told. Nothing, if that cannot be read.
    #[must_use]
    pub fn read(state: &StateDir) -> Self {
        let path = state.path().join("told.json");
        let texts = std::fs::read(&path).ok().and_then(|bytes| serde_json::from_slice(&bytes).ok()).unwrap_or_default();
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
        let _ = durable::replace(&self.path, &serde_json::to_vec(&self.texts).unwrap_or_default(), 0o600);
    }
}
