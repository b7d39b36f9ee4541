//! The state files of automatic upgrades. Users and scheduled runs write different files, so neither overwrites the
//! other's changes.
//!
//! The *switch* says whether scheduled runs are enabled, and the *memory* is what one scheduled run stores for the
//! next. In names, a *pass* is one scheduled run.

use std::fs::{File, TryLockError};
use std::path::PathBuf;
use std::time::SystemTime;

use belay_journal::durable;
use belay_policy::{Allowance, Approval, Memory, Switch};

use crate::records::error::RunError;
use crate::records::json_file::{read, write};
use crate::records::run_dir::{ALLOWANCE, RunDir, file_error};
use crate::records::state_dir::StateDir;

const SWITCH: &str = "switch.json";
const MEMORY: &str = "memory.json";
const APPROVAL: &str = "approval.json";

/// `auto/` in the state directory. Its methods fail if a file cannot be read or written.
#[derive(Clone, Debug)]
pub struct AutoDir(PathBuf);

impl StateDir {
    #[must_use]
    pub fn auto(&self) -> AutoDir {
        AutoDir(self.path().join("auto"))
    }
}

impl AutoDir {
    pub fn switch(&self) -> Result<Switch, RunError> {
        Ok(read(&self.0.join(SWITCH))?.unwrap_or_default())
    }

    /// Whether scheduled runs are enabled. A damaged switch file counts as enabled, so that the next run reports the damage.
    #[must_use]
    pub fn are_scheduled_runs_enabled(&self) -> bool {
        self.switch().map_or(true, |switch| switch.enabled)
    }

    pub fn keep_switch(&self, switch: &Switch) -> Result<(), RunError> {
        write(&self.0.join(SWITCH), switch)
    }

    /// Losing this file is safe: the waiting period of each release starts again, and plans need a new approval.
    #[must_use]
    pub fn memory(&self) -> Memory {
        read(&self.0.join(MEMORY)).ok().flatten().unwrap_or_default()
    }

    pub fn keep_memory(&self, memory: &Memory) -> Result<(), RunError> {
        write(&self.0.join(MEMORY), memory)
    }

    /// A damaged approval file counts as no approval.
    #[must_use]
    pub fn approval(&self) -> Option<Approval> {
        read(&self.0.join(APPROVAL)).ok().flatten()
    }

    pub fn keep_approval(&self, approval: &Approval) -> Result<(), RunError> {
        write(&self.0.join(APPROVAL), approval)
    }

    /// The path of a plan that awaits approval. The name contains the ID, so that nobody approves a newer plan than the
    /// one they read.
    #[must_use]
    pub fn plan_path(&self, id: &str) -> PathBuf {
        self.0.join(format!("{id}.yaml"))
    }

    pub fn keep_plan(&self, id: &str, yaml: &str) -> Result<(), RunError> {
        let path = self.plan_path(id);
        durable::replace(&path, yaml.as_bytes(), 0o600).map_err(file_error("could not write", &path))
    }

    pub fn make_directory(&self) -> Result<(), RunError> {
        durable::create_dir(&self.0, 0o700).map_err(file_error("could not create", &self.0))
    }

    /// When a scheduled run last started or stored something.
    #[must_use]
    pub fn last_change(&self) -> Option<jiff::Timestamp> {
        self.0.metadata().ok()?.modified().ok()?.try_into().ok()
    }

    /// Returns `None` while another scheduled run is in progress. The lock is on the directory itself, so it needs no disk space.
    pub fn lock_for_scheduled_run(&self) -> Result<Option<File>, RunError> {
        let dir = File::open(&self.0).map_err(file_error("could not open", &self.0))?;
        match dir.try_lock() {
            Ok(()) => {
                // On a read-only disk the earlier time remains, and the scheduled run reports the disk problem itself.
                let _ = dir.set_modified(SystemTime::now());
                Ok(Some(dir))
            }
            Err(TryLockError::WouldBlock) => Ok(None),
            Err(TryLockError::Error(source)) => Err(file_error("could not lock", &self.0)(source)),
        }
    }
}

impl RunDir {
    /// What a policy allows this run to do. `None` if a user started the run.
    ///
    /// # Errors
    /// If the file is damaged.
    pub fn allowance(&self) -> Result<Option<Allowance>, RunError> {
        read(&self.path().join(ALLOWANCE))
    }

    /// The run need not exist yet.
    ///
    /// # Errors
    /// If the file cannot be written.
    pub fn keep_allowance(&self, allowance: &Allowance) -> Result<(), RunError> {
        self.make_directory()?;
        write(&self.path().join(ALLOWANCE), allowance)
    }
}
