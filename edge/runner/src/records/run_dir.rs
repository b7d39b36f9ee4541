//! Where the coordinator keeps the files of one run.
//!
//! This file owns their names, their modes, and the order in which they are made. What the plan and the journal mean
//! together is in `stored_run.rs`, and [`crate::records::recorder`] writes the records.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use belay_engine::{FollowUps, Record};
use belay_facts::Facts;
use belay_journal::{Journal, durable};
use belay_plan::{NodePlan, Outline, Plan, PlanError};
use jiff::Timestamp;

use crate::records::error::RunError;
use crate::records::json_file;
use crate::records::memo::Memo;
use crate::records::run_journal::NodeRecord;

/// How many bytes are reserved for the journal, which usually has some 100 KiB.
const RESERVE: u64 = 4 * 1024 * 1024;

/// The file with the schedule and the results of the follow-ups.
const FOLLOW_UPS: &str = "follow-ups.json";
/// The file that says until when a run of a policy may stop K3s.
pub(super) const ALLOWANCE: &str = "allowance.json";

/// The directory of one run, with `plan.yaml`, `facts.json`, `facts-after.json`, `journal` and `report.*`. Its mode is
/// 0700, and that of its files is 0600.
#[derive(Clone, Debug)]
pub struct RunDir(pub(super) PathBuf);

impl RunDir {
    #[must_use]
    pub fn id(&self) -> String {
        self.0.file_name().map(|name| name.to_string_lossy().into_owned()).unwrap_or_default()
    }

    #[must_use]
    pub fn path(&self) -> &Path {
        &self.0
    }

    #[must_use]
    pub fn plan_path(&self) -> PathBuf {
        self.0.join("plan.yaml")
    }

    #[must_use]
    pub fn journal_path(&self) -> PathBuf {
        self.0.join("journal")
    }

    /// Where the coordinator copies the backup of this run to if the node is another machine:
    /// `backups/<cluster>/<run>`, or `backups/<cluster>/<node>/<run>` for one of several servers. `None` if the cluster's ID
    /// cannot be the name of a directory.
    #[must_use]
    pub fn backup_copy(&self, plan: &NodePlan) -> Option<PathBuf> {
        let cluster = &plan.cluster.id;
        let is_plain = !cluster.is_empty() && cluster.chars().all(|c| c.is_ascii_alphanumeric() || c == '-');
        if !is_plain {
            return None;
        }
        Some(self.0.parent()?.parent()?.join("backups").join(folder_of_copies(plan)).join(name_of_copy(plan)))
    }

    /// The logs of K3s that are kept, by the names of their nodes.
    ///
    /// # Errors
    /// If the directory cannot be read.
    pub fn log_files(&self) -> Result<Vec<(String, PathBuf)>, RunError> {
        let entries = std::fs::read_dir(&self.0).map_err(file_error("could not read", &self.0))?;
        let of_node = |path: PathBuf| {
            let name = path.file_name()?.to_str()?;
            let node = name.strip_prefix("k3s-")?.strip_suffix(".log")?.to_owned();
            Some((node, path))
        };
        let mut logs: Vec<(String, PathBuf)> = entries.flatten().filter_map(|entry| of_node(entry.path())).collect();
        logs.sort();
        Ok(logs)
    }

    /// The names of the nodes whose logs are kept, with the text.
    ///
    /// # Errors
    /// If a log cannot be read.
    pub fn logs(&self) -> Result<Vec<(String, String)>, RunError> {
        let read = |(node, path): (String, PathBuf)| {
            let bytes = std::fs::read(&path).map_err(file_error("could not read", &path))?;
            Ok((node, String::from_utf8_lossy(&bytes).into_owned()))
        };
        self.log_files()?.into_iter().map(read).collect()
    }

    #[must_use]
    pub fn report_path(&self, extension: &str) -> PathBuf {
        self.0.join(format!("report.{extension}"))
    }

    /// Creates the directory with its facts, its empty journal and its plan. All of them are durable before the first
    /// record.
    ///
    /// A directory counts as a run once it has a plan, so the plan is written last. If this process is killed earlier
    /// there is no run, and if it is killed later the run can be resumed.
    ///
    /// # Errors
    /// If one of the files cannot be written.
    pub fn create(&self, plan: &str, facts: &Facts) -> Result<Journal, RunError> {
        self.make_directory()?;
        self.keep("facts.json", facts)?;
        self.reserve()?;
        let journal = self.create_journal()?;
        self.write("plan.yaml", plan.as_bytes())?;
        Ok(journal)
    }

    pub(super) fn make_directory(&self) -> Result<(), RunError> {
        let dirs = [self.0.parent().and_then(Path::parent), self.0.parent(), Some(self.0.as_path())];
        for dir in dirs.into_iter().flatten() {
            durable::create_dir(dir, 0o700).map_err(file_error("could not create", dir))?;
        }
        Ok(())
    }

    /// Creates the journal, or reuses an empty one that a killed process left behind. The lock guarantees that no other
    /// process is using it.
    fn create_journal(&self) -> Result<Journal, RunError> {
        let path = self.journal_path();
        let error = match Journal::create(&path) {
            Err(error) if path.is_file() => error,
            created => return Ok(created?),
        };
        match Journal::open_exclusive(&path) {
            Ok(journal) if journal.records() == 0 => Ok(journal),
            _ => Err(error.into()),
        }
    }

    /// Reserves space for the journal, so that a full disk cannot stop the run between stop and start.
    fn reserve(&self) -> Result<(), RunError> {
        let path = self.reserve_path();
        durable::reserve(&path, RESERVE).map_err(file_error("could not reserve space in", &path))
    }

    fn reserve_path(&self) -> PathBuf {
        self.0.join("reserve")
    }

    /// Gives the reserved space back to the file system. True if there was any.
    #[must_use]
    pub fn free_reserve(&self) -> bool {
        durable::remove(&self.reserve_path()).is_ok_and(|()| true) && !self.reserve_path().exists()
    }

    /// Replaces one file of the run atomically.
    ///
    /// # Errors
    /// If it cannot be written.
    pub fn write(&self, name: &str, bytes: &[u8]) -> Result<PathBuf, RunError> {
        let path = self.0.join(name);
        durable::replace(&path, bytes, 0o600).map_err(file_error("could not write", &path))?;
        Ok(path)
    }

    /// Reads a JSON file of the run. `None` if it is missing.
    ///
    /// # Errors
    /// If it is damaged.
    pub fn read<T: serde::de::DeserializeOwned>(&self, name: &str) -> Result<Option<T>, RunError> {
        json_file::read(&self.0.join(name))
    }

    /// Replaces a JSON file of the run atomically.
    ///
    /// # Errors
    /// If it cannot be written.
    pub fn keep(&self, name: &str, value: &impl serde::Serialize) -> Result<(), RunError> {
        json_file::write(&self.0.join(name), value)
    }

    /// The plan for all nodes of the run.
    ///
    /// # Errors
    /// If it is missing, was edited, has another format, or has something that this version does not know.
    pub fn plan(&self) -> Result<Plan, RunError> {
        self.parse_plan(&self.plan_text()?).map_err(|error| match error {
            PlanError::LaterVersion(_) | PlanError::Lint(_) => {
                self.ensure_known().err().unwrap_or_else(|| self.plan_error(&error))
            }
            error => self.plan_error(&error),
        })
    }

    /// The plan for the first node of the run.
    ///
    /// # Errors
    /// If it is missing, was edited, has another format, or has something that this version does not know.
    pub fn first_node_plan(&self) -> Result<NodePlan, RunError> {
        self.first_of(self.plan()?)
    }

    pub(super) fn first_of(&self, plan: Plan) -> Result<NodePlan, RunError> {
        let first = plan.nodes.into_iter().next();
        first.ok_or_else(|| RunError::Plan { run: self.id(), why: "it has no nodes".to_owned() })
    }

    fn parse_plan(&self, text: &str) -> Result<Plan, PlanError> {
        static PLANS: Memo<Plan> = Memo::new();
        PLANS.get_or_parse(&self.0, text.as_bytes(), || Plan::from_run_yaml(text))
    }

    /// The parts of the plan that this version knows.
    pub(crate) fn outline(&self) -> Result<Outline<Plan>, RunError> {
        let text = self.plan_text()?;
        let whole = self.parse_plan(&text).map(|plan| Outline { plan: Some(plan), unknown: Vec::new() });
        whole.or_else(|_| Plan::outline(&text)).map_err(|error| self.plan_error(&error))
    }

    fn plan_text(&self) -> Result<String, RunError> {
        let path = self.plan_path();
        std::fs::read_to_string(&path).map_err(file_error("could not read", &path))
    }

    fn plan_error(&self, error: &PlanError) -> RunError {
        RunError::Plan { run: self.id(), why: error.to_string() }
    }

    /// The facts in a file of the run. `None` if it is missing or cannot be read.
    #[must_use]
    pub fn facts(&self, name: &str) -> Option<Facts> {
        Facts::from_json(&std::fs::read_to_string(self.0.join(name)).ok()?).ok()
    }

    /// Whether a process has the journal open for writing now. This looks at its lock and does not take it.
    #[must_use]
    pub fn is_held(&self) -> bool {
        belay_journal::is_held(&self.journal_path())
    }

    /// The records of the first node, in order. It leaves out an unfinished last line, which no process has acted on.
    ///
    /// # Errors
    /// If the journal cannot be read or is damaged.
    pub fn records(&self) -> Result<Vec<Record>, RunError> {
        self.records_of(None)
    }

    /// The records of a node, in order; `None` for the first node of the plan.
    ///
    /// # Errors
    /// If the journal cannot be read or is damaged.
    pub fn records_of(&self, node: Option<&str>) -> Result<Vec<Record>, RunError> {
        let records = self.records_of_all()?.into_iter().filter(|record| record.node.as_deref() == node);
        Ok(records.map(|record| record.record).collect())
    }

    /// The records of each node of the plan, in the order of its nodes. This reads the journal once.
    ///
    /// # Errors
    /// If the journal cannot be read or is damaged.
    pub fn records_by_node(&self, plan: &Plan) -> Result<Vec<Vec<Record>>, RunError> {
        let mut by_name: BTreeMap<String, Vec<Record>> = BTreeMap::new();
        for record in self.records_of_all()? {
            by_name.entry(record.node_in(plan).to_owned()).or_default().push(record.record);
        }
        Ok(plan.nodes.iter().map(|node| by_name.remove(node.node()).unwrap_or_default()).collect())
    }

    #[must_use]
    pub fn is_regular_backup(&self) -> bool {
        self.first_node_plan().is_ok_and(|plan| plan.reason == Some(belay_facts::BackupReason::Regular))
    }

    /// Whether this is a scheduled backup that has ended. Users do not mean such a backup by "the last run".
    #[must_use]
    pub fn is_routine(&self) -> bool {
        self.is_regular_backup() && self.is_over()
    }

    /// Whether the run can be read, and has ended on every node.
    #[must_use]
    pub fn is_over(&self) -> bool {
        self.states().is_ok_and(|states| states.values().all(belay_engine::RunState::is_over))
    }

    /// The time of the first record. Copying changes file timestamps, so they are used only for a run without records.
    pub(super) fn began(&self) -> Option<Timestamp> {
        let first = belay_journal::read_first::<NodeRecord>(&self.journal_path()).map(|first| first.record.at);
        first.or_else(|| self.plan_path().metadata().ok()?.modified().ok()?.try_into().ok())
    }

    /// The records of all nodes, in order.
    ///
    /// # Errors
    /// If the journal cannot be read or is damaged.
    pub fn records_of_all(&self) -> Result<Vec<NodeRecord>, RunError> {
        let (records, _) = belay_journal::read::<NodeRecord>(&self.journal_path())?;
        Ok(records.into_iter().map(|record| record.body).collect())
    }

    /// The schedule and the results of this run's follow-ups. `None` if it has none.
    ///
    /// # Errors
    /// If the file is damaged.
    pub fn follow_ups(&self) -> Result<Option<FollowUps>, RunError> {
        self.read(FOLLOW_UPS)
    }

    /// Saves the schedule and the results of the follow-ups. The run does not have to exist yet.
    ///
    /// # Errors
    /// If the file cannot be written.
    pub fn keep_follow_ups(&self, follow_ups: &FollowUps) -> Result<(), RunError> {
        self.make_directory()?;
        self.keep(FOLLOW_UPS, follow_ups)
    }

    /// Removes the files that were written in advance for a run that did not start.
    pub fn drop_preparations(&self) {
        let _ = durable::remove(&self.0.join(ALLOWANCE));
        let _ = durable::remove(&self.0.join(FOLLOW_UPS)).and_then(|()| durable::remove_if_empty(&self.0));
    }

    /// Removes what an ended run does not need: the reserved space, and a request to halt it.
    pub fn clean_up(&self) {
        let _ = self.free_reserve();
        self.remove_halt_request();
    }
}

/// The name of the file with the log of K3s on a node.
pub(crate) fn log_name(node: &str) -> String {
    format!("k3s-{node}.log")
}

/// The folder for copies of a node's backups, relative to the one for all clusters. The servers of one cluster have
/// backups of the same run, so each has a folder of its own.
#[must_use]
pub fn folder_of_copies(plan: &NodePlan) -> PathBuf {
    let cluster = PathBuf::from(&plan.cluster.id);
    if plan.way_back.class.has_shared_datastore() { cluster.join(plan.node()) } else { cluster }
}

/// The file extension of an encrypted copy.
pub const ENCRYPTED: &str = ".tar.age";

/// The name of the folder with a copy of the run's backup, or of the file if that is encrypted.
pub fn name_of_copy(plan: &NodePlan) -> String {
    format!("{}{}", plan.id, if plan.encrypt_to.is_empty() { "" } else { ENCRYPTED })
}

pub(crate) fn file_error(what: &'static str, path: &Path) -> impl FnOnce(std::io::Error) -> RunError + use<> {
    let path = path.display().to_string();
    move |source| RunError::File { what, path, source }
}
