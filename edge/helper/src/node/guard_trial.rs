//! Verifies that the watchdog can act. Under systemd its permissions can differ from the helper's, for example with SELinux.
//!
//! `arm-guard` writes a request that lists the directories that a rollback changes, and starts the watchdog's service. The watchdog removes
//! the request if it has all permissions. Otherwise it writes the reason into that file.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use belay_journal::{durable, without_crash_points};
use belay_wire::{Fault, FaultKind, GUARD_TIMER, LEASE_UNIT};
use rustix::fs::{Access, access};
use serde::{Deserialize, Serialize};

use crate::facts::unit::{Unit, command};
use crate::files::fault::{Attempt as _, failed};
use crate::files::node_paths::NodePaths;
use crate::node::lock::{lock, node_lock};
use crate::node::step::Step;

/// systemd merges a start with one that the timer has already triggered, which may have checked before the request existed.
const STARTS: usize = 3;
const SECOND_LOCK: &str = "trial-lock";

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Trial {
    Asked(Vec<PathBuf>),
    Failed(String),
}

impl Trial {
    fn path(places: &NodePaths) -> PathBuf {
        places.lease().with_file_name("guard-trial")
    }

    fn read(places: &NodePaths) -> Option<Self> {
        serde_json::from_slice(&fs::read(Self::path(places)).ok()?).ok()
    }

    /// The file is in memory, so a crash at this point leaves nothing to recover.
    fn write(&self, places: &NodePaths) -> Result<(), Fault> {
        let (path, text) = (Self::path(places), serde_json::to_vec(self).unwrap_or_default());
        without_crash_points(|| durable::replace(&path, &text, 0o600))
            .attempt(|| format!("{} could not be written", path.display()))
    }

    fn remove(places: &NodePaths) {
        let _ = without_crash_points(|| durable::remove(&Self::path(places)));
    }
}

/// Starts the watchdog as its timer does, and fails unless it would be able to roll back.
pub(crate) fn try_guard(step: &Step<'_>) -> Result<(), Fault> {
    let (places, binary) = (step.places, step.binary());
    let directories = [binary.parent().map(Path::to_path_buf), Some(step.data_dir()), step.relocated_dir()];
    Trial::Asked(directories.into_iter().flatten().chain([places.units.clone()]).collect()).write(places)?;
    let mut why = "it did not respond".to_owned();
    for _ in 0..STARTS {
        let started = command(places, &["start", "--", LEASE_UNIT], || format!("{LEASE_UNIT} failed"));
        match (Trial::read(places), started) {
            (None, Ok(())) => return Ok(()),
            (Some(Trial::Failed(reason)), _) => why = reason,
            (_, Err(fault)) => why = fault.message,
            (Some(Trial::Asked(_)), Ok(())) => {}
        }
    }
    Trial::remove(places);
    Err(failed(format!(
        "the rollback watchdog would not be able to roll back unattended: {why}. See `journalctl -u {LEASE_UNIT}`, \
         and with SELinux `ausearch -m avc`"
    )))
}

/// The watchdog's side of the test.
pub(crate) fn answer_trial(places: &NodePaths) {
    let Some(Trial::Asked(directories)) = Trial::read(places) else { return };
    match ensure_rights(places, &directories) {
        Ok(()) => Trial::remove(places),
        // If this write fails too, the request remains, which also counts as a failure.
        Err(fault) => drop(Trial::Failed(fault.message).write(places)),
    }
}

fn ensure_rights(places: &NodePaths, directories: &[PathBuf]) -> Result<(), Fault> {
    // The requesting helper holds the node's lock. So the watchdog only has to reach that lock, and to take a second one next to it.
    match node_lock(places, Duration::ZERO) {
        Err(fault) if fault.kind != FaultKind::Deadline => return Err(fault),
        _ => drop(lock(places, SECOND_LOCK, Duration::ZERO, "is testing the rollback watchdog")?),
    }
    without_crash_points(|| durable::remove(&places.state.join(SECOND_LOCK)))
        .attempt(|| "it could not remove its lock")?;
    for directory in directories.iter().filter(|directory| !matches!(directory.try_exists(), Ok(false))) {
        access(directory, Access::WRITE_OK)
            .map_err(std::io::Error::from)
            .attempt(|| format!("it has no write access to {}", directory.display()))?;
    }
    Unit::show(places, GUARD_TIMER).map(drop)
}
