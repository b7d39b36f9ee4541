//! `stop`: stops the unit and verifies that no K3s process is left. It never sends SIGKILL.

use std::thread;
use std::time::{Duration, Instant};

use belay_facts::{DatastoreKind, Digest, RollbackMode};
use belay_steps::Stop;
use belay_wire::{Fault, FaultKind, StopProof};

use crate::backups::confirmed::refuse_short_copy;
use crate::datastore::hot_file;
use crate::exchange::down::{Down, is_last_invocation};
use crate::facts::dependents::running_dependents;
use crate::facts::unit::{Unit, queue, reset_failed};
use crate::files::digests::read_through;
use crate::files::fault::{failed, fault, refused};
use crate::node::dependents::queue_k3s_start;
use crate::node::effect::{Effect, Found};
use crate::node::next_start::refuse_if_unable_to_start;
use crate::node::record::Before;
use crate::node::run::NodeRun;
use crate::node::step::{Step, has_own_data};

impl Effect for Stop {
    fn probe(&self, step: &mut Step<'_>) -> Result<Found<StopProof>, Fault> {
        let down = Down::check(step)?;
        let now = step.now();
        Ok(match &step.run().stopped {
            _ if !down.blockers.is_empty() && down.unit.is_down() => {
                Found::Partial(format!("the unit is down, but {}", down.blockers.join("; ")))
            }
            _ if !down.blockers.is_empty() => Found::NotDone,
            Some(proof) if proof.boot_id == now.boot_id && is_last_invocation(&proof.invocation, &down.unit) => {
                Found::Done(proof.clone())
            }
            // K3s is down, but not because of the stop in the journal. The effect is the same.
            _ => Found::Done(StopProof {
                active_state: down.unit.active_state,
                invocation: down.unit.invocation,
                boot_id: now.boot_id,
                took: belay_facts::Span::ZERO,
            }),
        })
    }

    fn before(&self, step: &mut Step<'_>) -> Result<Before, Fault> {
        let run = step.run();
        // A rollback may stop K3s at any time. Otherwise, everything that the upgrade and its rollback need must be ready before K3s stops.
        // A clone has nothing to lose.
        if !run.is_rolling_back() && !step.places.is_clone() {
            if run.staged.is_none() {
                return Err(refused("nothing is staged on this node"));
            }
            let has_data = has_own_data(step.target()) && step.target().datastore != DatastoreKind::External;
            if run.proven.is_none() && has_data && !step.is_aside_mode() {
                return Err(refused("this node's backup is not verified"));
            }
        }
        // If `put-back` would refuse this copy, refuse it now, before K3s is stopped.
        if run.is_rolling_back() && run.class == RollbackMode::Keep && run.expects_new() && run.put_back_plan.is_none()
        {
            refuse_short_copy(run)?;
        }
        if is_upgrade(step) {
            refuse_if_unable_to_start(step)?;
        }
        let unit = Unit::show(step.places, &step.target().unit)?;
        if !step.run().is_rolling_back() && step.run().staged.is_some() && !step.is_aside_mode() {
            let target = step.target().clone();
            let (installed_digest, staged_digest) = warm_page_cache(step)?;
            // Refuses now, while K3s still runs, what `swap` would refuse later.
            let before_swap = (target.old, Some(target.new));
            let after_swap = (target.new, Some(target.old));
            if ![before_swap, after_swap].contains(&(installed_digest, staged_digest)) {
                return Err(refused(format!("{} or the staged binary has changed since staging", target.binary)));
            }
            reset_failed(step.places, &target.unit);
        }
        let dependents = match running_dependents(step.places, &unit) {
            Ok(units) => units.into_iter().map(|it| it.name).collect(),
            Err(fault) if is_upgrade(step) => return Err(fault),
            // Nothing may block a rollback or a restore. The units that an earlier stop recorded will still be started.
            Err(_) => Vec::new(),
        };
        Ok(Before { invocation: Some(unit.invocation), dependents, ..Before::default() })
    }

    fn act(&self, step: &mut Step<'_>) -> Result<StopProof, Fault> {
        let name = step.target().unit.clone();
        let Unit { invocation: ended_invocation, main_pid, .. } = Unit::show(step.places, &name)?;
        let begun = Instant::now();
        let is_before_rollback = !step.run().is_rolling_back();
        // If the coordinator has disconnected, do not stop K3s: nothing would start it again.
        if is_before_rollback && step.channel.orphaned() {
            return Err(failed("the Belay process disconnected before the unit was stopped; it is still running"));
        }
        queue(step.places, "stop", &name)?;
        let mut terminated_pid = None;
        loop {
            let down = Down::check(step)?;
            if down.blockers.is_empty() {
                return Ok(StopProof {
                    active_state: down.unit.active_state,
                    invocation: ended_invocation,
                    boot_id: step.now().boot_id,
                    took: begun.elapsed().into(),
                });
            }
            // With `KillMode=process`, containerd can outlive the server. Ask it to end (SIGTERM) once the unit is
            // down.
            if down.unit.is_down()
                && let Some(containerd) = &down.containerd
                && terminated_pid != Some(containerd.pid)
            {
                containerd.terminate();
                terminated_pid = Some(containerd.pid);
            }
            if begun.elapsed() >= step.mutation.deadline.duration() {
                let message = format!("{name} did not stop in time: {}", down.blockers.join("; "));
                return Err(fault(FaultKind::Deadline, message));
            }
            if step.channel.orphaned() {
                if is_before_rollback {
                    // An upgrade must not end here with K3s down, so start it again.
                    queue_k3s_start(step.places, step.run(), &name)?;
                }
                return Err(failed("the Belay process disconnected while the unit was being stopped"));
            }
            step.channel.progress(&format!("waiting: {}", down.blockers.join("; ")), 0, 0);
            wait_before_next_check(step, main_pid);
        }
    }

    fn remembered(run: &NodeRun, proof: &StopProof) -> bool {
        run.stopped.as_ref() == Some(proof)
    }
}

/// Whether this stop is part of an upgrade. Rollbacks and restores are how a node is fixed, so nothing that is missing on the node may
/// block them.
fn is_upgrade(step: &Step<'_>) -> bool {
    let (run, target) = (step.run(), step.target());
    let is_rollback_or_restore =
        run.is_rolling_back() || run.rebuilt.is_some() || target.new_version < target.old_version;
    !is_rollback_or_restore && !step.places.is_clone()
}

/// Poll interval while the main process is alive.
const POLL_WHILE_ALIVE: Duration = Duration::from_millis(500);
/// Poll interval after the main process has ended. systemd needs only some milliseconds for the rest.
const POLL_AFTER_EXIT: Duration = Duration::from_millis(20);
/// Poll interval if other processes still run after ten seconds.
const POLL_SURVIVORS: Duration = Duration::from_millis(100);

/// Waits before the next check, which asks systemd and looks at every process. The unit cannot be down while its main
/// process exists, and looking for that one file in `/proc` costs almost nothing. So Belay notices the end at once,
/// without disturbing K3s while it shuts down.
fn wait_before_next_check(step: &Step<'_>, main_pid: u32) {
    let process = step.places.proc.join(main_pid.to_string());
    let begun = Instant::now();
    if main_pid == 0 || !process.exists() {
        let late = step.begun.elapsed() > Duration::from_secs(10);
        return thread::sleep(if late { POLL_SURVIVORS } else { POLL_AFTER_EXIT });
    }
    while begun.elapsed() < POLL_WHILE_ALIVE && !step.channel.orphaned() {
        thread::sleep(Duration::from_millis(5));
        if !process.exists() {
            return;
        }
    }
}

/// Reads the new executable and the datastore into the page cache. On an SD card, reading them later would cause most of the downtime. Also
/// reads and hashes both binaries; their digests stay cached as long as the files are unchanged. Returns the digests of the installed and
/// the staged binary.
fn warm_page_cache(step: &mut Step<'_>) -> Result<(Digest, Option<Digest>), Fault> {
    step.channel.progress("reading the new version into memory", 0, 0);
    if let Some(staged) = &step.run().staged {
        let inner = step.program_dir().join("data").join(&staged.data_hash).join("bin/k3s");
        for path in [&inner, &step.home().at(hot_file(step.target().datastore))] {
            // Ignores errors: only the length of the outage depends on this.
            let _ = read_through(path);
        }
    }
    Ok((step.binary_digest()?, step.slot_digest()?))
}
