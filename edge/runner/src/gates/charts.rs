//! Reads Helm's jobs and records. [`ChartGate`] evaluates them.

use std::collections::BTreeMap;
use std::time::Duration;

use belay_cluster::{ClusterError, FailedRelease};
use belay_engine::{AddOnGate, ChartGate, ChartReading, describe_skipped};
use belay_vitals::ChartState;

use super::{Expectation, GateResult, servers, unchecked};
use crate::records::clock::Clock;
use crate::records::recorder::Recorder;
use crate::session::{ClusterAccess, NodeInfo};

/// How long the API may take to send the log of a job.
const LOG_TIMEOUT: Duration = Duration::from_secs(3);

#[derive(Default)]
pub struct State {
    gate: ChartGate,
    /// The chart whose job must run again.
    to_repeat: Option<ChartState>,
    /// The protected Helm release that has failed, and that a rollback retries.
    to_retry: Option<FailedRelease>,
}

/// Checks that Helm has applied the charts. Also tells the health check `add-ons` whether a chart is still being
/// installed.
pub async fn ask(
    cluster: &mut ClusterAccess,
    node: &NodeInfo,
    clock: &Clock,
    state: &mut State,
    add_ons: &mut AddOnGate,
    expected: &Expectation,
) -> GateResult {
    let answer = ask_cluster(cluster, node, clock, state, expected)
        .await
        .unwrap_or_else(|error| unchecked("The Helm charts", error));
    add_ons.chart_work = match &answer {
        GateResult::Working { says, .. } | GateResult::NotYet { says, .. } => Some(says.clone()),
        GateResult::Yes { .. } | GateResult::No { .. } => None,
    };
    answer
}

async fn ask_cluster(
    cluster: &mut ClusterAccess,
    node: &NodeInfo,
    clock: &Clock,
    state: &mut State,
    expected: &Expectation,
) -> Result<GateResult, ClusterError> {
    let api = cluster.api().await?;
    // A job that the controller replaces between the two reads is seen as unfinished in the second.
    let charts = api.chart_states().await?;
    let jobs = api.chart_jobs().await?;
    // Neither read has the result of a job that completes between them.
    let has_just_ended = |chart: &ChartState| chart.has_unfinished_job && jobs.iter().all(|job| job.name != chart.job);
    let now = clock.since_boot().duration();
    if let Some(chart) = charts.iter().find(|it| has_just_ended(it) || state.gate.awaits_retry(it, now)) {
        return Ok(GateResult::Working { says: format!("Helm job {} has not finished", chart.job) });
    }
    let is_worth_retrying = |chart: &&ChartState| {
        node.guarded_charts.contains(&chart.name)
            && chart.has_failed()
            && !chart.has_old_job
            && state.gate.may_retry(&chart.job)
    };
    if expected.is_earlier
        && let Some(chart) = charts.iter().find(is_worth_retrying)
        && let Some(release) =
            api.failed_releases(&node.guarded_charts).await?.into_iter().find(|it| it.chart == chart.name)
    {
        if !api.has_working_helm_pod(clock.wall()).await? {
            state.to_retry = Some(release);
        }
        return Ok(GateResult::Working { says: format!("Helm has not applied the chart {}", chart.name) });
    }
    let was_mixed = servers::one_had_version(&cluster.before, expected);
    let mut reading = ChartReading::new((charts, jobs), &cluster.before, node.add_ons.is_some(), expected, was_mixed);
    // K3s never removes a chart's archive, so every server has the earlier one.
    if !reading.of_k3s.is_empty() && !expected.is_earlier && !servers::all_have_version(cluster, node, expected).await?
    {
        reading.leave_own_charts_to_last_server();
    }
    if !reading.is_settled() {
        reading.drop_excused(&cluster.blame(expected).await);
    }
    let may_fail = node.add_ons.as_ref().is_some_and(|add_ons| add_ons.charts_may_fail);
    let verdict = state.gate.judge(&reading, clock.since_boot().duration());
    // The previous job may still be running, and would cause the next one to end in the same way.
    if let Some(chart) = verdict.skipped()
        && !api.has_working_helm_pod(clock.wall()).await?
    {
        state.to_repeat.get_or_insert_with(|| chart.clone());
    }
    let mut last_lines = BTreeMap::new();
    for job in verdict.failing() {
        last_lines.insert(
            job.name.as_str(),
            tokio::time::timeout(LOG_TIMEOUT, api.last_log_line(job)).await.unwrap_or_default(),
        );
    }
    let result = verdict.result(|add_on| may_fail || expected.lets_stay(add_on), &last_lines);
    if matches!(result, GateResult::No { .. }) {
        state.to_repeat = None;
    }
    if let GateResult::No { says, .. } = &result
        && reading.drop_excused(&cluster.current_blame(expected).await)
    {
        // The next attempt evaluates the charts without this one.
        return Ok(GateResult::not_yet(says));
    }
    Ok(result)
}

/// Makes K3s rerun the job that the health check identified, after recording that in the journal. This is safe to
/// repeat and needs no undo, because the new job applies whatever the HelmChart specifies at that time.
pub(super) async fn repeat_skipped_job(
    cluster: &mut ClusterAccess,
    clock: &Clock,
    state: &mut State,
    recorder: &mut Recorder,
) {
    if let Some(release) = state.to_retry.take() {
        return retry_release(cluster, clock, &mut state.gate, &release, recorder).await;
    }
    let Some(chart) = state.to_repeat.take() else { return };
    let says = format!("{}. Belay deletes the job so that K3s runs it again", describe_skipped(&chart));
    if recorder.note(says).is_err() || recorder.journal_error().is_some() {
        return;
    }
    state.gate.note_repeat(&chart, clock.since_boot().duration());
    if let Err(error) = async { cluster.api().await?.delete_ended_job(&chart).await }.await {
        // A journal error recurs with the next record.
        let _ = recorder.note(error.to_string());
    }
}

async fn retry_release(
    cluster: &mut ClusterAccess,
    clock: &Clock,
    gate: &mut ChartGate,
    release: &FailedRelease,
    recorder: &mut Recorder,
) {
    gate.note_retry(&release.job, clock.since_boot().duration());
    let says =
        format!("the chart {} has failed. Belay deletes its failed revisions and its job, to try again", release.chart);
    if recorder.note(says).is_err() || recorder.journal_error().is_some() {
        return;
    }
    if let Err(error) = async { cluster.api().await?.retry_release(release).await }.await {
        let _ = recorder.note(error.to_string());
    }
}
