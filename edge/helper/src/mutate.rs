//! Requests that change the node. Each takes the node's lock, passes the fence, and then carries out one step or
//! records one decision.
//!
//! The *fence* (`node/holder.rs`) admits only the run and the coordinator that hold the node. The decisions are: the health checks have
//! passed (`Vouch`), the run rolls back (`Turn`), and the run needs manual intervention (`StandDown`).

use std::time::Instant;

use belay_facts::Coordinator;
use belay_journal::Lock;
use belay_steps::{Images, Stage};
use belay_wire::{CLONE_UNIT, Fault, FaultKind, Mutation, Op, Reply, StepMode, StepProbe};

use crate::exchange::marker::drop_marker;
use crate::exchange::whole::unfinished_exchange;
use crate::facts::unit::{Unit, reset_failed};
use crate::files::digests::DigestCache;
use crate::files::fault::{Attempt as _, refused};
use crate::files::node_paths::NodePaths;
use crate::node::channel::Channel;
use crate::node::dependents::{catch_up_dependents, queue_k3s_start};
use crate::node::holder::admit;
use crate::node::journal::NodeJournal;
use crate::node::lock::{LOCK_WAIT, node_lock};
use crate::node::record::NodeEvent;
use crate::node::run::NodeRun;
use crate::node::step::Step;
use crate::node::timer;
use crate::steps;

/// Carries out or probes one step, or records a decision.
pub(crate) fn mutate(
    places: &NodePaths,
    mutation: &Mutation,
    channel: &mut dyn Channel,
    digests: &DigestCache,
) -> Result<Reply, Fault> {
    let begun = Instant::now();
    let by = channel.by().cloned();
    let answer = admit_request(places, mutation, begun, digests, by).and_then(|admitted| match &mutation.op {
        Op::Vouch => record_once(admitted, channel, NodeEvent::Vouched, |run| run.vouched),
        Op::StandDown { why } => {
            record_once(admitted, channel, NodeEvent::StoodDown { why: why.clone() }, |run| run.stood_down)
        }
        Op::Turn { seen, class, why } => {
            let (seen, class) = (*seen, *class);
            let event = NodeEvent::Turned { seen, class, why: why.clone() };
            let is_recorded = move |run: &NodeRun| {
                !run.stood_down && run.class == class && run.revision_at_rollback.is_some_and(|turned| turned >= seen)
            };
            record_once(admitted, channel, event, is_recorded)
        }
        op => run_step(&admitted, channel, op),
    });
    // The coordinator sends the artifact's bytes after this request even if the request failed. They must be read
    // before the next request.
    if let (Op::Stage(Stage { have: None, .. }) | Op::Images(Images { archive: Some(_), .. }), StepMode::Do) =
        (&mutation.op, mutation.way)
    {
        channel.finish_bytes();
    }
    answer
}

/// A request that has passed the fence and holds the node's lock.
struct Admitted<'a> {
    places: &'a NodePaths,
    mutation: &'a Mutation,
    digests: &'a DigestCache,
    begun: Instant,
    _lock: Lock,
}

fn admit_request<'a>(
    places: &'a NodePaths,
    mutation: &'a Mutation,
    begun: Instant,
    digests: &'a DigestCache,
    by: Option<Coordinator>,
) -> Result<Admitted<'a>, Fault> {
    check_names(mutation)?;
    if (mutation.target.unit == CLONE_UNIT) != places.is_clone() {
        return Err(refused("rehearsal steps can run only on a clone, and a clone accepts only rehearsal steps"));
    }
    let lock = node_lock(places, LOCK_WAIT)?;
    admit(places, mutation, by)?;
    Ok(Admitted { places, mutation, digests, begun, _lock: lock })
}

/// The helper builds paths from the names in a request, so a name must not allow path traversal.
fn check_names(mutation: &Mutation) -> Result<(), Fault> {
    let is_plain = |name: &str| {
        let allowed = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.' | '@' | ':');
        !name.is_empty() && name.len() <= 128 && !name.starts_with(['.', '-']) && name.chars().all(allowed)
    };
    let target = &mutation.target;
    if !is_plain(&mutation.run) || mutation.run.contains(':') {
        return Err(refused(format!("`{}` is not a valid run name", mutation.run)));
    }
    if !is_plain(&target.unit) || !target.unit.ends_with(".service") {
        return Err(refused(format!("`{}` is not a valid service unit name", target.unit)));
    }
    for path in [&target.binary, &target.data_dir] {
        if !path.starts_with('/') || path.split('/').any(|part| part == "..") {
            return Err(refused(format!("`{path}` is not an absolute path")));
        }
    }
    Ok(())
}

fn open_step<'a>(admitted: &Admitted<'a>, channel: &'a mut dyn Channel) -> Result<Step<'a>, Fault> {
    let Admitted { places, mutation, digests, begun, .. } = admitted;
    let read_run = || {
        NodeRun::read(places, &mutation.run)
            .attempt(|| format!("this node's journal of run {} could not be read", mutation.run))
            .map(Option::unwrap_or_default)
    };
    let (remembered, journal, journal_fault) = match mutation.way {
        StepMode::Probe => (read_run()?, None, None),
        StepMode::Do => {
            let opened = NodeJournal::open(places, &mutation.run, mutation.generation)
                .attempt(|| "the node's journal could not be opened");
            match opened {
                Ok(journal) => (NodeRun::default(), Some(journal.written_for(channel.by())), None),
                Err(fault) if fault.kind == FaultKind::Io => (read_run()?, None, Some(fault)),
                Err(fault) => return Err(fault),
            }
        }
    };
    Ok(Step {
        places,
        mutation,
        channel,
        journal,
        remembered,
        begun: *begun,
        journal_fault,
        digests: (*digests).clone(),
        at_boot: false,
        seen: None,
    })
}

fn run_step(admitted: &Admitted<'_>, channel: &mut dyn Channel, op: &Op) -> Result<Reply, Fault> {
    let mut step = open_step(admitted, channel)?;
    steps::run_or_probe(op, &mut step, admitted.mutation.way)
}

/// Starts K3s if it is down, unless its unit is gone or an exchange is half done, here or in its database.
fn start_if_possible(step: &Step<'_>) -> Result<(), Fault> {
    let unit = Unit::show(step.places, &step.target().unit)?;
    if !unit.is_down()
        || unit.load_state == "not-found"
        || unfinished_exchange(step.run()).is_some()
        || step.run().is_held()
    {
        return Ok(());
    }
    drop_marker(step)?;
    reset_failed(step.places, &unit.name);
    queue_k3s_start(step.places, step.run(), &unit.name)
}

/// Records a decision in the node's journal, unless it is recorded already.
fn record_once(
    admitted: Admitted<'_>,
    channel: &mut dyn Channel,
    event: NodeEvent,
    is_recorded: impl Fn(&NodeRun) -> bool,
) -> Result<Reply, Fault> {
    let mut step = open_step(&admitted, channel)?;
    match admitted.mutation.way {
        StepMode::Probe if is_recorded(step.run()) => {
            Ok(Reply::Probe(StepProbe::Done { proof: serde_json::Value::Null }))
        }
        StepMode::Probe => Ok(Reply::Probe(StepProbe::NotDone)),
        StepMode::Do => {
            let starts_rollback = matches!(event, NodeEvent::Turned { .. });
            let needs_user = matches!(event, NodeEvent::StoodDown { .. });
            if !is_recorded(step.run()) {
                if starts_rollback {
                    step.free_second_reserve();
                }
                let append_result = step.append(event);
                // Even if the journal could not be written: any version that runs is better than none.
                if needs_user {
                    start_if_possible(&step)?;
                    catch_up_dependents(step.places, step.run());
                }
                append_result?;
            }
            // The watchdog covers every rollback. It is removed if the run needs manual intervention, so that it does not interfere.
            if needs_user {
                timer::disarm(step.places)?;
            } else if starts_rollback && step.run().lease.is_some() && !timer::is_armed(&step)? {
                timer::arm(&step)?;
            }
            Ok(Reply::Noted)
        }
    }
}
