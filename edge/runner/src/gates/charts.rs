//! Reads Helm's jobs and records. [`belay_engine::ChartGate`] judges them.

use std::collections::BTreeMap;
use std::time::Duration;

use belay_cluster::ClusterError;
use belay_engine::{ChartReading, describe_skipped};

use super::{Expectation, GateResult, servers, unchecked};
use crate::records::recorder::Recorder;
use crate::session::Session;

/// How long the API may take to send the log of a job.
const LOG_TIMEOUT: Duration = Duration::from_secs(3);

pub async fn ask(session: &mut Session, expected: &Expectation) -> GateResult {
    let answer = ask_cluster(session, expected).await.unwrap_or_else(|error| unchecked("The Helm charts", error));
    session.cluster.since_start.add_ons.chart_work = match &answer {
        GateResult::Working { says, .. } | GateResult::NotYet { says, .. } => Some(says.clone()),
        GateResult::Yes { .. } | GateResult::No { .. } => None,
    };
    answer
}

async fn ask_cluster(session: &mut Session, expected: &Expectation) -> Result<GateResult, ClusterError> {
    let api = session.cluster.api().await?;
    // A job that the controller replaces between the two reads is seen as unfinished in the second.
    let (charts, jobs) = (api.chart_states().await?, api.chart_jobs().await?);
    let was_mixed = servers::one_had_version(session, expected);
    let mut reading =
        ChartReading::new((charts, jobs), &session.cluster.before, session.add_ons.is_some(), expected, was_mixed);
    // K3s never removes a chart's archive, so every server has the earlier one.
    if !reading.of_k3s.is_empty() && !expected.is_earlier && !servers::all_have_version(session, expected).await? {
        reading.leave_own_charts_to_last_server();
    }
    let may_fail = session.add_ons.as_ref().is_some_and(|add_ons| add_ons.charts_may_fail);
    let since_start = &mut session.cluster.since_start;
    let verdict = since_start.charts.judge(&reading, session.clock.since_boot().duration());
    // The job before it may still be at work, and would make the next one end in the same way.
    if let Some(chart) = verdict.skipped()
        && !api.has_working_helm_pod(session.clock.wall()).await?
    {
        since_start.to_repeat.get_or_insert_with(|| chart.clone());
    }
    let mut last_lines = BTreeMap::new();
    for job in verdict.failing() {
        last_lines.insert(
            job.name.as_str(),
            tokio::time::timeout(LOG_TIMEOUT, api.last_log_line(job)).await.unwrap_or_default(),
        );
    }
    let result = verdict.result(|add_on| may_fail || expected.lets_stay(add_on), &last_lines);
    since_start.to_repeat.take_if(|_| matches!(result, GateResult::No { .. }));
    Ok(result)
}

/// Has K3s run the job again that the gate has found. The journal has that first. It is safe to repeat, and needs no undo:
/// the new job applies what the HelmChart names then.
pub(super) async fn repeat_skipped_job(session: &mut Session, recorder: &mut Recorder) {
    let Some(chart) = session.cluster.since_start.to_repeat.take() else { return };
    let says = format!("{}. Belay deletes the job so that K3s runs it again", describe_skipped(&chart));
    if recorder.note(says).is_err() || recorder.journal_error().is_some() {
        return;
    }
    session.cluster.since_start.charts.note_repeat(&chart, session.clock.since_boot().duration());
    if let Err(error) = async { session.cluster.api().await?.delete_ended_job(&chart).await }.await {
        // An error of the journal comes again with the next record.
        let _ = recorder.note(error.to_string());
    }
}
