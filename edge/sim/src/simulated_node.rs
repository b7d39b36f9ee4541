//! The simulation's small helper on a node of its own, for the test that holds it to the real one
//! (`edge/helper/src/tests/same_protocol.rs`).

use std::rc::Rc;

use belay_plan::{Goal, RollbackMode};

use crate::helper::{self, Reply, Request};
use crate::node_run::Op;
use crate::{Shape, World, places};

/// A simulated node in an upgrade.
pub struct SimulatedNode {
    world: World,
    pub generation: u64,
}

impl SimulatedNode {
    /// A node with a running K3s. `None` when there is no plan of this class.
    #[must_use]
    pub fn new(seed: u64, class: RollbackMode) -> Option<Self> {
        let fits =
            |shape: &Shape| shape.plan.goal == Goal::Upgrade && shape.plan.way_back.class == class && !shape.local;
        let shape = Shape::all().into_iter().find(fits)?;
        Some(Self { world: World::new(seed, Rc::new(shape), false), generation: 1 })
    }

    /// Asks for a step, or for something to remember. The error names the kind of the fault.
    ///
    /// # Errors
    /// When the helper refuses, or the step fails.
    pub fn ask(&mut self, op: &belay_steps::Op, probe: bool) -> Result<String, String> {
        use belay_steps::Op as Asked;
        let op = match op {
            Asked::Fence(_) => Op::Fence,
            Asked::Stage(_) => Op::Stage,
            Asked::Backup(_) => Op::Backup,
            Asked::ProveBackup(_) => Op::ProveBackup,
            Asked::PreCopy(_) => Op::PreCopy,
            Asked::ArmGuard(step) => Op::ArmGuard { lease: step.lease.as_millis() },
            Asked::Stop(_) => Op::Stop,
            Asked::SaveRollbackCopy(_) => Op::SaveRollbackCopy,
            Asked::Swap(_) => Op::Swap,
            Asked::Start(_) => Op::Start,
            Asked::SwapBack(_) => Op::SwapBack,
            Asked::PutBack(step) => Op::PutBack { seen: step.seen },
            Asked::Cleanup(step) => Op::Cleanup { commit: step.keep_way_back },
            Asked::Vouch => Op::Vouch,
            Asked::Turn { seen, class, .. } => Op::Turn { seen: *seen, class: *class },
            Asked::StandDown { .. } => Op::StandDown,
            _ => return Err("an upgrade has no such step".to_owned()),
        };
        let request = Request { generation: self.generation, channel: 0, probe, op };
        match helper::serve(&mut self.world, &request, false) {
            Ok(Reply::Done(_)) => Ok("done".to_owned()),
            Ok(Reply::Probed(state, _)) => Ok(format!("{state:?}")),
            Err(fault) => Err(format!("{:?}", fault.kind)),
        }
    }

    /// The machine is booted: the boot unit, then K3s.
    pub fn boot(&mut self) {
        self.world.boot();
    }

    /// The coordinator was silent for longer than the lease.
    pub fn guard(&mut self) {
        helper::guard(&mut self.world);
    }

    /// Somebody starts K3s by hand, and a client writes.
    pub fn start_by_hand(&mut self) {
        self.world.start_k3s();
        self.world.write();
    }

    /// What a path of this node is to a run; `None` for what only the real helper has.
    #[must_use]
    pub fn role(path: &str) -> Option<&'static str> {
        let roles = [
            (places::BINARY, "binary"),
            (places::SLOT, "slot"),
            (places::SERVER, "server"),
            (places::KEEP, "copy"),
            (places::PARTIAL, "partial copy"),
            (places::LINK, "link"),
            (places::MARKER, "marker"),
            (places::INTERLOCK, "interlock"),
            (places::BOOT_UNIT, "boot unit"),
            (places::GUARD, "guard"),
            (places::FENCE, "fence"),
            (places::SECOND_RESERVE, "reserve"),
            (places::LOST, "list"),
            (places::BACKUP, "backup"),
            (places::BACKUP_PARTIAL, "partial backup"),
            (places::RECEIPT, "receipt"),
        ];
        roles.into_iter().find(|(place, _)| *place == path).map(|(_, role)| role)
    }
}
