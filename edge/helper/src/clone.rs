//! A clone of this node's K3s: the binary and data of a backup, running in isolation next to the live K3s.
//!
//! `room.rs` checks that a clone can run, `files.rs` creates its files, `launch.rs` defines how K3s starts there, and `unit.rs` has systemd
//! isolate it. `inside.rs` runs in that isolation, checks it, and then executes K3s. `held.rs` controls the clone's lifetime. For a
//! rehearsal, `paths.rs` presents the clone as a node, and `relay.rs` gives access to its API.

mod files;
mod held;
pub(crate) mod inside;
mod launch;
mod loopback;
mod mount_points;
mod original;
mod paths;
pub(crate) mod relay;
mod room;
mod unit;

use std::thread;
use std::time::{Duration, Instant};

use belay_facts::Span;
use belay_journal::crash_point;
use belay_steps::BootProof;
use belay_wire::{BackupReceipt, CLONE_UNIT, Fault, FaultKind};

use crate::backups::stored_cluster::StoredCluster;
use crate::facts::log::{EMPTY_LOG, last_log_error_since};
use crate::facts::unit::{Unit, command, daemon_reload, pause_after_poll, queue, reset_failed};
use crate::files::fault::{Attempt as _, failed, fault};
use crate::files::node_paths::NodePaths;
use crate::node::step::Step;

pub(crate) use files::CloneFiles;
pub(crate) use held::{HeldClone, remove_leftovers};
pub(crate) use original::Original;
pub(crate) use room::{Needs, ensure_disk, ensure_room};

/// Used instead of the run ID in the name of a rehearsal's backup, so that the next helper can find its leftovers.
pub(crate) const SOURCE: &str = "clone";

const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// A K3s without pods stops within seconds. After this time systemd kills it.
const STOP_TIMEOUT: Duration = Duration::from_secs(30);

/// Starts the K3s in the backup of this run, and verifies that it came up with the data of the backup. Removes the clone in either case.
pub(crate) fn boot(step: &mut Step<'_>, receipt: &BackupReceipt) -> Result<BootProof, Fault> {
    let clone_guard = HeldClone::take(step.places)?;
    let original = Original::live(step)?;
    let Started { files, cluster, took } = make_and_start(step, &original, receipt, step.mutation.deadline)?;
    stop(step.places)?;
    let after = files.datastore()?;
    let revision = after.revision().attempt(unreadable_datastore)?;
    // If K3s does not find the data, it creates a new cluster, which also starts successfully.
    if revision <= receipt.revision || StoredCluster::read(&after).attempt(unreadable_datastore)?.id != cluster.id {
        return Err(failed("K3s started, but not with the data of the backup"));
    }
    let keys = after.keys().attempt(unreadable_datastore)?;
    drop(after);
    clone_guard.remove()?;
    Ok(BootProof { version: step.target().old_version.to_string(), took, revision, keys })
}

/// A clone whose API is ready.
pub(crate) struct Started {
    files: CloneFiles,
    cluster: StoredCluster,
    pub took: Span,
}

/// Creates a clone of a verified backup and starts it. `step` has the paths of the host and of the original K3s.
pub(crate) fn make_and_start(
    step: &mut Step<'_>,
    original: &Original,
    receipt: &BackupReceipt,
    lifetime: Span,
) -> Result<Started, Fault> {
    let cluster = Original::cluster_in(step, receipt)?;
    let node = original.node_in(step.places, &cluster);
    let files = CloneFiles::make(step, original, &node.name, receipt)?;
    mount_points::remember_missing(step.places, files.mounts.iter().chain(&files.named).map(|(_, at)| at.as_path()))?;
    launch::write(step, original, &files, &node)?;
    unit::write(step, &files, lifetime)?;
    // systemd reads a new unit at its first use. A reload can take GPUs and other devices from running containers.
    let loaded = Unit::show(step.places, CLONE_UNIT)?;
    if loaded.load_state != "loaded" || loaded.needs_reload {
        daemon_reload(step.places)?;
    }
    crash_point(format_args!("made the clone"));
    let took = start(step)?;
    crash_point(format_args!("started the clone"));
    Ok(Started { files, cluster, took })
}

fn unreadable_datastore() -> &'static str {
    "the datastore of the clone could not be read"
}

/// Starts the clone and waits until it reports READY. Without a kubelet, K3s does that when its API server is ready
/// (`pkg/cli/server/server.go` of K3s).
fn start(step: &mut Step<'_>) -> Result<Span, Fault> {
    let (begun, since) = (Instant::now(), step.now().wall / 1000);
    queue(step.places, "start", CLONE_UNIT)?;
    loop {
        let poll_start = Instant::now();
        let unit = Unit::show(step.places, CLONE_UNIT)?;
        let last_log_error = || last_log_error_since(step.places, CLONE_UNIT, since);
        match unit.active_state.as_str() {
            "active" => return Ok(begun.elapsed().into()),
            "failed" => return Err(why_not_booted(&unit.result, &last_log_error())),
            "inactive" if unit.job == 0 => {
                return Err(failed(format!("the clone of the backup exited immediately: {}", last_log_error())));
            }
            _ => {}
        }
        if step.is_late() {
            let message = format!("the clone did not become ready in time; from its log: {}", last_log_error());
            return Err(fault(FaultKind::Deadline, message));
        }
        if step.channel.orphaned() {
            return Err(failed("the Belay process disconnected while the clone was starting"));
        }
        step.channel.progress("starting the backup as an isolated clone", 0, 0);
        thread::sleep(pause_after_poll(poll_start.elapsed()));
    }
}

/// Marks the helper's own error in the clone's log, which otherwise has the lines of K3s.
pub const CLONE_ERROR_PREFIX: &str = "belay-helper: ";

/// Distinguishes a backup that does not boot from a clone that could not run K3s, which says nothing about the backup.
fn why_not_booted(result: &str, log_line: &str) -> Fault {
    let why = match log_line.strip_prefix(CLONE_ERROR_PREFIX) {
        Some(why) => why.to_owned(),
        None if result == "oom-kill" => "its K3s needs more memory than is free".to_owned(),
        None if log_line == EMPTY_LOG => {
            format!("systemd did not start it ({result}); see `journalctl -u {CLONE_UNIT}`")
        }
        None => return failed(format!("the backup does not boot: {log_line}")),
    };
    failed(format!("the backup could not be boot-tested: {why}")).with_unit_result(result)
}

/// Stops the clone and waits until all its processes have ended.
fn stop(places: &NodePaths) -> Result<(), Fault> {
    let begun = Instant::now();
    queue(places, "stop", CLONE_UNIT)?;
    while !Unit::show(places, CLONE_UNIT)?.is_down() {
        if begun.elapsed() > STOP_TIMEOUT * 2 {
            return Err(failed(format!("{CLONE_UNIT} did not stop")));
        }
        thread::sleep(POLL_INTERVAL);
    }
    Ok(())
}

/// Kills every process of the clone, and waits until they have ended.
pub(crate) fn kill(places: &NodePaths) -> Result<(), Fault> {
    // systemd reports an error if a process exits by itself meanwhile. The stop below verifies that all have exited.
    let _ = command(places, &["kill", "--signal=KILL", "--", CLONE_UNIT], String::new);
    if Unit::show(places, CLONE_UNIT)?.load_state != "not-found" {
        stop(places)?;
    }
    reset_failed(places, CLONE_UNIT);
    Ok(())
}
