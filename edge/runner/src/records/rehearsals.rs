//! Where the coordinator keeps rehearsals and drills. They lie apart from other runs, so that an interrupted one blocks
//! nothing, and `belay rollback` never takes last night's drill for the last run.

use belay_facts::Rehearsal;
use belay_journal::durable;
use belay_rehearsal::WeeklyDrill;

use crate::records::error::RunError;
use crate::records::run_dir::{RunDir, file_error};
use crate::records::state_dir::StateDir;

/// The file of a run with its result.
const RESULT: &str = "rehearsal.json";
const WEEKLY: &str = "weekly.json";
/// How many rehearsals are kept for each cluster, and how many drills.
const KEPT: usize = 10;

impl StateDir {
    /// The state of the runs on clones.
    #[must_use]
    pub fn rehearsals(&self) -> Self {
        Self::new(self.path().join("rehearsals"))
    }

    /// Like [`StateDir::find`], for commands that only read: an ID may also be that of a rehearsal or a drill.
    ///
    /// # Errors
    /// If there is no such run.
    pub fn find_to_show(&self, id: Option<&str>) -> Result<RunDir, RunError> {
        self.find(id).or_else(|error| self.rehearsals().find(id).map_err(|_| error))
    }

    /// The results of the rehearsals and drills of a cluster, the oldest first.
    #[must_use]
    pub fn rehearsals_of(&self, cluster: &str) -> Vec<Rehearsal> {
        let runs = self.rehearsals().runs().unwrap_or_default();
        runs.iter().filter_map(RunDir::rehearsal).filter(|past| past.cluster == cluster).collect()
    }

    /// Removes all but the last rehearsals and drills. What stays after an error goes the next time.
    pub fn forget_old_rehearsals(&self) {
        let mut later = Vec::new();
        for run in self.rehearsals().runs().unwrap_or_default().iter().rev() {
            let kind = run.rehearsal().map(|past| (past.cluster, past.drill));
            if later.iter().filter(|other| **other == kind).count() >= KEPT && !run.is_held() {
                let _ = durable::remove_tree(run.path());
            }
            later.push(kind);
        }
    }

    /// The servers that Belay drills every week.
    #[must_use]
    pub fn weekly_drills(&self) -> Vec<WeeklyDrill> {
        serde_json::from_slice(&std::fs::read(self.rehearsals().path().join(WEEKLY)).unwrap_or_default())
            .unwrap_or_default()
    }

    /// Replaces that list.
    ///
    /// # Errors
    /// If it cannot be written.
    pub fn keep_weekly_drills(&self, drills: &[WeeklyDrill]) -> Result<(), RunError> {
        let path = self.rehearsals().path().join(WEEKLY);
        durable::create_dir(self.rehearsals().path(), 0o700)
            .and_then(|()| durable::replace(&path, &serde_json::to_vec_pretty(drills)?, 0o600))
            .map_err(file_error("could not write", &path))
    }
}

impl RunDir {
    /// The result of this run, if it is a rehearsal or a drill that has one.
    #[must_use]
    pub fn rehearsal(&self) -> Option<Rehearsal> {
        serde_json::from_slice(&std::fs::read(self.path().join(RESULT)).ok()?).ok()
    }

    /// Keeps the result for later checks and plans.
    ///
    /// # Errors
    /// If it cannot be written.
    pub fn keep_rehearsal(&self, result: &Rehearsal) -> Result<(), RunError> {
        self.write(RESULT, &serde_json::to_vec_pretty(result).unwrap_or_default()).map(drop)
    }
}
