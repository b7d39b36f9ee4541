//! Finishes an interrupted run of this machine's cluster.

use belay_engine::ClosingTask;
use belay_plan::Plan;
use belay_policy::{PastRun, PolicyStatus, State};
use belay_runner::Clock;

use super::stall::stalled_since;
use crate::context::Context;
use crate::error::Error;
use crate::exit::Exit;
use crate::operation::carry_out;
use crate::prepared::{Begin, Prepared};
use crate::readers::report::read_report;
use crate::runs::closing::{open_rollback, pending_tasks, without_postponed};
use crate::runs::history::read_history;

/// Whether a reconciliation may finish this run without a user.
fn may_be_resumed_by_policy(context: &Context, run: &PastRun) -> bool {
    run.may_be_resumed_by_policy(context.state.auto().switch().ok().as_ref(), Clock::of_this_machine().wall())
}

/// The plan of an ended run, and its pending closing tasks that a reconciliation may perform. `None` if there are none.
fn tasks_for_reconciliation(context: &Context, run: &PastRun) -> Option<(Plan, Vec<ClosingTask>)> {
    let dir = context.state.run(&run.id);
    let tasks = pending_tasks(context, &dir, false).inspect_err(|error| log::warn!("{}", error.message));
    let mut tasks = tasks.ok().filter(|tasks| !tasks.is_empty())?;
    let plan = dir.plan().ok()?;
    tasks.retain(|task| *task == ClosingTask::Withdraw || may_be_resumed_by_policy(context, run));
    (!tasks.is_empty()).then_some((plan, tasks))
}

/// Whether the run is a rollback that an upgrade requires as a closing task, and that a reconciliation finishes.
fn is_pending_rollback(context: &Context, id: &str) -> bool {
    let history = read_history(context).unwrap_or_default();
    history
        .0
        .iter()
        .filter_map(|run| open_rollback(context, &tasks_for_reconciliation(context, run)?.0))
        .any(|it| it.id == id)
}

/// Returns the exit code of the run, if there was one to finish. This needs neither the API nor a valid policy.
pub async fn finish_open_run(context: &Context) -> Result<Option<Exit>, Error> {
    let history = read_history(context)?;
    let mut exit = None;
    for (plan, tasks) in history.0.iter().filter_map(|run| tasks_for_reconciliation(context, run)) {
        let tasks = without_postponed(context, &plan, tasks).await;
        if tasks.is_empty() {
            continue;
        }
        match carry_out(context, Prepared::of(plan, Begin::Close(tasks))).await {
            Err(error) if !error.leaves_run_open() => log::warn!("{}", error.message),
            closed => exit = exit.max(Some(closed?.exit)),
        }
    }
    let Some(run) = history.unfinished().filter(|run| may_be_resumed_by_policy(context, run)) else { return Ok(exit) };
    let dir = context.state.run(&run.id);
    if dir.is_held() {
        return Ok(exit);
    }
    Ok(Some(carry_out(context, Prepared::of(dir.plan()?, Begin::Resume { back: false })).await?.exit))
}

/// The status for a run that has not ended, or that needs manual intervention.
pub fn status_of_unfinished(context: &Context, run: &PastRun) -> PolicyStatus {
    let (id, dir) = (&run.id, context.state.run(&run.id));
    // The lock of the journal names this process even after it has ended the run.
    let is_in_progress = dir.is_held() && dir.holding().by.is_some_and(|by| by.pid != std::process::id());
    let (state, says, next) = if let Some(since) = is_in_progress.then(|| stalled_since(&dir)).flatten() {
        let says = format!("run {id} has made no progress since {}", belay_report_model::date_and_time(since));
        (State::NeedsHuman, says, format!("stop its Belay process, then run: belay resume {id}"))
    } else if is_in_progress {
        (State::Running, format!("run {id} is in progress"), format!("follow it: belay watch {id}"))
    } else if may_be_resumed_by_policy(context, run) || is_pending_rollback(context, id) {
        (
            State::Running,
            format!("run {id} was interrupted, and the next reconciliation finishes it"),
            format!("to finish it now: belay resume {id}"),
        )
    } else {
        let verdict = read_report(&dir).map_or_else(|error| error.message, |report| report.verdict);
        (
            State::NeedsHuman,
            format!("run {id} needs manual intervention: {verdict}"),
            format!("see what to do: belay report {id}"),
        )
    };
    PolicyStatus { run: Some(id.clone()), next: vec![next], ..PolicyStatus::new(state, says).about(&run.to) }
}
