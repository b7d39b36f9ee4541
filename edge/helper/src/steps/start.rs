//! `start`: starts the unit and waits until it reports READY to systemd.

use std::thread;
use std::time::{Duration, Instant};

use belay_facts::{Digest, ErrorCode, Mutant, Span, mutated};
use belay_journal::durable;
use belay_steps::Start;
use belay_wire::{Fault, FaultKind, StartProof};

use crate::facts::log::last_words;
use crate::facts::process::process_facts;
use crate::facts::unit::{Unit, pause_after_look, queue, reset_failed};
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
            let begun = unit.active_state == "activating";
            return Ok(if begun { Found::Partial("the unit is starting".into()) } else { Found::NotDone });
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
        let comes_up = unit.active_state == "activating" && unit.sub_state != "auto-restart";
        if (comes_up || unit.active_state == "active") && runs_expected_version(step, &unit) == Some(false) {
            return Err(refused(format!("{} runs the other version and was not stopped", unit.name)));
        }
        // Unless this is a rollback, `stop` has already reset the unit's failures. Each call to systemd prolongs the downtime, so this one
        // is made only if it is needed.
        let clean = unit.active_state == "inactive" && unit.result == "success" && unit.restarts == 0;
        if !clean || step.run().seen_at_turn.is_some() {
            reset_failed(step.places, &unit.name);
        }
        let run = step.run();
        // If this intent is repeated, it keeps the invocation that had ended before the first one.
        let is_repeated = run.stopped.is_none() && run.started.is_none();
        let known = run.start_after.clone().filter(|known| is_repeated && !(comes_up && *known == unit.invocation));
        let before = match known {
            Some(known) => known,
            // A boot or somebody else is starting the unit already. The current invocation is then the one to wait for,
            // so the intent must not record it as the one that has ended.
            None if comes_up => run.stopped.as_ref().map(|stopped| stopped.invocation.clone()).unwrap_or_default(),
            None => unit.invocation,
        };
        Ok(Before { invocation: Some(before), ..Before::default() })
    }

    fn act(&self, step: &mut Step<'_>) -> Result<StartProof, Fault> {
        let name = step.target().unit.clone();
        let begun = Instant::now();
        cancel_restart(step, begun)?;
        if step.run().seen_at_turn.is_some() {
            // K3s may need this space to start. If the reserve cannot be removed, K3s itself reports what it lacks.
            let _ = durable::remove(&start_reserve(step.target(), &step.mutation.run));
        }
        queue_k3s_start(step.places, step.run(), &name)?;
        let ended = step.run().start_after.clone().unwrap_or_default();
        let mut started = String::new();
        loop {
            let asked = Instant::now();
            let unit = Unit::show(step.places, &name)?;
            // While the unit is still stopping, systemd shows the invocation that is ending.
            if started.is_empty() && !unit.is_down() && unit.invocation != ended {
                started.clone_from(&unit.invocation);
            }
            let is_ready = unit.active_state == "active" && unit.restarts == 0;
            if is_ready && !started.is_empty() && unit.invocation == started {
                if mutated(Mutant::DropKeepEarly) && step.run().expects_new() {
                    let _ = crate::files::tree::remove_tree(&step.keep());
                }
                // A unit that is not ordered after K3s may have failed without its API.
                self.complete(step);
                return Ok(StartProof { took: begun.elapsed().into(), ..proof(step, &unit) });
            }
            if let Some(why) = why_start_failed(&unit, &started) {
                let said = last_words(step.places, &name, &step.data_dir());
                return Err(
                    failed(format!("{name} did not start: {why}; from its log: {said}")).with_unit_result(&unit.result)
                );
            }
            if begun.elapsed() >= step.mutation.deadline.duration() {
                let said = last_words(step.places, &name, &step.data_dir());
                let message = format!(
                    "{name} was {} ({}) and did not become ready in time; from its log: {said}",
                    unit.active_state, unit.sub_state
                );
                return Err(fault(FaultKind::Deadline, message));
            }
            if step.channel.orphaned() {
                return Err(failed("the Belay process disconnected while the unit was starting"));
            }
            step.channel.progress(&format!("waiting for READY: {} ({})", unit.active_state, unit.sub_state), 0, 0);
            thread::sleep(pause_after_look(asked.elapsed()));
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
