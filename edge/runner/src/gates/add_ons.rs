//! Reads the images and rollouts of the add-ons. [`AddOnGate`] evaluates them.

use belay_cluster::ClusterError;
use belay_engine::{AddOnGate, AddOnReading};
use belay_plan::CHART_JOBS;
use belay_steps::Evidence;
use belay_vitals::Blame;

use super::{Expectation, GateResult, charts, servers, unchecked};
use crate::records::clock::Clock;
use crate::session::{ClusterAccess, NodeInfo};

/// For an earlier K3s version, this health check and `charts` run together, because each may have to wait for the other.
pub async fn ask(
    cluster: &mut ClusterAccess,
    node: &NodeInfo,
    clock: &Clock,
    state: &mut AddOnGate,
    charts: &mut charts::State,
    expected: &Expectation,
) -> GateResult {
    if !expected.is_earlier {
        return judge(cluster, node, clock, state, expected)
            .await
            .unwrap_or_else(|error| unchecked("The add-ons", error));
    }
    let chart_problems = match charts::ask(cluster, node, clock, charts, state, expected).await {
        GateResult::Yes { evidence, .. } => Evidence::shown_in(&evidence).left_open,
        not_passed => return not_passed,
    };
    match judge(cluster, node, clock, state, expected).await.unwrap_or_else(|error| unchecked("The add-ons", error)) {
        GateResult::Yes { says, evidence } => GateResult::yes_except(
            &says,
            &[Evidence::shown_in(&evidence).left_open, chart_problems].map(Option::unwrap_or_default).concat(),
        ),
        not_passed => not_passed,
    }
}

async fn judge(
    cluster: &mut ClusterAccess,
    node: &NodeInfo,
    clock: &Clock,
    state: &mut AddOnGate,
    expected: &Expectation,
) -> Result<GateResult, ClusterError> {
    let api = cluster.api().await?;
    let has_jobs = node.add_ons.iter().flat_map(|it| &it.replaced).any(|add_on| add_on.workload == CHART_JOBS);
    // The images are read first. A rollout that begins between the two reads is then seen in the second.
    let mut reading = AddOnReading {
        blame: Blame::default(),
        workloads: api.workloads().await?,
        charts: if has_jobs { api.charts().await? } else { Vec::new() },
        rollouts: api.rollouts().await?,
        is_last_server: servers::all_have_version(cluster, node, expected).await?,
    };
    if reading.rollouts.iter().any(|it| it.namespace == "kube-system" || it.release.is_some()) {
        reading.blame = cluster.blame(expected).await;
    }
    let (before, now) = (&cluster.before, clock.since_boot().duration());
    Ok(state.judge(&reading, before, node.add_ons.as_ref(), expected, now))
}
