//! Removes the pods and cordons that no run needs any more. The rollback watchdog has no API access to do that, and
//! restoring a rollback copy or a backup brings them back.

use belay_cluster::Ending;
use belay_facts::{Destination, Life};
use belay_plan::Plan;

use crate::facts::admin_api::open_api;
use crate::records::clock::Clock;

/// Returns a sentence for each pod. It removes nothing if the server cannot be asked; the next call tries again.
pub async fn remove_leftover_pods(server: &str, destination: Option<&Destination>) -> Vec<String> {
    let Ok((mut link, api)) = open_api(server, destination).await else { return Vec::new() };
    let Ok(open_run) = link.held().await else { return Vec::new() };
    // The rollback watchdog records no process identity when it takes over the node.
    let active_run =
        open_run.filter(|open_run| !matches!(open_run.life, Life::Gone | Life::Unknown)).map(|open_run| open_run.run);
    let spares = api.remove_spares(|run, _| active_run.as_deref() == Some(run)).await.unwrap_or_default();
    let restarts = api.end_restarts(Ending::Overdue(Clock::of_this_machine().wall())).await.unwrap_or_default();
    spares.into_iter().map(|pod| format!("removed {pod}")).chain(restarts).collect()
}

/// Ends the restarts of a run that a user has abandoned, and removes its canary volume. Returns a sentence for each change.
///
/// # Errors
/// Why something may be left.
pub async fn clean_up_abandoned(destination: Option<&Destination>, plan: &Plan) -> Result<Vec<String>, String> {
    if plan.nodes.iter().all(|node| node.restarts.is_none() && node.volume_class.is_none()) {
        return Ok(Vec::new());
    }
    let (_link, api) = open_api("the server", destination).await.map_err(|error| error.to_string())?;
    let mut done = api.end_restarts(Ending::All).await.map_err(|error| error.to_string())?;
    let had_volume = api.remove_canary_volume(&plan.id).await.map_err(|error| error.to_string())?;
    if had_volume {
        done.push("removed the canary volume".to_owned());
    }
    Ok(done)
}

/// Removes expired cordons, and those of runs for which `is_over` returns true. Returns the names of the uncordoned nodes.
pub async fn lift_leftover_cordons(destination: Option<&Destination>, is_over: impl Fn(&str) -> bool) -> Vec<String> {
    let Ok((_link, api)) = open_api("the server", destination).await else { return Vec::new() };
    let now = Clock::of_this_machine().wall();
    let lifted = api.lift_cordons(|cordon| cordon.until < now || is_over(&cordon.run)).await;
    lifted.into_iter().flatten().map(|cordon| cordon.node).collect()
}
