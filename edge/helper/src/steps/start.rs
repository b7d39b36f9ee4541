//! `start`: starts the unit and waits until it reports READY to systemd.
//!
//! systemd gives each start of a unit a new *invocation* ID. The intent in the journal records the ID of the invocation that has ended, so
//! any other ID belongs to a later start.

use std::thread;
use std::time::{Duration, Instant};

use belay_facts::{Digest, ErrorCode, Mutant, Span, mutated};
use belay_journal::durable;
use belay_steps::Start;
use belay_wire::{Fault, FaultKind, StartProof};

use crate::facts::log::last_log_error;
use crate::facts::process::process_facts;
use crate::facts::unit::{Unit, pause_after_poll, queue, reset_failed};
use crate::files::fault::{failed, fault, refused};
use crate::node::dependents::{catch_up_dependents, queue_k3s_start};
use crate::node::effect::{Effect, Found};
use crate::node::record::Before;
use crate::node::run::NodeRun;
use crate::node::step::{Step, start_reserve};

/// Poll interval while a restart is cancelled.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

impl Effect for Start {
    fn probe(&self, step: &mut Step<'_>) -> Result<Found<StartProof>, Fault> {
        let unit = Unit::show(step.places, &step.target().unit)?;
        step.seen = Some(unit.clone());
        if unit.active_state != "active" {
            let is_starting = unit.active_state == "activating";
            return Ok(if is_starting { Found::Partial("the unit is starting".into()) } else { Found::NotDone });
        }
        if step.run().start_after.as_ref().is_some_and(|before| *before == unit.invocation) {
            return Ok(Found::NotDone);
        }
        match (runs_expected_version(step, &unit), &step.run().start_after) {
            (Some(false), _) => Ok(Found::NotDone),
            // The process cannot be inspected. The unit then counts as started only if this run has journaled an intent to start it.
            (None, None) => Ok(Found::NotDone),
            (None | Some(true), _) => Ok(Found::Done(proof(step, &unit))),
        }
    }

    fn before(&self, step: &mut Step<'_>) -> Result<Before, Fault> {
        if step.marker().exists() {
            return Err(refused(
                "a datastore restore is unfinished on this node: K3s must not start on a half-restored directory",
            ));
        }
        let expected = expected_binary(step);
        let installed = step.binary_digest()?;
        if installed != expected {
            let path = &step.target().binary;
            return Err(refused(format!("{path} has the digest {installed}, but the binary to start is {expected}"))
                .with_code(ErrorCode::VerificationFailed));
        }
        let unit = last_seen_unit(step)?;
        let is_starting = unit.active_state == "activating" && unit.sub_state != "auto-restart";
        if (is_starting || unit.active_state == "active") && runs_expected_version(step, &unit) == Some(false) {
            return Err(refused(format!("{} runs the other version and was not stopped", unit.name)));
        }
        // Unless this is a rollback, `stop` has already reset the unit's failures. Each call to systemd prolongs the downtime, so this one
        // is made only if it is needed.
        let has_no_failures = unit.active_state == "inactive" && unit.result == "success" && unit.restarts == 0;
        if !has_no_failures || step.run().is_rolling_back() {
            reset_failed(step.places, &unit.name);
        }
        let run = step.run();
        // If this intent is repeated, it keeps the invocation that had ended before the first one.
        let is_repeated = run.stopped.is_none() && run.started.is_none();
        let recorded_invocation =
            run.start_after.clone().filter(|id| is_repeated && !(is_starting && *id == unit.invocation));
        let ended_invocation = match recorded_invocation {
            Some(recorded_invocation) => recorded_invocation,
            // A boot or somebody else is starting the unit already. The current invocation is then the one to wait for,
            // so the intent must not record it as the one that has ended.
            None if is_starting => run.stopped.as_ref().map(|stopped| stopped.invocation.clone()).unwrap_or_default(),
            None => unit.invocation,
        };
        Ok(Before { invocation: Some(ended_invocation), ..Before::default() })
    }

    fn act(&self, step: &mut Step<'_>) -> Result<StartProof, Fault> {
        let name = step.target().unit.clone();
        let begun = Instant::now();
        cancel_restart(step, begun)?;
        if step.run().is_rolling_back() {
            // K3s may need this space to start. If the reserve cannot be removed, K3s itself reports what it lacks.
            let _ = durable::remove(&start_reserve(step.target(), &step.mutation.run));
        }
        queue_k3s_start(step.places, step.run(), &name)?;
        let ended_invocation = step.run().start_after.clone().unwrap_or_default();
        let mut new_invocation = String::new();
        loop {
            let poll_start = Instant::now();
            let unit = Unit::show(step.places, &name)?;
            // While the unit is still stopping, systemd shows the invocation that is ending.
            if new_invocation.is_empty() && !unit.is_down() && unit.invocation != ended_invocation {
                new_invocation.clone_from(&unit.invocation);
            }
            let is_ready = unit.active_state == "active" && unit.restarts == 0;
            if is_ready && !new_invocation.is_empty() && unit.invocation == new_invocation {
                if mutated(Mutant::DropKeepEarly) && step.run().expects_new() {
                    let _ = crate::files::tree::remove_tree(&step.rollback_copy_path());
                }
                // A unit that is not ordered after K3s may have failed without its API.
                self.complete(step);
                return Ok(StartProof { took: begun.elapsed().into(), ..proof(step, &unit) });
            }
            if let Some(why) = why_start_failed(&unit, &new_invocation) {
                let log_line = last_log_error(step.places, &name, &step.data_dir());
                return Err(failed(format!("{name} did not start: {why}; from its log: {log_line}"))
                    .with_unit_result(&unit.result));
            }
            if begun.elapsed() >= step.mutation.deadline.duration() {
                let log_line = last_log_error(step.places, &name, &step.data_dir());
                let message = format!(
                    "{name} was {} ({}) and did not become ready in time; from its log: {log_line}",
                    unit.active_state, unit.sub_state
                );
                return Err(fault(FaultKind::Deadline, message));
            }
            if step.channel.orphaned() {
                return Err(failed("the Belay process disconnected while the unit was starting"));
            }
            step.channel.progress(&format!("waiting for READY: {} ({})", unit.active_state, unit.sub_state), 0, 0);
            thread::sleep(pause_after_poll(poll_start.elapsed()));
        }
    }

    fn complete(&self, step: &Step<'_>) {
        catch_up_dependents(step.places, step.run());
    }

    fn remembered(run: &NodeRun, proof: &StartProof) -> bool {
        run.started.as_ref().is_some_and(|known| known.invocation == proof.invocation)
    }
}

/// The unit as this request saw it first, which saves a call to systemd.
fn last_seen_unit(step: &Step<'_>) -> Result<Unit, Fault> {
    match &step.seen {
        Some(unit) => Ok(unit.clone()),
        None => Unit::show(step.places, &step.target().unit),
    }
}

/// Stops a unit that died and waits for its automatic restart. During that wait systemd delays a start that is
/// requested ("must be stopped first" in systemd's service.c), and it still shows the invocation that has ended.
fn cancel_restart(step: &mut Step<'_>, begun: Instant) -> Result<(), Fault> {
    let name = step.target().unit.clone();
    let mut unit = last_seen_unit(step)?;
    if unit.sub_state != "auto-restart" {
        return Ok(());
    }
    queue(step.places, "stop", &name)?;
    while !unit.is_down() {
        if begun.elapsed() >= step.mutation.deadline.duration() {
            let message = format!("{name} is waiting to be restarted and was still {} at the timeout", unit.sub_state);
            return Err(fault(FaultKind::Deadline, message));
        }
        thread::sleep(POLL_INTERVAL);
        unit = Unit::show(step.places, &name)?;
    }
    reset_failed(step.places, &name);
    Ok(())
}

/// The digest of the binary that a start must run now.
fn expected_binary(step: &Step<'_>) -> Digest {
    if step.run().expects_new() { step.target().new } else { step.target().old }
}

/// Whether the running process was extracted from the expected version; `None` if that cannot be seen.
fn runs_expected_version(step: &Step<'_>, unit: &Unit) -> Option<bool> {
    let new = step.run().staged.as_ref()?.data_hash.clone();
    let process = process_facts(step.places, unit.main_pid)?;
    if step.target().old == step.target().new {
        // In a restore of the same version, both sides have the same binary.
        return Some(process.data_hash? == new);
    }
    Some((process.data_hash? == new) == step.run().expects_new())
}

/// Why this start has failed; `None` as long as it can still succeed. `started` is the invocation that it began, or
/// empty.
fn why_start_failed(unit: &Unit, started: &str) -> Option<String> {
    // The counter of restarts is zero when a start begins, so any restart means that this start has died.
    let has_died = unit.restarts > 0 || unit.sub_state == "auto-restart" || unit.invocation != started;
    if !started.is_empty() && has_died {
        return Some(format!("it exited before it was ready (result `{}`)", unit.result));
    }
    if unit.active_state == "failed" {
        return Some(format!("systemd reports it as failed (result `{}`)", unit.result));
    }
    if unit.active_state == "inactive" && unit.job == 0 {
        let why =
            if unit.assert_failed { "an assertion of the unit is not met" } else { "systemd cancelled the start job" };
        return Some(why.into());
    }
    None
}

fn proof(step: &Step<'_>, unit: &Unit) -> StartProof {
    StartProof {
        invocation: unit.invocation.clone(),
        main_pid: unit.main_pid,
        boot_id: step.now().boot_id,
        took: unit.last_start.unwrap_or(Span::ZERO),
    }
}
