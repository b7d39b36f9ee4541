//! `belay halt`: asks a run in another process to stop and roll back.
//!
//! Writes the request into the run's directory. The process that executes the run reads it there and handles it like Ctrl-C. This command
//! only waits for the run to end (ADR 0011).

use belay_engine::{ClusterEnd, EndState, Event};
use belay_facts::{Coordinator, ErrorCode, Life};
use belay_operations::{Context, Error, Exit, Kind, is_root, open_link};
use belay_runner::{Holding, NodeRecord, RunDir, RunError};
use serde::Serialize;

use crate::args::{HaltArgs, OutputFormat};
use crate::display::follow::follow;
use crate::output;

/// The request and its result, as JSON.
#[derive(Debug, Serialize)]
#[serde(rename_all = "kebab-case")]
struct Halted {
    run: String,
    by: Coordinator,
    /// The process that executes the run.
    to: Coordinator,
    /// How the run ended. `None` with `--no-wait`, or if the process is gone.
    state: Option<EndState>,
    why: Option<String>,
}

pub async fn halt(context: &Context, args: &HaltArgs) -> Result<Exit, Error> {
    let dir = match find_active_run(context, args.run.as_deref()) {
        Ok(dir) => dir,
        Err(error) => return Err(no_run_here(context, error).await),
    };
    dir.ensure_known()?;
    let plan = dir.plan()?;
    let to = find_coordinator(&dir)?;
    let request = dir.request_halt(to)?;
    let mut halted = Halted { run: dir.id(), by: request.by, to: request.to, state: None, why: None };
    if output::format() == OutputFormat::Text {
        output::print_note(&format!(
            "Asked {} to halt run {}. It finishes or undoes the current step, then rolls back.",
            halted.to, halted.run
        ));
    }
    if !args.no_wait {
        follow(&dir, &plan, true).await?;
        let cluster_end = dir.end().ok().flatten();
        (halted.state, halted.why) = end_to_tell(cluster_end, dir.records_of_all()?).unzip();
    }
    print_result(&halted, args.no_wait)
}

/// Returns the end state and reason that represent the result of the halt. `cluster_end` is how the run as a whole
/// ended. If it was halted, nodes that had committed before are skipped.
fn end_to_tell(cluster_end: Option<ClusterEnd>, records: Vec<NodeRecord>) -> Option<(EndState, String)> {
    records.into_iter().rev().find_map(|entry| match entry.record.event {
        Event::End { state, why } => {
            let is_result = match cluster_end {
                Some(ClusterEnd::Whole(end)) => state == end,
                Some(ClusterEnd::Halted) => state != EndState::Committed,
                None => entry.node.is_none(),
            };
            is_result.then_some((state, why))
        }
        _ => None,
    })
}

/// Returns the run that the user named, else the newest run with an active process, else the newest run. A rehearsal is considered only
/// while it is active, and runs on the live K3s take precedence.
fn find_active_run(context: &Context, run: Option<&str>) -> Result<RunDir, RunError> {
    let active = match run {
        None => context.state.rehearsals().runs()?.into_iter().chain(context.state.runs()?).rfind(RunDir::is_held),
        Some(_) => context.state.rehearsals().find(run).ok().filter(RunDir::is_held),
    };
    active.map_or_else(|| context.state.find(run), Ok)
}

/// Returns the process that executes the run. Fails if there is none, or if it cannot respond.
fn find_coordinator(dir: &RunDir) -> Result<Coordinator, Error> {
    if let Some(end) = dir.end()? {
        return Err(RunError::Ended { run: dir.id(), state: end.name().to_owned() }.into());
    }
    let holding = dir.holding();
    let run = &holding.run;
    match (holding.life, holding.by.clone()) {
        (Life::Lives, Some(by)) => Ok(by),
        (Life::Paused, Some(by)) => Err(Error::refused(
            ErrorCode::PreconditionFailed,
            format!("{by} is executing run {run}, but is paused (SIGSTOP or Ctrl-Z) and cannot respond"),
        )
        .with_hint(holding.hint())),
        (Life::Elsewhere, Some(by)) => Err(Error::refused(
            ErrorCode::PreconditionFailed,
            format!("{by} is executing run {run} on another machine, so it can only be halted there"),
        )
        .with_hint(format!("run on {}: belay halt {run}", by.host))),
        _ => Err(Error::refused(
            ErrorCode::PreconditionFailed,
            format!("no process is executing run {run} ({}), so there is nothing to halt", holding.last),
        )
        .with_hint(format!("to continue: belay resume {run}; to roll back: belay rollback {run}"))),
    }
}

/// Builds the error for a run that is not in the state directory. Asks the node whether another machine has a run in progress there.
async fn no_run_here(context: &Context, error: RunError) -> Error {
    let is_missing = matches!(error, RunError::NoRun { .. } | RunError::NoRuns);
    let original = Error::from(error);
    if !is_missing {
        return original;
    }
    if context.node().is_none() && !is_root() {
        return original.with_hint("if root started the run, use: sudo belay halt");
    }
    let held = match open_link(context.node()).await {
        Ok(mut link) => link.held().await.ok().flatten(),
        Err(_) => None,
    };
    match held.map(Holding::of_node) {
        Some(holding) => {
            let hint = holding.hint();
            Error::refused(
                ErrorCode::PreconditionFailed,
                format!(
                    "another machine or another user started the run, so Belay cannot halt it from here: {holding}"
                ),
            )
            .with_hint(hint)
        }
        None => Error::refused(ErrorCode::NotFound, format!("no run is active: {}", original.message))
            .with_hint("to see the last run: belay report"),
    }
}

/// Prints how the run ended, and returns the exit code.
fn print_result(halted: &Halted, no_wait: bool) -> Result<Exit, Error> {
    let run = &halted.run;
    if output::format() == OutputFormat::Json {
        output::json(halted)?;
    }
    let failed = match halted.state {
        Some(EndState::Restored | EndState::Unchanged | EndState::Abandoned) => None,
        None if no_wait => None,
        Some(EndState::Committed) => Some(
            Error::refused(
                ErrorCode::PreconditionFailed,
                format!("it was too late to halt run {run}: it had already started to commit, and is now committed"),
            )
            .with_hint(format!("to see the result: belay report {run}; to roll back: belay rollback {run}")),
        ),
        Some(EndState::NeedsHuman) => Some(Error {
            kind: Kind::NeedsHuman,
            ..Error::refused(
                ErrorCode::ManualIntervention,
                format!("run {run} ended and needs manual intervention: {}", halted.why.as_deref().unwrap_or("")),
            )
            .with_hint(format!("follow the instructions in `belay report {run}`, then run `belay resume {run}`"))
        }),
        None => Some(Error {
            kind: Kind::NeedsHuman,
            ..Error::refused(ErrorCode::Interrupted, format!("{} exited before run {run} finished", halted.to))
                .with_hint(format!("to roll back: belay rollback {run}; to continue: belay resume {run}"))
        }),
    };
    match (failed, output::format()) {
        // The one JSON document already contains the state.
        (Some(error), OutputFormat::Json) => Ok(error.exit()),
        (Some(error), OutputFormat::Text) => Err(error),
        (None, OutputFormat::Json) => Ok(Exit::Done),
        (None, OutputFormat::Text) => {
            let text = match (halted.state, &halted.why) {
                (Some(state), Some(why)) => {
                    format!("Run {run} has halted and left no step unfinished ({state}): {why}\n")
                }
                _ => format!("To follow the run until it ends: belay watch {run}\n"),
            };
            output::print(&text);
            Ok(Exit::Done)
        }
    }
}

#[cfg(test)]
mod tests;
