//! The journal of the tasks that remain after a run ends (ADR 0046). `operation/close.rs` performs these tasks.

use belay_engine::{ClosingEvent, ClosingTask, ClusterEnd, EndState};
use belay_journal::{Journal, JournalError};
use belay_plan::{Goal, Plan};
use belay_runner::{Clock, RunDir, RunError};

use crate::context::Context;
use crate::error::Error;
use crate::readers::facts::gather_facts;
use crate::runs::channel_file::published_path;

/// This is a separate file, because earlier Belay versions reject records after the end of a run.
const JOURNAL: &str = "closing";

/// Holds the lock of the closing journal. A failure to write a record must not prevent a task from running.
pub struct ClosingJournal(Option<Journal>);

impl ClosingJournal {
    /// Fails only if another process is performing these tasks.
    pub fn open(dir: &RunDir) -> Result<Self, RunError> {
        let path = dir.path().join(JOURNAL);
        match if path.exists() { Journal::open_exclusive(&path) } else { Journal::create(&path) } {
            Err(error @ JournalError::Locked(_)) => Err(error.into()),
            opened => Ok(Self(opened.inspect_err(|error| log::warn!("{error}")).ok())),
        }
    }

    pub fn record(&mut self, event: &ClosingEvent) {
        if let Some(Err(error)) = self.0.as_mut().map(|journal| journal.append(event)) {
            log::warn!("{error}");
        }
    }
}

pub fn planned_tasks(context: &Context, plan: &Plan) -> Vec<ClosingTask> {
    ClosingTask::of_plan(plan, context.server_of(plan).is_none() && published_path().is_some())
}

/// Records the closing tasks that the run may need.
///
/// This must precede the first step of a run, and of each resume. A kill after the end would otherwise lose the tasks.
pub fn record_intents(context: &Context, plan: &Plan) {
    let tasks = planned_tasks(context, plan);
    if !tasks.is_empty()
        && let Ok(mut journal) = ClosingJournal::open(&context.state.run(&plan.id))
    {
        tasks.into_iter().for_each(|task| journal.record(&ClosingEvent::Intent { task }));
    }
}

/// The pending tasks of a run that is over, and whose process has exited.
pub fn pending_tasks(context: &Context, dir: &RunDir, with_failed: bool) -> Result<Vec<ClosingTask>, Error> {
    let path = dir.path().join(JOURNAL);
    if !path.exists() || !is_over(dir) || dir.is_held() {
        return Ok(Vec::new());
    }
    let (records, _) = belay_journal::read(&path).map_err(|error| Error {
        hints: vec![format!(
            "remove {}. If etcd-only servers are newer than all API servers, then run: belay rollback {}",
            path.display(),
            dir.id()
        )],
        ..RunError::from(error).into()
    })?;
    let events: Vec<ClosingEvent> = records.into_iter().map(|record| record.body).collect();
    let plan = dir.plan()?;
    let states = dir.states()?;
    let mut tasks = ClosingTask::unfinished(&events, with_failed);
    let is_replaced =
        || next_change(context, &plan).is_some_and(|next| next.is_held() || open_rollback(context, &plan).is_none());
    tasks.retain(|task| task.is_due(&plan, &states) && (*task == ClosingTask::Withdraw || !is_replaced()));
    Ok(tasks)
}

/// A reconciliation starts no rollback while the policy is paused, or before an API server is up after a power failure. The task
/// then stays pending.
pub async fn without_postponed(context: &Context, plan: &Plan, mut tasks: Vec<ClosingTask>) -> Vec<ClosingTask> {
    if context.is_reconciling
        && tasks.contains(&ClosingTask::RollBackEtcd)
        && open_rollback(context, plan).is_none()
        && (is_rollback_paused(context) || is_postponed_for(why_no_api().await))
    {
        tasks.retain(|task| *task != ClosingTask::RollBackEtcd);
    }
    tasks
}

/// Reads the pause state on every call, because a user may pause the policy while Belay is planning.
pub fn is_rollback_paused(context: &Context) -> bool {
    context.is_reconciling
        && is_postponed_for(match context.state.auto().switch() {
            Ok(switch) => switch.why_inactive(Clock::of_this_machine().wall()).map(str::to_owned),
            Err(error) => Some(error.to_string()),
        })
}

async fn why_no_api() -> Option<String> {
    match Box::pin(gather_facts(None)).await {
        Ok(now) => now.facts.cluster.is_none().then(|| "no API server is responding".to_owned()),
        Err(error) => Some(error.message),
    }
}

fn is_postponed_for(reason: Option<String>) -> bool {
    reason.inspect(|reason| log::warn!("Belay is waiting to {}: {reason}", ClosingTask::RollBackEtcd)).is_some()
}

/// The last run, if it has or may have pending tasks. A backup that has ended since must not hide it.
pub fn last_with_pending_tasks(context: &Context) -> Option<RunDir> {
    let is_past_backup = |run: &RunDir| run.plan().is_ok_and(|plan| plan.goal() == Goal::Backup) && is_over(run);
    let last = context.state.runs().ok()?.into_iter().rfind(|run| !is_past_backup(run))?;
    match pending_tasks(context, &last, true) {
        Ok(tasks) if tasks.is_empty() => None,
        _ => Some(last),
    }
}

/// A run that needs manual intervention has ended but is not over, because `belay resume` continues it.
fn is_over(run: &RunDir) -> bool {
    run.end().ok().flatten().is_some_and(|end| end != ClusterEnd::Whole(EndState::NeedsHuman))
}

/// The rollback of this run, if it was started and then interrupted.
pub fn open_rollback(context: &Context, plan: &Plan) -> Option<Plan> {
    let next = next_change(context, plan).filter(|next| matches!(next.end(), Ok(None)))?.plan().ok()?;
    let is_of_task =
        |node: &belay_plan::NodePlan| node.has_only_etcd() && node.restore.as_ref().is_some_and(|it| it.run == plan.id);
    next.nodes.iter().all(is_of_task).then_some(next)
}

/// The next upgrade, rollback or restore of the same cluster.
fn next_change(context: &Context, plan: &Plan) -> Option<RunDir> {
    let mut later = context.state.runs().ok()?.into_iter().skip_while(|run| run.id() != plan.id).skip(1);
    later.find(|run| {
        !matches!(run.end(), Ok(Some(ClusterEnd::Whole(EndState::Unchanged))))
            && run.first_node_plan().is_ok_and(|it| {
                matches!(it.goal, Goal::Upgrade | Goal::Restore)
                    && plan.nodes.iter().any(|node_plan| node_plan.cluster == it.cluster)
            })
    })
}
