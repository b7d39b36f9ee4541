//! The lease: how long a run's coordinator may be silent before the watchdog acts. It uses the boot clock, never the wall clock.
//!
//! The node's journal stores what must survive a power failure: that the watchdog is armed, and the duration of the lease. The time of the
//! coordinator's last request need not survive, because the lease restarts after a boot. That record is therefore kept in `/run`, where a
//! write every second does not wear out a disk.

use std::fs;

use belay_facts::{Coordinator, Mutant, Span, mutated};
use belay_journal::{durable, without_crash_points};
use belay_wire::{Fault, FaultKind};
use serde::{Deserialize, Serialize};

use crate::files::clock::Now;
use crate::files::fault::{Attempt as _, fault, refused};
use crate::files::node_paths::NodePaths;
use crate::node::holder::{Holder, refuse_another};
use crate::node::interlock::install_helper;
use crate::node::lock::{LOCK_WAIT, node_lock};
use crate::node::run::NodeRun;

/// The minimum lease. If the last heartbeat is more recent than this, the watchdog need not read any journal.
pub(crate) const SHORTEST: Span = Span::seconds(30);
/// The record in `/run` is written at most this often.
const RENEW_INTERVAL: Span = Span::seconds(1);

/// The time of a heartbeat from the coordinator.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct SignOfLife {
    pub boot: String,
    /// Milliseconds since that boot.
    pub up: u64,
    /// Milliseconds since 1970, for people to read.
    pub wall: u64,
}

impl SignOfLife {
    fn at(now: &Now) -> Self {
        Self { boot: now.boot_id.clone(), up: now.uptime.as_millis(), wall: now.wall }
    }
}

/// The record in `/run`: the run that holds the lease, and the time of its coordinator's last heartbeat.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) struct Lease {
    pub run: String,
    pub generation: u64,
    pub heard: SignOfLife,
}

impl Lease {
    /// `None` if the record is missing or unreadable. The journal is then the only source for the last heartbeat.
    pub(crate) fn read(places: &NodePaths) -> Option<Self> {
        serde_json::from_slice(&fs::read(places.lease()).ok()?).ok()
    }

    /// Restarts the lease.
    pub(crate) fn renew(places: &NodePaths, run: &str, generation: u64) -> Result<(), Fault> {
        let lease = Self { run: run.to_owned(), generation, heard: SignOfLife::at(&Now::read(places)) };
        let path = places.lease();
        let what = || format!("the lease {} could not be renewed", path.display());
        if let Some(dir) = path.parent() {
            durable::create_dir(dir, 0o700).attempt(what)?;
        }
        durable::replace(&path, &serde_json::to_vec(&lease).attempt(what)?, 0o600).attempt(what)
    }

    pub(crate) fn remove(places: &NodePaths) -> Result<(), Fault> {
        let path = places.lease();
        durable::remove(&path).attempt(|| format!("{} could not be removed", path.display()))
    }
}

/// How long the coordinator of this run has been silent; `None` if there has been no heartbeat since the boot.
pub(crate) fn silence(run: &NodeRun, lease: Option<&Lease>, now: &Now) -> Option<Span> {
    let latest_renewal = lease.filter(|lease| lease.run == run.id).map(|lease| &lease.heard);
    let heartbeats = || run.heard.iter().chain(latest_renewal);
    if mutated(Mutant::GuardByCalendar) {
        let last = heartbeats().map(|sign| sign.wall).max().unwrap_or(0);
        return Some(Span::millis(now.wall.saturating_sub(last)));
    }
    let last = heartbeats().filter(|sign| sign.boot == now.boot_id).map(|sign| sign.up).max()?;
    Some(Span::millis(now.uptime.as_millis().saturating_sub(last)))
}

/// Renews the lease for one channel. Once the coordinator has taken over the node through it, every request is a heartbeat.
#[derive(Debug, Default)]
pub(crate) struct Renewal {
    bound_run: Option<(String, u64)>,
    last: Option<Span>,
}

impl Renewal {
    /// Binds the channel to a run after a mutation of that run was admitted.
    pub(crate) fn set_run(&mut self, run: &str, generation: u64) {
        self.bound_run = Some((run.to_owned(), generation));
    }

    /// Unbinds the channel: its run has ended, or another run holds the node.
    pub(crate) fn clear(&mut self) {
        *self = Self::default();
    }

    /// Renews the lease after a request, at most once a second, and only while the run holds the node.
    pub(crate) fn renew_if_due(&mut self, places: &NodePaths) {
        let Some((run, generation)) = &self.bound_run else { return };
        let now = Now::read(places).uptime;
        let since = |last: Span| now.as_millis().checked_sub(last.as_millis()).map(Span::millis);
        let renewed_recently = self.last.and_then(since).is_some_and(|since| since < RENEW_INTERVAL);
        if renewed_recently || mutated(Mutant::NeverRenew) {
            return;
        }
        // If the write fails, the next request tries again. Journal records also count as heartbeats.
        let renew = || Lease::renew(places, run, *generation).is_ok();
        // A run that has ended on this node no longer has a watchdog, and nothing would remove the record.
        let has_ended = || NodeRun::read(places, run).is_ok_and(|run| run.is_some_and(|run| run.ended.is_some()));
        if holding_generation(places, run, *generation).is_ok() && !has_ended() && without_crash_points(renew) {
            self.last = Some(now);
        }
    }
}

/// Renews the lease for a coordinator that is only waiting. The coordinator may use a new channel: after a resume, this call also raises
/// the generation on the node. If the watchdog or the boot unit acts later, it takes an even higher generation, which locks out this
/// coordinator.
pub(crate) fn renew(
    places: &NodePaths,
    renewal: &mut Renewal,
    (run, generation): (&str, u64),
    by: Option<&Coordinator>,
) -> Result<(), Fault> {
    let known = holding_generation(places, run, generation).inspect_err(|_| renewal.clear())?;
    if let Some(holder) = Holder::read(places)?.filter(|holder| holder.run == run) {
        refuse_another(places, &holder, generation, by).inspect_err(|_| renewal.clear())?;
    }
    if generation > known {
        let _lock = node_lock(places, LOCK_WAIT)?;
        holding_generation(places, run, generation)?;
        if let Some(holder) = Holder::read(places)? {
            refuse_another(places, &holder, generation, by)?;
            Holder { generation, channel: 0, by: by.cloned(), ..holder }.write(places)?;
        }
        // From now on this version writes the run's journal. The boot unit and the watchdog must use this version too, because an earlier
        // one may not understand the records. If the file cannot be written, continue: a rollback must remain possible.
        let _ = install_helper(places);
    }
    renewal.set_run(run, generation);
    renewal.renew_if_due(places);
    Ok(())
}

/// The generation that holds the node. Refuses another run and an older generation. This changes nothing and takes
/// no lock: a coordinator that loses the node right now is refused at its next mutation.
fn holding_generation(places: &NodePaths, run: &str, generation: u64) -> Result<u64, Fault> {
    match Holder::read(places)?.filter(|holder| holder.run == run) {
        Some(holder) if generation < holder.generation => Err(fault(
            FaultKind::Fenced,
            format!(
                "generation {generation} of run {run} is too old: this node has been taken over by generation {}",
                holder.generation
            ),
        )),
        Some(holder) => Ok(holder.generation),
        None => Err(refused(format!("run {run} has not fenced this node"))),
    }
}
