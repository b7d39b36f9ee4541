//! Finds the unfinished run of a cluster, so that only one run at a time works on it. A `Holding` describes such a run and the
//! process that holds its lock.

use belay_node::Link;
use belay_plan::NodePlan;
use belay_runner::{Holding, RunError};

use crate::context::Context;
use crate::error::Error;

/// Fails if this machine's records have an unfinished run of the cluster.
pub fn ensure_no_open_run_here(context: &Context, wanted: &NodePlan) -> Result<(), Error> {
    for run in context.state.runs()?.iter().filter(|run| !run.is_over()) {
        // Skip a run that cannot be read: its node knows whether it has ended, and refuses a second run.
        let Ok(stored) = run.load() else { continue };
        if stored.plan.cluster.id == wanted.cluster.id && !stored.is_over() {
            return Err(RunError::OpenRun(Box::new(run.holding())).into());
        }
    }
    Ok(())
}

/// Fails if the node has an unfinished run, also one that was started on another machine. Commands call this first, so
/// that the user learns of the other run before anything slow begins.
pub async fn ensure_no_open_run_on_node(context: &Context, link: &mut Link) -> Result<(), Error> {
    match find_open_run(context, link).await? {
        Some(holding) => Err(RunError::OpenRun(Box::new(holding)).into()),
        None => Ok(()),
    }
}

/// The unfinished run of a node, and the process that holds it. The run's directory, if it is on this machine, has more details
/// than the node.
pub async fn find_open_run(context: &Context, link: &mut Link) -> Result<Option<Holding>, Error> {
    let Some(held) = link.held().await? else { return Ok(None) };
    let dir = context.state.run(&held.run);
    Ok(Some(if dir.plan_path().is_file() { dir.holding() } else { Holding::of_node(held) }))
}
