//! Plans a rollback. An unfinished run undoes its own steps. For a committed run, Belay starts a new run that restores the
//! earlier state, and that can itself roll back to the current state (ADR 0008).

use belay_engine::EndState;
use belay_facts::ErrorCode;
use belay_plan::{Goal, NodePlan, Plan, RollbackMode, StepKind};
use belay_runner::{RunDir, RunError};

use super::committed_rollback::prepare_committed;
use super::restore::hint_for_other_rollback;
use crate::context::Context;
use crate::error::Error;
use crate::logins::link::open_link;
use crate::prepared::{Begin, Prepared};
use crate::request::{Mode, RollbackData, RollbackOptions};
use crate::runs::closing::pending_tasks;
use crate::runs::run::find_run;
use crate::runs::since::commit_time;

/// The default run for `belay rollback`: an unfinished run, or else the last one that changed K3s. On a machine that manages
/// several clusters, only the cluster of its last run is considered.
pub fn last_to_roll_back(context: &Context) -> Option<String> {
    let last = context.state.find(None).ok()?;
    let (cluster, runs) = (last.first_node_plan().ok()?.cluster, context.state.runs().ok()?);
    let is_skipped = |run: &RunDir| {
        let has_ended = run
            .states()
            .is_ok_and(|states| states.values().all(|it| it.end().is_some_and(|end| end != EndState::NeedsHuman)));
        // A multi-node rollback may not ask for confirmation, so `upgrade || rollback` must not select last month's upgrade.
        let is_plain = run.plan().is_ok_and(|plan| {
            plan.is_single_server() || plan.nodes.iter().all(|it| matches!(it.goal, Goal::Backup | Goal::Reboot))
        });
        has_ended && is_plain && matches!(commit_time(run), Ok(None))
    };
    let mut of_cluster =
        runs.iter().rev().filter(|run| run.first_node_plan().is_ok_and(|plan| plan.cluster.id == cluster.id));
    let run = of_cluster.find(|run| !is_skipped(run))?.id();
    if run != last.id() {
        log::info!("Selected run {run}, because later runs did not change K3s.");
    }
    Some(run)
}

pub async fn prepare(
    context: &Context,
    run: Option<&str>,
    options: &RollbackOptions,
    mode: Mode,
) -> Result<Prepared, Error> {
    let (dir, _, node) = find_run(context, run)?;
    let id = dir.id();
    if let Some(at) = commit_time(&dir)? {
        return prepare_committed(context, &dir, at, options, mode).await;
    }
    if options.discard_writes_since.is_some() {
        return Err(Error::usage(format!(
            "run {id} was not committed, so --discard-writes-since is not needed. If its plan restores the \
             datastore, a copy of the discarded writes is kept on the node, and the report lists them"
        ))
        .with_hint(format!("run: belay rollback {id}")));
    }
    ensure_mode_fits(&dir.plan()?, options.data)?;
    let mut prepared = prepare_open_run(context, Some(&id), true);
    if let (Err(error), Ok(Some(_))) = (&mut prepared, dir.end())
        && let Ok(mut link) = open_link(node.as_ref()).await
    {
        error.hints.splice(0..0, hint_for_other_rollback(&link.restorables().await.unwrap_or_default(), &id));
    }
    prepared
}

/// Prepares to continue an unfinished run, or to perform the pending closing tasks of one that has ended. With `back`, prepares
/// to roll the run back instead.
pub fn prepare_open_run(context: &Context, run: Option<&str>, back: bool) -> Result<Prepared, Error> {
    let (dir, ..) = find_run(context, run)?;
    let pending = if back { Vec::new() } else { pending_tasks(context, &dir, true)? };
    if !pending.is_empty() {
        return Ok(Prepared::of(dir.plan()?, Begin::Close(pending)));
    }
    // If the journal cannot be read, the runner reports the damage.
    if let Some(end) =
        dir.end().ok().flatten().filter(|end| *end != belay_engine::ClusterEnd::Whole(EndState::NeedsHuman))
    {
        return Err(RunError::Ended { run: dir.id(), state: end.name().to_owned() }.into());
    }
    let (plan, states) = (dir.plan()?, dir.states().unwrap_or_default());
    if back && plan.nodes.iter().any(|node| belay_engine::must_finish(&plan, &states, node.node())) {
        let has_database = plan.nodes.iter().flat_map(NodePlan::steps).any(|step| step.kind == StepKind::ExchangeRows);
        let abandon =
            format!("if the database still has its earlier rows, this starts K3s on them: belay abandon {}", plan.id);
        return Err(Error::refused(
            ErrorCode::PreconditionFailed,
            "this restore cannot be rolled back, because it has started to replace the data of a server",
        )
        .with_hint(format!("finish it: belay resume {}", plan.id))
        .with_hints(has_database.then_some(abandon)));
    }
    Ok(Prepared::of(plan, Begin::Resume { back }))
}

/// The rollback mode of an unfinished run is determined by its plan.
fn ensure_mode_fits(plan: &Plan, data: RollbackData) -> Result<(), Error> {
    let restores = plan.nodes.iter().any(|node| node.way_back.class == RollbackMode::Keep);
    let planned = match data {
        RollbackData::Keep if restores => "restores the datastore",
        RollbackData::Restore if !restores => "keeps the data",
        _ => return Ok(()),
    };
    Err(Error::usage(format!("run {} was not committed, and the rollback in its plan {planned}", plan.id))
        .with_hint(format!("omit --rollback-mode: belay rollback {}", plan.id)))
}
