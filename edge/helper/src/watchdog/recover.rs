//! `recover`: what the boot unit runs before K3s starts. It finishes a rollback that a power failure interrupted.
//!
//! The *marker file* keeps K3s from starting while its data or binary is being replaced. If a run's marker exists at boot, that replacement
//! was interrupted.

use std::time::Duration;

use belay_journal::durable;
use belay_wire::Fault;

use crate::clone::remove_leftovers;
use crate::exchange::whole::is_marked_by;
use crate::files::fault::Attempt as _;
use crate::files::node_paths::NodePaths;
use crate::node::dependents::queue_k3s_start;
use crate::node::lock::node_lock;
use crate::node::run::NodeRun;
use crate::node::runs::open_runs;
use crate::node::who::Who;
use crate::watchdog::rollback::NodeRollback;

/// Finishes every rollback that was in progress. Leaves other runs to `belay resume`, or to the watchdog if no coordinator returns. Returns
/// a sentence for each run that says what was done or why it failed. It returns no error, because a fault in Belay must never keep K3s from
/// starting.
#[must_use]
pub fn recover(places: &NodePaths) -> Vec<String> {
    remove_leftovers(places);
    // Waits only briefly: at boot no other process should hold the lock, and the boot must not wait for Belay.
    let _lock = match node_lock(places, Duration::from_secs(5)) {
        Ok(lock) => lock,
        Err(fault) => return vec![fault.message],
    };
    open_runs(places)
        .into_iter()
        .map(|run| {
            let id = run.id.clone();
            // The journal is damaged or has records of a later version. Leave K3s and the marker file unchanged: this version does not know
            // everything that was started, and might finish only part of it.
            if let Some(why) = run.why_untouchable() {
                return format!("run {id} {why}");
            }
            match finish_run(places, run) {
                Ok(done) => format!("run {id}: {done}"),
                Err(fault) => format!("run {id}: {}", fault.message),
            }
        })
        .collect()
}

fn finish_run(places: &NodePaths, run: NodeRun) -> Result<&'static str, Fault> {
    let Some(target) = run.target.clone() else { return Ok("nothing to finish") };
    let has_marker = is_marked_by(std::path::Path::new(&target.data_dir), &run.id);
    let has_begun_exchange = run.put_back_open() || has_marker;
    if !has_begun_exchange && run.stood_down {
        return Ok("left unchanged: it needs manual intervention, then `belay resume`");
    }
    if has_marker && run.is_held() {
        return Ok("K3s stays down while the rows of its database are being replaced; to continue, run: belay resume");
    }
    // This marker is from a restore whose intent was never journalled, or from an interrupted swap. Nothing is half
    // done, and only the marker would keep K3s down.
    if has_marker && !run.is_rolling_back() && !run.put_back_open() && run.restore_plan.is_none() {
        let marker = std::path::Path::new(&target.data_dir).join(belay_wire::MARKER);
        durable::remove(&marker).attempt(|| format!("{} could not be removed", marker.display()))?;
        return Ok(if run.swap_intended {
            "removed the marker file of an interrupted binary replacement; to continue, run: belay resume"
        } else {
            "removed the marker file of a restore that never started; to continue, run: belay resume"
        });
    }
    let is_restoring = run.restore_open();
    if !(run.is_rolling_back() || has_begun_exchange || is_restoring) {
        return Ok(match run.lease {
            Some(_) => "left unchanged; run `belay resume`, or the rollback watchdog takes over when the lease expires",
            None => "left unchanged; to continue, run: belay resume",
        });
    }
    let mut rollback = NodeRollback::take_over(places, run, target, Who::BootUnit)?;
    let summary = if is_restoring {
        rollback.finish_restore()?;
        "restored; `belay resume` runs the health checks"
    } else {
        rollback.roll_back()?
    };
    // Only queues the start and does not wait for it: K3s' unit is ordered after this one. systemd merges this start
    // with the one that the boot has queued.
    if rollback.unit()?.is_down() {
        queue_k3s_start(places, &rollback.run, &rollback.target.unit)?;
    }
    Ok(summary)
}
