//! What the node does without a coordinator: the boot unit finishes an interrupted restore or rollback, and the
//! rollback watchdog (the *guard*) rolls back when its lease expires. A twin of `edge/helper/src/watchdog/`.

use std::path::Path;
use std::rc::Rc;

use belay_engine::{Fault, FaultKind};
use belay_facts::{Mutant, mutated};
use belay_journal::{Disk as _, Durable};
use belay_plan::RollbackMode;

use super::{Helper, WATCHDOG, fault, on_disk, read_node_run, write_fence};
use crate::node_run::{NodeEvent, NodeRun, Op, Proof};
use crate::world::Version;
use crate::{Group, Invariant, SimDisk, World, places};

/// How many attempts the guard makes in a row.
const TRIES: u32 = 3;

/// The boot unit, which runs before K3s starts.
pub fn recover(world: &mut World) {
    world.arrive(WATCHDOG);
    with_open_run(world, |world, disk, run| {
        let has_marker = world.exists(places::MARKER);
        if has_marker && run.turned.is_none() && !run.put_back_open() && run.restore_plan.is_none() {
            return Durable(disk).remove(Path::new(places::MARKER)).map_err(|error| on_disk(&error));
        }
        let is_half_exchanged = run.put_back_open() || has_marker;
        let is_unfinished = run.turned.is_some() || run.restore_open();
        let must_act = is_half_exchanged || (is_unfinished && !run.watchdog_disarmed);
        if !must_act {
            return Ok(());
        }
        let restores = run.restore_open();
        let mut watchdog = Watchdog::take_over(world, disk, run, false)?;
        if restores {
            watchdog.restore()?;
        } else {
            watchdog.roll_back()?;
        }
        if !disk.is_dead() {
            world.start_k3s();
        }
        Ok(())
    });
}

/// The guard, when its timer finds that the coordinator was silent for longer than the lease.
pub fn guard(world: &mut World) {
    world.arrive(WATCHDOG);
    with_open_run(world, |world, disk, run| {
        let is_verified = run.checks_passed && run.turned.is_none();
        if run.armed.is_none() || run.watchdog_disarmed || is_verified && !mutated(Mutant::GuardIgnoresVouch) {
            return Ok(());
        }
        if run.stop_intended && run.guard_done {
            return Ok(());
        }
        if is_verified {
            world.violate(Invariant::GuardKeepsVouched, "the guard goes back although the gates had said yes");
        }
        world.log_trace(|| "the lease is over: the guard acts".to_owned());
        let attempt = run.guard_tries + 1;
        let never_stopped = !run.stop_intended;
        let mut watchdog = Watchdog::take_over(world, disk, run, true)?;
        if attempt > TRIES {
            return watchdog.disarm();
        }
        watchdog.record(NodeEvent::Guarded { attempt })?;
        let done = if never_stopped { watchdog.release_node() } else { watchdog.roll_back_and_start() };
        match done {
            Err(fault) if attempt == TRIES || fault.kind == FaultKind::Human => watchdog.disarm(),
            done => done,
        }
    });
}

/// Locks the node and calls `act`, if the node has an unfinished run.
fn with_open_run(world: &mut World, act: impl FnOnce(&mut World, &SimDisk, NodeRun) -> Result<(), Fault>) {
    let disk = SimDisk::new(Rc::clone(&world.node), Group::Helper);
    let Ok(lock) = disk.lock(Path::new(places::NODE_LOCK)) else { return };
    let run = read_node_run(world);
    if run.is_err() {
        world.violate(Invariant::ChainHolds, "the node's journal does not open");
    }
    let Some(run) = run.ok().filter(NodeRun::is_open) else { return };
    if let Err(fault) = act(world, &disk, run) {
        world.log_trace(|| format!("alone: {}", fault.message));
        if mutated(Mutant::StartHalfRestored) {
            let _ = Durable(&disk).remove(Path::new(places::MARKER));
        }
    }
    drop(lock);
    world.settle();
}

/// The boot unit or the watchdog, after it has taken over the run.
struct Watchdog<'w> {
    world: &'w mut World,
    disk: SimDisk,
    run: NodeRun,
    generation: u64,
}

impl<'w> Watchdog<'w> {
    /// Raises the fence to a new generation, so that the node refuses the old coordinator.
    fn take_over(world: &'w mut World, disk: &SimDisk, run: NodeRun, guard: bool) -> Result<Self, Fault> {
        let fence = disk.read(Path::new(places::FENCE)).map_err(|error| on_disk(&error))?;
        let (fence_generation, _) = super::parse_fence(&String::from_utf8_lossy(&fence))
            .ok_or_else(|| fault(FaultKind::Failed, "the fence could not be read"))?;
        let generation = fence_generation.max(run.generation) + 1;
        if !(guard && mutated(Mutant::GuardWithoutFence)) {
            write_fence(disk, (generation, 0))?;
        }
        world.generation_floor = world.generation_floor.max(generation);
        Ok(Self { world, disk: disk.clone(), run, generation })
    }

    fn helper(&mut self) -> Result<Helper<'_>, Fault> {
        let mut helper = Helper {
            disk: self.disk.clone(),
            journal: None,
            run: self.run.clone(),
            generation: self.generation,
            channel: 0,
            is_watchdog: true,
            orphaned: true,
            world: self.world,
        };
        helper.open_journal()?;
        Ok(helper)
    }

    fn step(&mut self, op: Op) -> Result<Proof, Fault> {
        self.helper()?.execute(op)
    }

    fn record(&mut self, event: NodeEvent) -> Result<(), Fault> {
        let mut helper = self.helper()?;
        helper.append(event)?;
        self.run = helper.run.clone();
        Ok(())
    }

    fn stop(&mut self) -> Result<(), Fault> {
        if self.world.k3s.is_some() { self.step(Op::Stop).map(|_| ()) } else { Ok(()) }
    }

    fn restore(&mut self) -> Result<(), Fault> {
        self.stop()?;
        let seen = self.run.turned.unwrap_or(0);
        self.step(Op::Restore { seen }).map(|_| ())
    }

    fn roll_back(&mut self) -> Result<(), Fault> {
        match self.exchange() {
            Err(fault) if fault.kind == FaultKind::Refused && self.world.shape.plan.verifies_data => {
                self.fall_back_to_copy(fault)?;
                self.exchange()
            }
            result => result,
        }
    }

    /// Switches from a binary-only rollback to restoring the rollback copy. Returns `cause` as the error if that was
    /// already tried, or if there is no copy.
    fn fall_back_to_copy(&mut self, cause: Fault) -> Result<(), Fault> {
        self.run = read_node_run(self.world).map_err(|_| fault(FaultKind::Failed, "the node's journal is gone"))?;
        if self.run.falls_back_to_copy(true) || self.run.kept.is_none() {
            return Err(cause);
        }
        self.record(NodeEvent::Turned { seen: 0, class: RollbackMode::Keep })
    }

    /// Restores the previous binary, and also the rollback copy if that is needed.
    fn exchange(&mut self) -> Result<(), Fault> {
        let seen = self.run.turned.unwrap_or(0);
        let is_binary_only = self.world.is_binary_only();
        if self.run.swap_intended && self.run.put_back_plan.is_none() && self.run.restore_plan.is_none() {
            Durable(&self.disk).remove(Path::new(places::MARKER)).map_err(|error| on_disk(&error))?;
        }
        let needs_copy = match is_binary_only {
            true => self.run.falls_back_to_copy(is_binary_only),
            false if self.run.restore_plan.is_some() => true,
            false => self.helper()?.new_ran(),
        };
        if self.run.put_back_open() || self.world.exists(places::MARKER) || !self.run.put_back && needs_copy {
            self.stop()?;
            self.step(Op::PutBack { seen })?;
        } else if !self.run.put_back {
            if self.world.version_at(places::BINARY) != Some(Version::Old) {
                self.stop()?;
            }
            self.step(Op::SwapBack)?;
        }
        Ok(())
    }

    fn ensure_started(&mut self) -> Result<(), Fault> {
        if self.world.k3s.is_none() {
            self.step(Op::Start)?;
        }
        Ok(())
    }

    /// Ends a run that has not stopped K3s, so that there is nothing to roll back.
    fn release_node(&mut self) -> Result<(), Fault> {
        self.record(NodeEvent::GuardDone)?;
        self.step(Op::Cleanup { commit: false }).map(|_| ())
    }

    fn roll_back_and_start(&mut self) -> Result<(), Fault> {
        let binary = self.world.is_binary_only();
        if self.run.turned.is_none() {
            let class = self.world.shape.plan.way_back.class;
            self.record(NodeEvent::Turned { seen: 0, class })?;
        }
        match self.roll_back().and_then(|()| self.ensure_started()) {
            Err(fault) if fault.kind != FaultKind::Human && binary => {
                self.fall_back_to_copy(fault)?;
                self.roll_back().and_then(|()| self.ensure_started())?;
            }
            result => result?,
        }
        self.record(NodeEvent::GuardDone)
    }

    /// Gives up: disarms the watchdog, and starts K3s unless the marker file forbids that.
    fn disarm(&mut self) -> Result<(), Fault> {
        self.record(NodeEvent::StoodDown)?;
        if !self.world.exists(places::MARKER) && !self.disk.is_dead() {
            self.world.start_k3s();
        }
        self.world.lease = None;
        Durable(&self.disk).remove(Path::new(places::GUARD)).map_err(|error| on_disk(&error))
    }
}
