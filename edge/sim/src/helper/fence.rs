//! The fence: a file that names the only sender that the node obeys, as a *generation* (raised at each takeover of the
//! run) and a *channel* (raised at each reconnect).

use std::io;
use std::path::Path;
use std::rc::Rc;

use belay_engine::{Fault, FaultKind};
use belay_facts::{Mutant, mutated};
use belay_journal::{Disk as _, Durable};

use super::{Request, fault, in_journal, on_disk, read_node_run};
use crate::node_run::Op;
use crate::{Group, SimDisk, World, places};

/// Renews the lease for a coordinator that only waits. A twin of `edge/helper/src/node/lease.rs`. A coordinator that
/// has resumed raises the fence by this.
pub fn renew(world: &mut World, generation: u64) -> Result<(), Fault> {
    if !world.node.borrow().power {
        return Ok(());
    }
    let disk = SimDisk::new(Rc::clone(&world.node), Group::Helper);
    let fence =
        world.node.borrow().read(Path::new(places::FENCE)).map(|bytes| String::from_utf8_lossy(bytes).into_owned());
    let Some((fence_generation, _)) = fence.ok().and_then(|text| parse_fence(&text)) else { return Ok(()) };
    if generation < fence_generation {
        return Err(fault(FaultKind::Fenced, format!("generation {generation} is overtaken by {fence_generation}")));
    }
    // If the fence cannot be raised now, the next request raises it or is refused.
    if generation > fence_generation
        && let Ok(_lock) = disk.lock(Path::new(places::NODE_LOCK))
    {
        let _ = write_fence(&disk, (generation, 0));
    }
    if disk.is_dead() {
        world.settle();
        return Ok(());
    }
    world.renew();
    Ok(())
}

/// Like the helper's `admit`: refuses a sender that is older than the one in the fence, and raises the fence for a
/// newer one.
pub(super) fn admit(world: &mut World, disk: &SimDisk, request: &Request) -> Result<(), Fault> {
    let holder = match disk.read(Path::new(places::FENCE)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => None,
        bytes => {
            let text = String::from_utf8_lossy(&bytes.map_err(|error| on_disk(&error))?).into_owned();
            Some(parse_fence(&text).ok_or_else(|| fault(FaultKind::Failed, "the fence could not be read"))?)
        }
    };
    let is_fence_step = request.op == Op::Fence;
    let sender = (request.generation, request.channel);
    match holder {
        Some((newer, _)) if request.generation < newer && !mutated(Mutant::DropFence) => {
            return Err(fault(FaultKind::Fenced, format!("generation {} is overtaken by {newer}", request.generation)));
        }
        Some(holder) if sender < holder && !mutated(Mutant::DropFence) => {
            return Err(fault(FaultKind::Fenced, format!("channel {} was given up", request.channel)));
        }
        // The fence step writes the fence itself, and a probe changes nothing.
        Some(_) if is_fence_step || request.probe => {}
        Some(holder) if sender > holder => write_fence(disk, sender)?,
        Some(_) => Durable(disk).sync_parent(Path::new(places::FENCE)).map_err(|error| on_disk(&error))?,
        None if matches!(request.op, Op::Cleanup { .. }) => {}
        None if !is_fence_step => return Err(fault(FaultKind::Refused, "the run has not taken this node")),
        _ => {}
    }
    let run = read_node_run(world).map_err(|error| in_journal(&error))?;
    if run.ended.is_some() && !matches!(request.op, Op::Cleanup { .. }) && !request.probe {
        return Err(fault(FaultKind::Refused, "the run has ended on this node"));
    }
    Ok(())
}

/// Parses the fence file into the generation and the channel that hold the node.
pub(crate) fn parse_fence(fence: &str) -> Option<(u64, u32)> {
    let (generation, channel) = fence.trim().split_once(' ')?;
    Some((generation.parse().ok()?, channel.parse().ok()?))
}

pub(super) fn write_fence(disk: &SimDisk, (generation, channel): (u64, u32)) -> Result<(), Fault> {
    let text = format!("{generation} {channel}\n");
    Durable(disk).replace(Path::new(places::FENCE), text.as_bytes(), 0o600).map_err(|error| on_disk(&error))
}
