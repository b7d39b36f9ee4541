//! The fence: which run and which coordinator may change this node.
//!
//! A *generation* numbers the takeovers of a run: a coordinator that resumes it, the watchdog and the boot unit each take a higher one. A
//! *channel* numbers the connections of one coordinator. Requests with an older generation or channel are refused.

use std::fs;

use belay_facts::{Coordinator, Digest, ErrorCode, Life, Mutant, mutated};
use belay_journal::durable;
use belay_wire::{Fault, FaultKind, Mutation, Op, StepMode};
use serde::{Deserialize, Serialize};

use crate::files::fault::{Attempt as _, fault, refused};
use crate::files::node_paths::NodePaths;
use crate::node::run::NodeRun;
use crate::node::runs::open_runs;

/// The content of the file `fence`: who may change this node. It is always replaced durably.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Holder {
    pub run: String,
    pub generation: u64,
    /// The latest channel through which that generation has changed something.
    #[serde(default)]
    pub channel: u32,
    pub plan: Option<Digest>,
    /// The coordinator that last took over the node. `None` in older records, and after a takeover by the watchdog or the boot unit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub by: Option<Coordinator>,
}

impl Holder {
    pub(crate) fn read(places: &NodePaths) -> Result<Option<Self>, Fault> {
        let path = places.state.join("fence");
        let what = || format!("{} could not be read", path.display());
        match fs::read(&path) {
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(None),
            bytes => serde_json::from_slice(&bytes.attempt(what)?).map(Some).attempt(what),
        }
    }

    pub(crate) fn write(&self, places: &NodePaths) -> Result<(), Fault> {
        let path = places.state.join("fence");
        let what = || format!("{} could not be written", path.display());
        durable::replace(&path, &serde_json::to_vec(self).attempt(what)?, 0o600).attempt(what)
    }
}

/// Whether the coordinator that took the node is still running, as far as this node can see.
pub(crate) fn coordinator_life(places: &NodePaths, by: Option<&Coordinator>) -> Life {
    by.map_or(Life::Unknown, |by| belay_journal::life(by, &places.proc))
}

/// Refuses another process that uses the holder's generation. A generation belongs to one process: a coordinator
/// that continues a run raises the generation first. If either side does not identify itself, the two cannot be
/// told apart, and nothing is refused.
pub(crate) fn refuse_another(
    places: &NodePaths,
    holder: &Holder,
    generation: u64,
    by: Option<&Coordinator>,
) -> Result<(), Fault> {
    let is_other_process = holder.by.as_ref().zip(by).is_some_and(|(holder, by)| !holder.is_same(by));
    if generation != holder.generation || !is_other_process {
        return Ok(());
    }
    let holder_clause = describe_holder(places, holder.by.as_ref());
    let message = format!(
        "generation {generation} of run {0} belongs to another process: this node is locked{holder_clause}; \
         `belay resume {0}` takes it over",
        holder.run
    );
    Err(fault(FaultKind::Fenced, message))
}

/// For example ", on behalf of root on n1 (process 7) since …, which is still running".
fn describe_holder(places: &NodePaths, by: Option<&Coordinator>) -> String {
    by.map_or_else(String::new, |by| {
        format!(", on behalf of {by} since {}, {}", by.since(), coordinator_life(places, Some(by)).clause())
    })
}

/// Refuses a request whose run, generation or channel does not hold this node. The refusal names the holder.
pub(crate) fn admit(places: &NodePaths, mutation: &Mutation, by: Option<Coordinator>) -> Result<(), Fault> {
    let fenced = |message: String| Err(fault(FaultKind::Fenced, message));
    let unfinished_runs = open_runs(places);
    // A later version of Belay did something in this run that this version does not understand. Do not act on top
    // of it.
    let this_run = unfinished_runs.iter().find(|run| run.id == mutation.run);
    if let Some(later) = this_run.and_then(|run| run.later.as_ref()) {
        let hint = Some(later.hint(&mutation.run));
        return Err(Fault {
            code: ErrorCode::VersionMismatch,
            hint,
            ..refused(format!("run {} {later}", mutation.run))
        });
    }
    if let Some(other) = unfinished_runs.iter().find(|other| other.id != mutation.run) {
        let holder = Holder::read(places)?.filter(|holder| holder.run == other.id);
        let holder_clause = describe_holder(places, holder.and_then(|holder| holder.by).as_ref());
        // A run that requests its first fence has changed nothing yet, so the helper answers `Refused`. Every other request, including a
        // probe, gets `Fenced`.
        let is_fence_step = matches!(mutation.op, Op::Fence(_)) && mutation.way == StepMode::Do;
        let kind = if is_fence_step { FaultKind::Refused } else { FaultKind::Fenced };
        if let Some(later) = &other.later {
            let message = format!("this node is locked by unfinished run {}{holder_clause}; it {later}", other.id);
            return Err(fault(kind, message).with_code(ErrorCode::RunUnfinished).with_hint(later.hint(&other.id)));
        }
        let message = format!(
            "this node is locked by unfinished run {0} ({1}){holder_clause}; on the machine that started it, \
             `belay watch {0}` follows it, `belay halt {0}` stops it, and `belay resume {0}` or \
             `belay rollback {0}` ends it",
            other.id, other.last
        );
        return Err(fault(kind, message).with_code(ErrorCode::RunUnfinished));
    }
    let holder = Holder::read(places)?;
    // A clone must exist before it can be fenced.
    let takes_node = matches!(mutation.op, Op::Fence(_) | Op::MakeClone(_));
    if let Some(holder) = holder.as_ref().filter(|holder| holder.run == mutation.run) {
        refuse_another(places, holder, mutation.generation, by.as_ref())?;
    }
    match holder {
        Some(holder)
            if holder.run == mutation.run && mutation.generation < holder.generation && !mutated(Mutant::DropFence) =>
        {
            return fenced(format!(
                "generation {} of run {} is too old: this node has been taken over by generation {}{}",
                mutation.generation,
                holder.run,
                holder.generation,
                describe_holder(places, holder.by.as_ref())
            ));
        }
        Some(holder)
            if holder.run == mutation.run
                && (mutation.generation, mutation.channel) < (holder.generation, holder.channel) =>
        {
            return fenced(format!(
                "channel {} of generation {} is obsolete: the Belay process has since switched to channel {}",
                mutation.channel, mutation.generation, holder.channel
            ));
        }
        // A probe must not change the fence, and the step `fence` writes the fence itself.
        Some(holder) if holder.run == mutation.run && (takes_node || mutation.way == StepMode::Probe) => {}
        Some(holder)
            if holder.run == mutation.run
                && (mutation.generation, mutation.channel) > (holder.generation, holder.channel) =>
        {
            let (generation, channel) = (mutation.generation, mutation.channel);
            let by = if generation > holder.generation { by } else { holder.by.clone() };
            Holder { generation, channel, by, ..holder }.write(places)?;
        }
        Some(holder) if holder.run == mutation.run => sync_fence(places)?,
        // This run requests its cleanup but never held the node. Another run held the node last and must have ended, because no run can
        // take over a node from an unfinished one.
        Some(_)
            if matches!(mutation.op, Op::Cleanup(_))
                && run_here(places, &mutation.run)?.is_none_or(|run| run.ended.is_none() || run.fenced.is_none()) => {}
        Some(holder) if !takes_node => {
            return fenced(format!("run {} has since taken over this node; run {} is over", holder.run, mutation.run));
        }
        // The step `fence` failed before it wrote the fence. The run holds nothing, so it may be cleaned up.
        None if matches!(mutation.op, Op::Cleanup(_)) => {}
        None if !takes_node => return Err(refused(format!("run {} has not fenced this node", mutation.run))),
        _ => {}
    }
    if let Some(state) = run_here(places, &mutation.run)?.and_then(|run| run.ended)
        && !matches!(mutation.op, Op::Cleanup(_))
        && mutation.way == StepMode::Do
    {
        return Err(refused(format!("run {} has ended on this node ({state})", mutation.run)));
    }
    Ok(())
}

/// This node's state of a run; `None` if the run never reached this node.
fn run_here(places: &NodePaths, run: &str) -> Result<Option<NodeRun>, Fault> {
    NodeRun::read(places, run).attempt(|| "the node's journal could not be read")
}

/// Makes the fence durable before any change relies on it. If the last sync of a raised generation failed, the new value is readable, but a
/// power failure can undo it.
fn sync_fence(places: &NodePaths) -> Result<(), Fault> {
    let path = places.state.join("fence");
    durable::sync_parent(&path).attempt(|| format!("{} could not be synced to disk", path.display()))
}
