//! Reads from this machine's runs which releases have already failed on a cluster.

use belay_facts::{Facts, FailedUpgrade};
use belay_plan::Goal;
use belay_policy::{Aftermath, PastRun};
use belay_runner::{RunDir, StateDir};

use crate::error::Error;

/// Adds the releases whose last upgrade of this cluster failed and was rolled back. A run that cannot be read is skipped.
pub fn add_failed_upgrades(state: &StateDir, facts: &mut Facts) -> Result<(), Error> {
    let Some(cluster) = &facts.cluster else { return Ok(()) };
    let read = |dir: &RunDir| {
        let plan = dir.plan().ok()?;
        plan.nodes.first().filter(|node| node.goal == Goal::Upgrade && node.cluster.id == cluster.id)?;
        PastRun::new(&plan, &dir.replayed().ok()?.0, None, Aftermath::default())
    };
    let mut failed: Vec<FailedUpgrade> = Vec::new();
    for run in state.runs()?.iter().filter(|dir| !dir.is_routine()).filter_map(read) {
        if run.gave_up.is_some() || !run.binaries.is_empty() {
            failed.retain(|earlier| earlier.to != run.to);
        }
        if let (Some(to), Some(why)) = (run.gave_up, run.failure) {
            failed.push(FailedUpgrade { run: run.id, to, why });
        }
    }
    facts.failed_upgrades = failed;
    Ok(())
}
