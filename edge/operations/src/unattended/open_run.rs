//! Finishes a run of this machine's cluster that nobody works on.

use belay_plan::Goal;
use belay_policy::{Outlook, PastRun, State};
use belay_runner::Clock;

use crate::context::Context;
use crate::error::Error;
use crate::exit::Exit;
use crate::operation::carry_out;
use crate::prepared::{Begin, Prepared};
use crate::readers::report::read_report;
use crate::runs::closing::owed_tasks;
use crate::runs::history::read_history;

fn is_for_a_pass(context: &Context, run: &PastRun) -> bool {
    run.is_for_a_pass(context.state.auto().switch().ok().as_ref(), Clock::of_this_machine().wall())
}

/// Returns the exit code of the run, if there was one to finish. This needs neither the API nor a valid policy.
pub async fn finish_open_run(context: &Context) -> Result<Option<Exit>, Error> {
    let history = read_history(context)?;
    // A restore only ever owes a withdrawal, which every pass makes anyway.
    for run in history.0.iter().filter(|run| run.goal == Goal::Restore || is_for_a_pass(context, run)) {
        let dir = context.state.run(&run.id);
        let owed = owed_tasks(context, &dir, false).inspect_err(|error| log::warn!("{}", error.message));
        if let Some(owed) = owed.ok().filter(|owed| !owed.is_empty()) {
            match carry_out(context, Prepared::of(dir.plan()?, Begin::Close(owed))).await {
                Err(error) if !error.leaves_run_open() => log::warn!("{}", error.message),
                closed => drop(closed?),
            }
        }
    }
    let Some(run) = history.unfinished().filter(|run| is_for_a_pass(context, run)) else { return Ok(None) };
    let dir = context.state.run(&run.id);
    if dir.is_held() {
        return Ok(None);
    }
    Ok(Some(carry_out(context, Prepared::of(dir.plan()?, Begin::Resume { back: false })).await?.exit))
}

/// What to say about a run that has not ended, or that needs a human.
pub fn outlook_of_unfinished(context: &Context, run: &PastRun) -> Outlook {
    let (id, dir) = (&run.id, context.state.run(&run.id));
    // The lock of the journal names this process even after it has ended the run.
    let is_at_work = dir.is_held() && dir.holding().by.is_some_and(|by| by.pid != std::process::id());
    let (state, says, next) = if is_at_work {
        (State::Running, format!("run {id} is at work"), format!("follow it: belay watch {id}"))
    } else if is_for_a_pass(context, run) {
        (
            State::Running,
            format!("run {id} was interrupted, and the next pass ends it"),
            format!("to end it now: belay resume {id}"),
        )
    } else {
        let verdict = read_report(&dir).map_or_else(|error| error.message, |report| report.verdict);
        (State::NeedsHuman, format!("run {id} needs a human: {verdict}"), format!("read what to do: belay report {id}"))
    };
    Outlook { run: Some(id.clone()), next: vec![next], ..Outlook::new(state, says).about(&run.to) }
}
