//! Where the coordinator keeps its files.

use std::path::{Path, PathBuf};

use crate::records::error::RunError;
use crate::records::run_dir::{RunDir, file_error};

/// The directory of runs, releases and knowledge: `/var/lib/belay` for root, else `$XDG_STATE_HOME/belay`.
#[derive(Clone, Debug)]
pub struct StateDir(PathBuf);

impl StateDir {
    #[must_use]
    pub fn new(path: impl Into<PathBuf>) -> Self {
        Self(path.into())
    }

    /// The state directory of this user.
    #[must_use]
    pub fn of_this_user() -> Self {
        if rustix::process::geteuid().is_root() {
            return Self(PathBuf::from("/var/lib/belay"));
        }
        let home = || std::env::var_os("HOME").map(|home| PathBuf::from(home).join(".local/state"));
        let state = std::env::var_os("XDG_STATE_HOME").map(PathBuf::from).or_else(home);
        Self(state.unwrap_or_else(|| PathBuf::from("/tmp")).join("belay"))
    }

    #[must_use]
    pub fn path(&self) -> &Path {
        &self.0
    }

    #[must_use]
    pub fn releases(&self) -> PathBuf {
        self.0.join("releases")
    }

    /// Where an earlier version may have left a backup that it copied from one server to the others.
    #[must_use]
    pub fn backup_in_transit(&self) -> PathBuf {
        self.0.join("transit")
    }

    #[must_use]
    pub fn run(&self, id: &str) -> RunDir {
        RunDir(self.0.join("runs").join(id))
    }

    /// All runs, the oldest first.
    ///
    /// # Errors
    /// If the directory of runs cannot be read.
    pub fn runs(&self) -> Result<Vec<RunDir>, RunError> {
        // One inaccessible run must not prevent the rollback of another.
        self.runs_where(|run| run.plan_path().is_file())
    }

    /// Also returns the directories of which it is unknown whether they have a plan.
    pub(super) fn runs_including_inaccessible(&self) -> Result<Vec<RunDir>, RunError> {
        self.runs_where(|run| !run.path().is_file() && run.plan_path().try_exists().unwrap_or(true))
    }

    fn runs_where(&self, is_run: fn(&RunDir) -> bool) -> Result<Vec<RunDir>, RunError> {
        let path = self.0.join("runs");
        let entries = match std::fs::read_dir(&path) {
            Ok(entries) => entries,
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(Vec::new()),
            Err(source) => return Err(file_error("could not read", &path)(source)),
        };
        let mut runs: Vec<RunDir> = entries.flatten().map(|entry| RunDir(entry.path())).filter(is_run).collect();
        runs.sort_by_cached_key(|run| (run.began(), run.id()));
        Ok(runs)
    }

    /// The run with this ID, or the last run if `id` is `None`. Regular backups count only if there is no other.
    ///
    /// # Errors
    /// If there is no such run.
    pub fn find(&self, id: Option<&str>) -> Result<RunDir, RunError> {
        let Some(id) = id else {
            let runs = self.runs()?;
            return runs.iter().rfind(|run| !run.is_routine()).or(runs.last()).cloned().ok_or(RunError::NoRuns);
        };
        // Any other character could allow a path outside the directory of runs.
        let named = id.chars().all(|c| c.is_ascii_alphanumeric() || c == '-').then(|| self.run(id));
        match named.filter(|run| run.plan_path().is_file()) {
            Some(run) => Ok(run),
            None => Err(RunError::NoRun { run: id.to_owned(), last: self.runs()?.pop().map(|run| run.id()) }),
        }
    }
}
