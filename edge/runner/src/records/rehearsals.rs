//! Stores rehearsals and drills. They are kept separate from other runs, so that an interrupted one blocks nothing, and
//! `belay rollback` never mistakes last night's drill for the last run.

use belay_facts::Rehearsal;
use belay_journal::durable;
use belay_rehearsal::WeeklyDrill;

use crate::records::error::RunError;
use crate::records::json_file;
use crate::records::run_dir::RunDir;
use crate::records::state_dir::StateDir;

/// The file of a run with its result.
const RESULT: &str = "rehearsal.json";
const WEEKLY: &str = "weekly.json";
/// How many rehearsals are kept for each cluster, and how many drills.
const MAX_RETAINED: usize = 10;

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
    ///
    /// # Errors
    /// If a result is lost, because it may have been a failure that blocks an upgrade.
    pub fn rehearsals_of(&self, cluster: &str) -> Result<Vec<Rehearsal>, RunError> {
        let results = self.rehearsals().runs_including_inaccessible()?.into_iter().map(|run| run.rehearsal());
        let results: Vec<Rehearsal> = results.filter_map(Result::transpose).collect::<Result<_, _>>()?;
        Ok(results.into_iter().filter(|past| past.cluster == cluster).collect())
    }

    /// Removes all but the most recent rehearsals and drills. Anything that an error leaves behind is removed the next time.
    pub fn forget_old_rehearsals(&self) {
        let mut kinds_of_newer_runs = Vec::new();
        for run in self.rehearsals().runs().unwrap_or_default().iter().rev() {
            let kind = run.rehearsal().ok().flatten().map(|past| (past.cluster, past.drill));
            if kinds_of_newer_runs.iter().filter(|other| **other == kind).count() >= MAX_RETAINED && !run.is_held() {
                let _ = durable::remove_tree(run.path());
            }
            kinds_of_newer_runs.push(kind);
        }
    }

    /// The servers that Belay drills every week.
    ///
    /// # Errors
    /// If the list is damaged.
    pub fn weekly_drills(&self) -> Result<Vec<WeeklyDrill>, RunError> {
        Ok(json_file::read(&self.rehearsals().path().join(WEEKLY))?.unwrap_or_default())
    }

    /// Replaces that list.
    ///
    /// # Errors
    /// If it cannot be written.
    pub fn keep_weekly_drills(&self, drills: &[WeeklyDrill]) -> Result<(), RunError> {
        json_file::write(&self.rehearsals().path().join(WEEKLY), &drills)
    }
}

impl RunDir {
    /// The result of this run, if it is a rehearsal or a drill that has one.
    ///
    /// # Errors
    /// If its file is damaged, and the result cannot be reconstructed from the journal.
    pub fn rehearsal(&self) -> Result<Option<Rehearsal>, RunError> {
        self.read(RESULT).or_else(|read_error| {
            let (Ok(run), before) = (self.load(), self.facts("facts.json")) else { return Err(read_error) };
            let result = before.and_then(|before| belay_rehearsal::result(&run.plan, &run.records, Some(&before)));
            result.map(Some).ok_or(read_error)
        })
    }

    /// Keeps the result for later checks and plans.
    ///
    /// # Errors
    /// If it cannot be written.
    pub fn keep_rehearsal(&self, result: &Rehearsal) -> Result<(), RunError> {
        self.keep(RESULT, result)
    }
}
