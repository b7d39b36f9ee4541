//! Reads the images and rollouts of the add-ons. [`belay_engine::AddOnGate`] judges them.

use belay_cluster::ClusterError;
use belay_engine::AddOnReading;
use belay_plan::CHART_JOBS;
use belay_steps::Evidence;

use super::{Expectation, GateResult, charts, servers, unchecked};
use crate::session::Session;

/// For an earlier version it asks this gate and `charts` as one, because each may have to wait for the other.
pub async fn ask(session: &mut Session, expected: &Expectation) -> GateResult {
    if !expected.is_earlier {
        return judge(session, expected).await.unwrap_or_else(|error| unchecked("The add-ons", error));
    }
    let of_charts = match charts::ask(session, expected).await {
        GateResult::Yes { evidence, .. } => Evidence::shown_in(&evidence).left_open,
        waits => return waits,
    };
    match judge(session, expected).await.unwrap_or_else(|error| unchecked("The add-ons", error)) {
        GateResult::Yes { says, evidence } => GateResult::yes_except(
            &says,
            &[Evidence::shown_in(&evidence).left_open, of_charts].map(Option::unwrap_or_default).concat(),
        ),
        waits => waits,
    }
}

async fn judge(session: &mut Session, expected: &Expectation) -> Result<GateResult, ClusterError> {
    let api = session.cluster.api().await?;
    let has_jobs = session.add_ons.iter().flat_map(|it| &it.replaced).any(|add_on| add_on.workload == CHART_JOBS);
    // The images are read first. A rollout that begins between the two reads is then seen in the second.
    let reading = AddOnReading {
        workloads: api.workloads().await?,
        charts: if has_jobs { api.charts().await? } else { Vec::new() },
        rollouts: api.rollouts().await?,
        is_last_server: servers::all_have_version(session, expected).await?,
    };
    let (before, now) = (&session.cluster.before, session.clock.since_boot().duration());
    Ok(session.cluster.since_start.add_ons.judge(&reading, before, session.add_ons.as_ref(), expected, now))
}
