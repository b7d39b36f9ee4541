use crate::records::json_file;
use crate::records::state_dir::StateDir;

/// How many texts are remembered.
const REMEMBERED: usize = 50;

/// What people have been told already by `belay tend`, which looks again and again.
pub struct Told {
    path: std::path::PathBuf,
    texts: Vec<String>,
}

impl Told {
    /// Reads what was told. If the file is damaged, people hear it again.
    #[must_use]
    pub fn read(state: &StateDir) -> Self {
        let path = state.path().join("told.json");
        let texts = json_file::read(&path).ok().flatten().unwrap_or_default();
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
        let _ = json_file::write(&self.path, &self.texts);
    }
}
