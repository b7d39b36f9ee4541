//! Performs the closing tasks that remain after a run has ended (ADR 0046): withdrawing a release from the channel file, and
//! rolling back etcd-only servers.

use belay_engine::{ClosingEvent, ClosingTask};
use belay_plan::Plan;

use super::etcd_rollback::roll_back_etcd;
use crate::context::Context;
use crate::error::Error;
use crate::exit::Exit;
use crate::prepared::{Begin, Prepared};
use crate::runs::channel_file::withdraw;
use crate::runs::closing::{ClosingJournal, open_rollback, planned_tasks, without_postponed};
use crate::runs::notify::{notify_of_error, reachable_recipients};

/// Returns the worst exit code of the runs that the closing tasks start.
pub async fn close(context: &Context, prepared: &Prepared) -> Result<Exit, Error> {
    let plan = &prepared.plan;
    let dir = context.state.run(&plan.id);
    let mut tasks =
        if let Begin::Close(pending) = &prepared.begin { pending.clone() } else { planned_tasks(context, plan) };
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
    let mut journal = ClosingJournal::open(&dir)?;
    let mut exit = Exit::Done;
    for &task in tasks {
        let result = match task {
            ClosingTask::Withdraw => withdraw(context).await.map(|()| Some(Exit::Done)),
            ClosingTask::RollBackEtcd => roll_back_etcd(context, plan).await,
        };
        // `None` means that the task is postponed.
        let Some(result) = result.transpose() else { continue };
        match result {
            // Another process may be working on the run, and may end it differently.
            Ok(_) if matches!(dir.end(), Ok(None)) => {}
            Ok(Exit::Done) => journal.record(&ClosingEvent::Done { task }),
            // The rollback has sent its own notifications.
            Ok(task_exit) => {
                exit = exit.max(task_exit);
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
                notify_of_error(&context.state, &reachable_recipients().0, &plan.id, &error).await;
                journal.record(&ClosingEvent::Failed { task, why: error.message });
                exit = exit.max(Exit::no_if(is_only_request));
            }
        }
    }
    Ok(exit)
}
