//! How a node rolls back without its coordinator, using the same steps that a coordinator would request. The boot unit and the watchdog
//! both use this code. They differ only in when they act and in how they start K3s.

use std::path::{Path, PathBuf};
use std::time::Instant;

use belay_facts::{Mutant, RollbackMode, Span, mutated};
use belay_journal::durable;
use belay_steps::{PutBack, Restore, Stop, SwapBack};
use belay_wire::{Fault, FaultKind, Mutation, NodeTarget, Op, StepMode};

use crate::exchange::stopped_copy::{new_version_ran, too_late};
use crate::facts::unit::Unit;
use crate::files::digests::DigestCache;
use crate::files::fault::{Attempt as _, failed};
use crate::files::node_paths::NodePaths;
use crate::mutants;
use crate::node::channel::Channel;
use crate::node::effect::{Effect, carry_out};
use crate::node::holder::Holder;
use crate::node::journal::NodeJournal;
use crate::node::record::NodeEvent;
use crate::node::run::NodeRun;
use crate::node::step::{Step, start_reserve};
use crate::node::who::Who;

/// The channel of a run that has no coordinator.
struct NoCoordinator;

impl Channel for NoCoordinator {
    fn progress(&mut self, _: &str, _: u64, _: u64) {}

    fn bytes(&mut self) -> Result<Vec<u8>, Fault> {
        Ok(Vec::new())
    }

    fn finish_bytes(&mut self) {}

    fn orphaned(&self) -> bool {
        false
    }
}

/// An unfinished run that the node finishes on its own. The caller holds the node's lock.
pub(crate) struct NodeRollback<'a> {
    pub places: &'a NodePaths,
    pub run: NodeRun,
    pub target: NodeTarget,
    generation: u64,
    who: Who,
    begun: Instant,
}

impl<'a> NodeRollback<'a> {
    /// Takes over the run. Durably raises the fence's generation, so that a coordinator that returns must first read what the node did.
    pub(crate) fn take_over(places: &'a NodePaths, run: NodeRun, target: NodeTarget, who: Who) -> Result<Self, Fault> {
        let mut holder = Holder::read(places)?.unwrap_or_else(|| Holder {
            run: run.id.clone(),
            generation: 0,
            channel: 0,
            plan: None,
            by: None,
        });
        if !(who == Who::Guard && mutated(Mutant::GuardWithoutFence)) {
            holder.generation = holder.generation.max(run.generation) + 1;
            holder.channel = 0;
            // No coordinator holds the node now.
            holder.by = None;
            holder.write(places)?;
        }
        if who == Who::BootUnit {
            // systemd starts K3s next, in whichever version, and K3s may need this space. If the reserve cannot be
            // removed, K3s itself reports what it lacks.
            let _ = durable::remove(&start_reserve(&target, &run.id));
        }
        Ok(Self { places, run, target, generation: holder.generation, who, begun: Instant::now() })
    }

    fn mutation(&self, op: Op, deadline: Span) -> Mutation {
        Mutation {
            run: self.run.id.clone(),
            generation: self.generation,
            channel: 0,
            step: self.who.name().into(),
            way: StepMode::Do,
            target: self.target.clone(),
            deadline,
            op,
        }
    }

    /// Carries out one step. Like every step, it first probes whether its effect is there already.
    pub(crate) fn carry_out<E: Effect + Clone + Into<Op>>(&self, asked: E, deadline: Span) -> Result<E::Proof, Fault> {
        self.with_step(asked.clone().into(), deadline, |step| carry_out(&asked, step))
    }

    /// Appends to the node's journal and updates `run`.
    pub(crate) fn record(&mut self, event: NodeEvent) -> Result<(), Fault> {
        let mut journal = NodeJournal::open(self.places, &self.run.id, self.generation)
            .attempt(|| "the node's journal could not be opened")?;
        journal.append(self.places, event).attempt(|| "a record could not be written to the node's journal")?;
        self.run = journal.run;
        Ok(())
    }

    /// Reads `run` again, since the steps have written to its journal.
    pub(crate) fn reload_run(&mut self) -> Result<(), Fault> {
        let run = NodeRun::read(self.places, &self.run.id).attempt(|| "the node's journal could not be read")?;
        self.run = run.ok_or_else(|| failed("the node's journal is missing"))?;
        Ok(())
    }

    /// Calls `act` with a [`Step`] for `op`, like the one that a coordinator's request would create.
    pub(crate) fn with_step<T>(
        &self,
        op: Op,
        deadline: Span,
        act: impl FnOnce(&mut Step<'_>) -> Result<T, Fault>,
    ) -> Result<T, Fault> {
        let mutation = self.mutation(op, deadline);
        let journal = NodeJournal::open(self.places, &mutation.run, mutation.generation)
            .attempt(|| "the node's journal could not be opened")?;
        let mut step = Step {
            places: self.places,
            mutation: &mutation,
            channel: &mut NoCoordinator,
            journal: Some(journal),
            remembered: NodeRun::default(),
            begun: self.begun,
            journal_fault: None,
            digests: DigestCache::default(),
            at_boot: self.who == Who::BootUnit,
            seen: None,
        };
        act(&mut step)
    }

    /// The time that the unit's own stop may take, and 30 seconds more.
    fn stop_deadline(&self) -> Span {
        self.target.timeout_stop + Span::seconds(30)
    }

    pub(crate) fn unit(&self) -> Result<Unit, Fault> {
        Unit::show(self.places, &self.target.unit)
    }

    pub(crate) fn is_marked(&self) -> bool {
        self.marker().exists()
    }

    fn marker(&self) -> PathBuf {
        Path::new(&self.target.data_dir).join(belay_wire::MARKER)
    }

    fn stop(&self) -> Result<(), Fault> {
        if !self.unit()?.is_down() {
            self.carry_out(Stop, self.stop_deadline())?;
        }
        Ok(())
    }

    /// Finishes a restore that was decided and begun, so that `server/` and the binary belong together when K3s starts.
    pub(crate) fn finish_restore(&self) -> Result<(), Fault> {
        self.stop()?;
        let seen = self.run.revision_at_rollback.unwrap_or(0);
        self.carry_out(Restore { seen }, self.stop_deadline())?;
        Ok(())
    }

    /// Rolls back in the mode that was decided, but does not start K3s. Stops K3s only if there is something to exchange. Returns a
    /// description of what was done.
    pub(crate) fn roll_back(&mut self) -> Result<&'static str, Fault> {
        match self.exchange() {
            // `swap-back` has found that the old version must not start on this data.
            Err(fault) if fault.kind == FaultKind::Refused && self.target.verifies_data => {
                self.switch_to_rollback_copy(fault)?;
                self.exchange()
            }
            result => result,
        }
    }

    /// Records that the rollback copy must be restored because of this fault. Returns the fault if that cannot help.
    pub(crate) fn switch_to_rollback_copy(&mut self, fault: Fault) -> Result<(), Fault> {
        self.reload_run()?;
        if self.run.fell_back_to_copy() || self.run.kept.is_none() {
            return Err(fault);
        }
        self.record(NodeEvent::Turned { seen: 0, class: RollbackMode::Keep, why: fault.message })
    }

    fn exchange(&self) -> Result<&'static str, Fault> {
        let run = &self.run;
        let seen = run.revision_at_rollback.unwrap_or(0);
        let stop_deadline = self.stop_deadline();
        if self.target.way_back == RollbackMode::LastMember
            && self.with_step(Op::SwapBack(SwapBack), stop_deadline, |step| new_version_ran(step))?
        {
            return Err(too_late(&self.target));
        }
        // This marker is from an interrupted swap. Nothing is half done: the swap has either exchanged the binary or
        // not.
        if run.swap_intended && run.put_back_plan.is_none() && run.restore_plan.is_none() {
            durable::remove(&self.marker()).attempt(|| "the marker file could not be removed")?;
        }
        // Decides whether to restore the rollback copy or only the old binary. In mode `binary-only`, the old version keeps the live data,
        // unless it has already failed on that data.
        let needs_copy = || {
            if run.keeps_live_data() {
                Ok(run.fell_back_to_copy())
            } else if run.restore_plan.is_some() {
                // A restore exchanges the data as well, no matter which version has run since.
                Ok(true)
            } else {
                self.with_step(Op::SwapBack(SwapBack), stop_deadline, |step| new_version_ran(step))
            }
        };
        // Once restoring the rollback copy has started, it is always completed.
        let restores_copy = run.put_back_open() || self.is_marked() || run.put_back.is_none() && needs_copy()?;
        if restores_copy {
            self.stop()?;
            let put_back = self.carry_out(PutBack { seen }, stop_deadline);
            if put_back.is_err() {
                mutants::start_half_restored(self.places, &self.marker(), &self.target.unit)?;
            }
            put_back?;
        } else if run.put_back.is_none() {
            // If the old binary is in place already, the running K3s is the old version and need not stop.
            if self.with_step(Op::SwapBack(SwapBack), stop_deadline, |step| step.binary_digest())? != self.target.old {
                self.stop()?;
            }
            self.carry_out(SwapBack, stop_deadline)?;
        }
        Ok(match (restores_copy, run.put_back.is_some()) {
            (true, _) => "restored the rollback copy",
            (false, true) => "the rollback copy was already restored",
            (false, false) => "rolled back the binary",
        })
    }
}
