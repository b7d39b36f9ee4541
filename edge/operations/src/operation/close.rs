//! Does the tasks that remain after the end of a run (ADR 0046).

use belay_engine::{ClosingEvent, ClosingTask};
use belay_plan::Plan;

use super::etcd_rollback::roll_back_etcd;
use crate::context::Context;
use crate::error::Error;
use crate::exit::Exit;
use crate::prepared::{Begin, Prepared};
use crate::runs::channel_file::withdraw;
use crate::runs::closing::{ClosingJournal, open_rollback, planned_tasks, without_postponed};
use crate::runs::notify::{reachable_recipients, tell_of_error};

/// Returns the worst exit code of the runs that the closing tasks start.
pub async fn close(context: &Context, prepared: &Prepared) -> Result<Exit, Error> {
    let (plan, dir) = (&prepared.plan, context.state.run(&prepared.plan.id));
    let mut tasks = if let Begin::Close(owed) = &prepared.begin { owed.clone() } else { planned_tasks(context, plan) };
    tasks.retain(|task| dir.states().is_ok_and(|states| task.is_due(plan, &states)));
    let tasks = without_postponed(context, plan, tasks).await;
    if tasks.is_empty() {
        return Ok(Exit::Done);
    }
    Box::pin(do_tasks(context, plan, &tasks, matches!(prepared.begin, Begin::Close(_)))).await
}

/// A failed task causes exit code 1 only if the user asked for nothing but these tasks. Otherwise the exit code reflects how the run ended.
async fn do_tasks(context: &Context, plan: &Plan, tasks: &[ClosingTask], is_only_request: bool) -> Result<Exit, Error> {
    let dir = context.state.run(&plan.id);
    let (mut journal, mut exit) = (ClosingJournal::open(&dir)?, Exit::Done);
    for &task in tasks {
        let done = match task {
            ClosingTask::Withdraw => withdraw(context).await.map(|()| Some(Exit::Done)),
            ClosingTask::RollBackEtcd => roll_back_etcd(context, plan).await,
        };
        let Some(done) = done.transpose() else { continue };
        match done {
            // Another process may be working on the run, and may end it differently.
            Ok(_) if matches!(dir.end(), Ok(None)) => {}
            Ok(Exit::Done) => journal.record(&ClosingEvent::Done { task }),
            // The rollback has sent its own notifications.
            Ok(own) => {
                exit = exit.max(own);
                journal.record(&ClosingEvent::Failed { task, why: "its run did not commit".to_owned() });
            }
            Err(error) if error.leaves_run_open() => return Err(error),
            Err(error) if task == ClosingTask::RollBackEtcd && open_rollback(context, plan).is_some() => {
                return Err(Error { code: belay_facts::ErrorCode::RunUnfinished, ..error });
            }
            Err(error) => {
                let error = Error { message: format!("Belay could not {task}: {}", error.message), ..error }
                    .with_hint(format!("to try again: belay resume {}", plan.id));
                log::warn!("{}\n  next: {}", error.message, error.hints.join("; "));
                tell_of_error(&context.state, &reachable_recipients().0, &plan.id, &error).await;
                journal.record(&ClosingEvent::Failed { task, why: error.message });
                exit = exit.max(Exit::no_if(is_only_request));
            }
        }
    }
    Ok(exit)
}
