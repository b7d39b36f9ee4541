//! The helper on the simulated node: admission of requests, the frame around each effect, and the node's own journal on
//! its disk. This is a twin of `mutate.rs` and `node/{holder,effect,step}.rs` in `edge/helper/src`. If the order of
//! effects changes there, change it here too.
//!
//! The *fence* is a file that names the only sender that the node obeys, as a *generation* (raised at each takeover of
//! the run) and a *channel* (raised at each reconnect). The *guard* is the rollback watchdog. The other files of a run
//! are described in `places.rs`.

use std::io;
use std::path::Path;
use std::rc::Rc;

use belay_engine::{Fault, FaultKind, ProbeState};
use belay_journal::{Disk as _, Durable, Journal, JournalError};

use crate::node_run::{NodeEvent, NodeRecord, NodeRun, Op, Proof};
use crate::world::ManualStart;
use crate::{Group, Invariant, SimDisk, Station, World, places};

mod effects;
mod fence;
mod forward;
mod rollback;
mod watchdog;

pub(crate) use fence::parse_fence;
pub use fence::renew;
use fence::{admit, write_fence};
pub use watchdog::{guard, recover};

/// One request to the node. A twin of `belay_wire::Mutation`.
#[derive(Clone, Debug)]
pub struct Request {
    pub generation: u64,
    pub channel: u32,
    /// Whether to only find out if `op` is done, without executing it.
    pub probe: bool,
    pub op: Op,
}

/// The node's answer.
#[derive(Clone, Debug)]
pub enum Reply {
    Done(serde_json::Value),
    Probed(ProbeState, serde_json::Value),
}

/// The result of a probe: whether the effect of a step exists on the node.
pub(super) enum Found {
    Done(Proof),
    NotDone,
    Partial,
}

/// One request in progress.
pub(super) struct Helper<'w> {
    pub world: &'w mut World,
    pub disk: SimDisk,
    pub journal: Option<Journal<SimDisk>>,
    pub run: NodeRun,
    pub generation: u64,
    pub channel: u32,
    /// Whether the request comes from the boot unit or the watchdog, instead of a coordinator.
    pub is_watchdog: bool,
    /// Whether the coordinator is gone, so that nobody waits for the answer.
    pub orphaned: bool,
}

pub(super) fn fault(kind: FaultKind, message: impl Into<String>) -> Fault {
    Fault::new(kind, message)
}

pub(super) fn on_disk(error: &io::Error) -> Fault {
    let kind = if error.kind() == io::ErrorKind::StorageFull { FaultKind::Space } else { FaultKind::Failed };
    fault(kind, error.to_string())
}

fn in_journal(error: &JournalError) -> Fault {
    fault(if error.is_full_disk() { FaultKind::Space } else { FaultKind::Failed }, error.to_string())
}

/// Replays the node's journal into the state of the run. Fails if the journal is damaged.
pub fn read_node_run(world: &World) -> Result<NodeRun, JournalError> {
    let path = Path::new(places::NODE_JOURNAL);
    let node = world.node.borrow();
    let Ok(bytes) = node.read(path) else { return Ok(NodeRun::default()) };
    // Reuse the last result if the bytes are the same: most journals are read several times.
    if let Some((cached_bytes, run)) = world.remembered.borrow().as_ref()
        && cached_bytes == bytes
    {
        return Ok(run.clone());
    }
    let mut run = NodeRun::default();
    let (records, _) = belay_journal::read_bytes::<NodeRecord>(path, bytes)?;
    records.iter().for_each(|record| run.add(&record.body, world.is_binary_only()));
    *world.remembered.borrow_mut() = Some((bytes.to_vec(), run.clone()));
    Ok(run)
}

/// Executes one request. Returns the fault `Channel` if the helper died during it.
pub fn serve(world: &mut World, request: &Request, orphaned: bool) -> Result<Reply, Fault> {
    let disk = SimDisk::new(Rc::clone(&world.node), Group::Helper);
    let answer = admit_and_execute(world, &disk, request, orphaned);
    if disk.is_dead() {
        world.settle();
        return Err(fault(FaultKind::Channel, "the helper died"));
    }
    if answer.is_ok() && !orphaned {
        world.renew();
    }
    if answer.is_ok() && !request.probe {
        check_durable(world, request.op);
    }
    answer
}

/// Locks the node, checks the request against the fence, and then probes or executes it.
fn admit_and_execute(world: &mut World, disk: &SimDisk, request: &Request, orphaned: bool) -> Result<Reply, Fault> {
    let state = Path::new(places::STATE);
    Durable(disk).create_dir(state, 0o700).map_err(|error| on_disk(&error))?;
    let _lock =
        disk.lock(Path::new(places::NODE_LOCK)).map_err(|error| fault(FaultKind::Deadline, error.to_string()))?;
    admit(world, disk, request)?;
    world.renew();
    let mut helper = Helper {
        disk: disk.clone(),
        journal: None,
        run: NodeRun::default(),
        generation: request.generation,
        channel: request.channel,
        is_watchdog: false,
        orphaned,
        world,
    };
    if request.probe {
        helper.run = read_node_run(helper.world).map_err(|error| in_journal(&error))?;
        return Ok(match helper.probe(request.op)? {
            Found::Done(proof) => Reply::Probed(ProbeState::Done, helper.proof_as_json(&proof)),
            Found::NotDone => Reply::Probed(ProbeState::NotDone, serde_json::Value::Null),
            Found::Partial => Reply::Probed(ProbeState::Partial, serde_json::Value::Null),
        });
    }
    helper.open_journal()?;
    match request.op {
        // The health checks have passed, so the watchdog must not roll back when the lease expires.
        Op::Vouch if helper.run.checks_passed => {}
        Op::Vouch => helper.append(NodeEvent::Vouched)?,
        // Disarm the watchdog.
        Op::StandDown => {
            if !helper.run.watchdog_disarmed {
                helper.append(NodeEvent::StoodDown)?;
            }
            Durable(&helper.disk).remove(Path::new(places::GUARD)).map_err(|error| on_disk(&error))?;
            helper.world.lease = None;
        }
        // Record the decision to roll back. `seen` is the highest revision that clients have seen, and `class` is the
        // rollback mode.
        Op::Turn { seen, class } => {
            let run = &helper.run;
            let is_recorded =
                !run.watchdog_disarmed && run.class == class && run.turned.is_some_and(|recorded| recorded >= seen);
            if !is_recorded {
                let _ = Durable(&helper.disk).remove(Path::new(places::SECOND_RESERVE));
                helper.append(NodeEvent::Turned { seen, class })?;
            }
            // The watchdog must be armed during a rollback.
            if let Some(lease) = helper.run.armed
                && !helper.is_armed()
            {
                helper.arm(lease)?;
            }
        }
        op => {
            let proof = helper.execute(op)?;
            return Ok(Reply::Done(helper.proof_as_json(&proof)));
        }
    }
    Ok(Reply::Done(serde_json::Value::Null))
}

/// Checks that what the node has reported as done survives a power cut. A stop, and a request that only adds a record,
/// promise nothing about the binaries and the data: if an earlier step failed in its sync, it was not reported as done,
/// and the next exchange, start or cleanup must make it durable.
fn check_durable(world: &mut World, op: Op) {
    let always = [(places::FENCE, Invariant::OneCoordinator), (places::NODE_JOURNAL, Invariant::IntentFirst)];
    let exchanged = [
        (places::MARKER, Invariant::NoHalfRestored),
        (places::BINARY, Invariant::AtomicSwap),
        (places::SERVER, Invariant::AtomicSwap),
        (places::KEEP, Invariant::WayBackStays),
        (places::SLOT, Invariant::WayBackStays),
    ];
    let mut required = always.to_vec();
    if !matches!(op, Op::Vouch | Op::Turn { .. } | Op::StandDown | Op::Stop) {
        required.extend(exchanged);
    }
    let node = Rc::clone(&world.node);
    for (path, invariant) in required {
        if !node.borrow().is_durable(Path::new(path)) {
            world.violate(invariant, format!("{path} was answered for and is not durable"));
        }
    }
}

impl Helper<'_> {
    pub(super) fn open_journal(&mut self) -> Result<(), Fault> {
        let path = Path::new(places::NODE_JOURNAL);
        Durable(&self.disk).create_dir(Path::new(places::RUN), 0o700).map_err(|error| on_disk(&error))?;
        let exists = self.disk.read(path).is_ok();
        let disk = self.disk.clone();
        let journal = if exists { Journal::open_exclusive_on(disk, path) } else { Journal::create_on(disk, path) };
        if let Err(JournalError::Damaged { .. }) = &journal {
            self.world.violate(Invariant::ChainHolds, "the node's journal does not open");
        }
        self.journal = Some(journal.map_err(|error| in_journal(&error))?);
        self.run = read_node_run(self.world).map_err(|error| in_journal(&error))?;
        Ok(())
    }

    pub(super) fn append(&mut self, ev: NodeEvent) -> Result<(), Fault> {
        let record = NodeRecord { generation: self.generation, alone: self.is_watchdog, ev };
        let Some(journal) = &mut self.journal else {
            return Err(fault(FaultKind::Failed, "a probe writes no journal"));
        };
        journal.append(&record).map_err(|error| in_journal(&error))?;
        self.world.log_trace(|| format!("node: {:?}", record.ev));
        self.run.add(&record, self.world.is_binary_only());
        let node = self.world.node.borrow();
        if let (Some((cached_bytes, run)), Ok(bytes)) =
            (self.world.remembered.borrow_mut().as_mut(), node.read(Path::new(places::NODE_JOURNAL)))
            && bytes.starts_with(cached_bytes)
        {
            cached_bytes.extend_from_slice(bytes.get(cached_bytes.len()..).unwrap_or_default());
            run.clone_from(&self.run);
        }
        Ok(())
    }

    /// Executes a step unless a probe finds it done, and journals its intent and outcome. Returns its result.
    pub(super) fn execute(&mut self, op: Op) -> Result<Proof, Fault> {
        if let Found::Done(proof) = self.probe(op)? {
            if !self.remembers(&proof) {
                self.sync_effect_dirs()?;
                self.append(NodeEvent::Outcome(proof.clone()))?;
            }
            return Ok(proof);
        }
        let before = self.before(op)?;
        self.append(NodeEvent::Intent { op, before })?;
        self.check_effect(op);
        if self.world.manual_start == Some(ManualStart::Before) {
            self.start_k3s_manually();
        }
        let result = match std::mem::take(&mut self.world.fail_effect) {
            true => {
                self.world.happened(crate::FaultKind::Fails);
                Err(fault(FaultKind::Failed, "it did not work"))
            }
            false => self.act(op),
        };
        if self.world.manual_start == Some(ManualStart::After) {
            self.start_k3s_manually();
        }
        match result {
            Ok(proof) => {
                if self.run.ended.is_none() {
                    self.append(NodeEvent::Outcome(proof.clone()))?;
                }
                Ok(proof)
            }
            Err(fault) => {
                if fault.kind == FaultKind::Space {
                    let _ = Durable(&self.disk).remove(Path::new(places::SECOND_RESERVE));
                }
                let _ = self.append(NodeEvent::Failed);
                Err(fault)
            }
        }
    }

    /// Syncs an effect that was found done: the process that caused it was killed before the sync, or its sync failed.
    fn sync_effect_dirs(&self) -> Result<(), Fault> {
        let dirs = [places::BINARY, places::SERVER, places::INTERLOCK];
        dirs.into_iter().try_for_each(|path| self.sync_parent(path))
    }

    pub(super) fn sync_parent(&self, path: &str) -> Result<(), Fault> {
        Durable(&self.disk).sync_parent(Path::new(path)).map_err(|error| on_disk(&error))
    }

    /// Injects the fault in which the administrator starts K3s in the middle of a step.
    pub(super) fn start_k3s_manually(&mut self) {
        self.world.manual_start = None;
        if self.world.k3s.is_none() && !self.disk.is_dead() {
            self.world.happened(crate::FaultKind::HandStart);
            self.world.log_trace(|| "the administrator starts K3s by hand".to_owned());
            self.world.start_k3s();
            self.world.write();
        }
    }

    /// Checks before every effect that both journals hold an intent for it, and that no newer generation has taken the
    /// node.
    fn check_effect(&mut self, op: Op) {
        if self.disk.is_dead() {
            return;
        }
        if !self.world.node.borrow().is_durable(Path::new(places::NODE_JOURNAL)) {
            self.world.violate(Invariant::IntentFirst, format!("{op:?} begins, the node's intent is not durable"));
        }
        if self.generation < self.world.generation_floor {
            let what = format!("{op:?} for generation {}, {} was here", self.generation, self.world.generation_floor);
            self.world.violate(Invariant::OneCoordinator, what);
        }
        self.world.generation_floor = self.generation;
        let forward = self.run.turned.is_none();
        if op == Op::Stop && forward {
            let node = Rc::clone(&self.world.node);
            let durable = [places::RECEIPT, places::BACKUP].map(|path| node.borrow().is_durable(Path::new(path)));
            if !self.run.proven || !self.world.exists(places::RECEIPT) || durable.contains(&false) {
                self.world.violate(Invariant::ReceiptFirst, "K3s is stopped without a durable receipt");
            }
        }
    }

    /// The proof as the coordinator journals it.
    fn proof_as_json(&self, proof: &Proof) -> serde_json::Value {
        let lost = match proof {
            Proof::PutBack => self.run.put_back_plan.as_ref().map(|plan| plan.lost.clone()),
            Proof::Restored => self.run.restore_plan.as_ref().map(|plan| plan.lost.clone()),
            _ => None,
        };
        match (lost, proof) {
            (Some(lost), _) => serde_json::json!({ "lost": lost }),
            (None, Proof::SwappedBack) => serde_json::json!({ "new-ran": self.run.new_started }),
            (None, Proof::Started { invocation }) => serde_json::json!({ "invocation": invocation }),
            (None, _) => serde_json::json!({ "ok": true }),
        }
    }

    /// Marks a point between two disk calls at which the helper can be killed. Fails if it was.
    pub(super) fn beat(&self) -> Result<(), Fault> {
        self.disk.beat().map_err(|error| on_disk(&error))
    }
}

/// The station at which the boot unit and the guard work.
pub(super) const WATCHDOG: Station = Station::Alone;
