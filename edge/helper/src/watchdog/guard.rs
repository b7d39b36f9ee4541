//! `guard`: the rollback watchdog, which `belay-guard.timer` runs every few seconds. If the coordinator has been silent for longer than its
//! lease, the node finishes the run on its own (ADR 0010).
//!
//! The watchdog needs no coordinator, network or API. It writes to the node's journal before and after it acts, and counts its attempts
//! there. Each attempt ends with the old version running, with a version that has passed the health checks, or with a node that needs
//! manual intervention.

use std::thread;
use std::time::{Duration, Instant};

use belay_facts::{Mutant, Span, mutated};
use belay_steps::{Cleanup, Start};
use belay_wire::{Fault, FaultKind};

use crate::facts::unit::reset_failed;
use crate::files::clock::Now;
use crate::files::fault::failed;
use crate::files::node_paths::NodePaths;
use crate::node::dependents::{catch_up_dependents, queue_k3s_start};
use crate::node::guard_trial::answer_trial;
use crate::node::lease::{Lease, SHORTEST, silence};
use crate::node::lock::node_lock;
use crate::node::record::NodeEvent;
use crate::node::run::NodeRun;
use crate::node::runs::open_runs;
use crate::node::step::{has_own_data, needs_others};
use crate::node::timer;
use crate::node::who::Who;
use crate::watchdog::rollback::NodeRollback;

/// How often the watchdog tries if no coordinator returns. After the last attempt, the node needs manual intervention.
pub(crate) const TRIES: u32 = 3;
/// Poll interval while the unit starts.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// What the watchdog must do about a run whose lease has expired.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Due {
    /// This run never asked K3s to stop: release the node.
    Cleanup,
    /// The new version has not passed the health checks, or the run was already rolling back: return to the old version using the plan's
    /// rollback mode.
    RollBack,
}

/// Decides what to do. Depends only on the node's journal and on how long the coordinator has been silent.
pub(crate) fn due_action(run: &NodeRun, silent: Span) -> Option<Due> {
    let lease_expired = run.lease.is_some_and(|lease| silent >= lease);
    // If the new version has passed the health checks and no rollback has started since, the watchdog leaves it in place.
    let new_version_stays = run.vouched && !run.is_rolling_back() && !mutated(Mutant::GuardIgnoresVouch);
    if !lease_expired || run.ended.is_some() || run.stood_down || new_version_stays {
        return None;
    }
    if !run.stop_intended {
        return Some(Due::Cleanup);
    }
    (!run.guard_done).then_some(Due::RollBack)
}

/// Checks every unfinished run. Returns a sentence for each run that needed the watchdog: what it did, or why it failed.
#[must_use]
pub fn guard(places: &NodePaths) -> Vec<String> {
    answer_trial(places);
    let now = Now::read(places);
    let lease = Lease::read(places);
    // Usually the last heartbeat is recent, and the check only has to read one small file.
    let last_heartbeat = lease.as_ref().filter(|lease| lease.heard.boot == now.boot_id).map(|lease| lease.heard.up);
    let is_recent = |up| now.uptime.as_millis().saturating_sub(up) < SHORTEST.as_millis();
    if last_heartbeat.is_some_and(is_recent) && !mutated(Mutant::GuardByCalendar) {
        return Vec::new();
    }
    // Do not wait for the lock: if it is held, another process is already working on this node.
    let _lock = match node_lock(places, Duration::ZERO) {
        Ok(lock) => lock,
        Err(fault) if fault.kind == FaultKind::Deadline => return Vec::new(),
        Err(fault) => return vec![fault.message],
    };
    // Read both again under the lock: a step that has just ended counts as a heartbeat.
    let (now, lease) = (Now::read(places), Lease::read(places));
    let mut lines = Vec::new();
    for run in open_runs(places) {
        let silent = match silence(&run, lease.as_ref(), &now) {
            Some(silent) => silent,
            // The lease restarts at the first check after a boot. Uptime does not show how long the coordinator has been silent, and in a
            // container it is the host's uptime. It is used only as a fallback if `/run` is not writable.
            None if run.lease.is_some() && Lease::renew(places, &run.id, run.generation).is_ok() => continue,
            None => now.uptime,
        };
        // Messages show whole seconds.
        let silent = Span::seconds((silent.as_millis() / 1000).saturating_add(skipped_seconds()));
        if let Some(why) = run.why_untouchable() {
            // Report this once per lease, not at every check.
            if run.lease.is_some_and(|lease| silent >= lease) && Lease::renew(places, &run.id, run.generation).is_ok() {
                lines.push(format!("run {} {why}", run.id));
            }
            continue;
        }
        let Some(due) = due_action(&run, silent) else { continue };
        let id = run.id.clone();
        lines.push(match act_on_run(places, run, silent, due) {
            Ok(summary) => format!("run {id}: no heartbeat from the Belay process for {silent}; {summary}"),
            Err(fault) => format!("run {id}: no heartbeat from the Belay process for {silent}, and {}", fault.message),
        });
    }
    lines
}

/// Lets a test build skip most of the lease after a test has killed the coordinator. Other builds ignore the variable.
fn skipped_seconds() -> u64 {
    let seconds = std::env::var("BELAY_SKIP_LEASE_SECONDS").ok().filter(|_| cfg!(feature = "crash-points"));
    seconds.and_then(|seconds| seconds.parse().ok()).unwrap_or(0)
}

fn act_on_run(places: &NodePaths, run: NodeRun, silent: Span, due: Due) -> Result<String, Fault> {
    let (Some(target), Some(lease)) = (run.target.clone(), run.lease) else {
        return Err(failed("the run's journal does not specify which K3s installation it changes"));
    };
    let attempt = run.guard_tries + 1;
    let mut rollback = NodeRollback::take_over(places, run, target, Who::Guard)?;
    if attempt > TRIES {
        let why = format!("all {TRIES} attempts were interrupted");
        return give_up(&mut rollback, why);
    }
    rollback.record(NodeEvent::Guarded { attempt, silent, lease })?;
    let done = match due {
        Due::Cleanup => release_node(&mut rollback),
        Due::RollBack => roll_back_and_start(&mut rollback, silent, lease),
    };
    match done {
        Ok(did) => Ok(did),
        // Do not retry a failure that needs manual intervention.
        Err(fault) if attempt == TRIES || fault.kind == FaultKind::Human => give_up(&mut rollback, fault.message),
        Err(fault) => Err(fault),
    }
}

/// Descriptions of what was restored and of the current state of K3s.
type RollbackSummary = (&'static str, &'static str);
const IS_ACTIVE: &str = "is active";

fn release_node(rollback: &mut NodeRollback<'_>) -> Result<String, Fault> {
    let did = "K3s had not been stopped, so nothing was changed and the node was released";
    // This must precede the cleanup, which ends the run: nothing is written to the journal of a run that has ended.
    rollback.record(NodeEvent::GuardDone { did: did.into() })?;
    rollback.carry_out(Cleanup { keep_way_back: false }, Span::seconds(60))?;
    Ok(did.into())
}

fn roll_back_and_start(rollback: &mut NodeRollback<'_>, silent: Span, lease: Span) -> Result<String, Fault> {
    if !rollback.run.is_rolling_back() {
        let why = format!("the Belay process sent no heartbeat for {silent} (the lease is {lease})");
        let class = rollback.target.way_back;
        rollback.record(NodeEvent::Turned { seen: 0, class, why })?;
    }
    let rollback_result = rollback.roll_back();
    // Only fall back to the rollback copy if the data may be the cause. If the data was verified and this undoes a manual rollback, the
    // version to start can read the data, but may have been unable to start before.
    let target = &rollback.target;
    let may_be_about_data =
        !target.verifies_data || rollback_result.is_ok() && target.old_version <= target.new_version;
    let (summary, state) = match rollback_result.and_then(|summary| Ok((summary, start_and_wait(rollback, lease)?))) {
        Err(fault) if fault.kind != FaultKind::Human && rollback.run.keeps_live_data() && may_be_about_data => {
            fall_back_to_copy(rollback, lease, fault)?
        }
        result => result?,
    };
    // The watchdog's own stop of K3s may have recorded more dependent units.
    rollback.reload_run()?;
    catch_up_dependents(rollback.places, &rollback.run);
    let summary = format!("{summary}: {} is installed again and K3s {state}", rollback.target.old_version);
    rollback.record(NodeEvent::GuardDone { did: summary.clone() })?;
    Ok(summary)
}

/// Restores the rollback copy as well, because the old version does not start on the data that the new one wrote (ADR 0009).
fn fall_back_to_copy(rollback: &mut NodeRollback<'_>, lease: Span, fault: Fault) -> Result<RollbackSummary, Fault> {
    rollback.switch_to_rollback_copy(fault)?;
    let summary = rollback.roll_back()?;
    Ok((summary, start_and_wait(rollback, lease)?))
}

/// Starts K3s and waits until it reports READY to systemd; without the API the node cannot check more. If K3s is already running, this
/// rollback had nothing to exchange and did not stop it, so the running version is the old one.
///
/// Does not wait if K3s needs other nodes to become ready, because they may be down for hours. K3s keeps retrying by itself, so there is
/// nothing more to do here, and nothing has failed.
fn start_and_wait(rollback: &NodeRollback<'_>, within: Span) -> Result<&'static str, Fault> {
    let begun = Instant::now();
    loop {
        let unit = rollback.unit()?;
        if unit.active_state == "active" {
            return Ok(IS_ACTIVE);
        }
        if needs_others(&rollback.target) {
            // K3s that is still stopping starts again as soon as it is down.
            if unit.active_state != "activating" {
                reset_failed(rollback.places, &unit.name);
                queue_k3s_start(rollback.places, &rollback.run, &unit.name)?;
            }
            return Ok(match has_own_data(&rollback.target) {
                true => "is starting; it will be ready once enough other servers are up",
                false => "is starting; it will be ready once it reaches a server",
            });
        }
        if unit.is_down() {
            rollback.carry_out(Start, within)?;
            return Ok(IS_ACTIVE);
        }
        if begun.elapsed() >= within.duration() {
            let state = format!("{} ({})", unit.active_state, unit.sub_state);
            return Err(failed(format!("{} was {state} and not ready after {within}", unit.name)));
        }
        thread::sleep(POLL_INTERVAL);
    }
}

/// Gives up and marks the run as needing manual intervention. Still starts K3s unless an exchange is half done: any running version is
/// better than none.
fn give_up(rollback: &mut NodeRollback<'_>, why: String) -> Result<String, Fault> {
    rollback.record(NodeEvent::StoodDown { why: format!("the rollback watchdog could not roll back: {why}") })?;
    let is_running = !rollback.unit()?.is_down();
    if !is_running && !rollback.is_marked() {
        queue_k3s_start(rollback.places, &rollback.run, &rollback.target.unit)?;
    }
    catch_up_dependents(rollback.places, &rollback.run);
    timer::disarm(rollback.places)?;
    Err(failed(format!("the node needs manual intervention: {why}")))
}
