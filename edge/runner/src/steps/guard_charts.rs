//! The step `guard-charts`, and what else keeps a rollback from uninstalling a Helm release (ADR 0052).
//!
//! By default, K3s reinstalls a chart whose release has failed, which deletes the release first. A *guard* is a
//! HelmChartConfig that Belay creates to prevent that until the run ends.

use std::time::Duration;

use belay_cluster::{Api, ClusterError};
use belay_engine::{Fault, FaultKind};
use belay_facts::{ChartJob, Span, Undo};
use belay_plan::{Goal, Step, StepKind};
use belay_steps::{GuardCharts, Summary};

use crate::facts::retry::retry;
use crate::gates::GateStates;
use crate::records::recorder::Recorder;
use crate::records::step_error::StepResult;
use crate::session::Session;
use crate::steps::Take;
use crate::steps::route_recheck::ensure_routes_still_work;
use crate::steps::wait::Wait;

const POLL: Duration = Duration::from_secs(1);
/// A job may fail once or twice because it has started before another one.
const MAX_FAILURES: u32 = 3;
/// A rollback must not wait long for an API that does not respond.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);
/// How long the API of a K3s that has just started may take to accept a HelmChartConfig.
const AFTER_START: Span = Span::seconds(30);

impl Take for GuardCharts {
    async fn take(
        session: &mut Session,
        _: &mut GateStates,
        step: &Step,
        recorder: &mut Recorder,
    ) -> StepResult<Summary> {
        let charts = recorder.plan().guarded_charts.clone();
        let created = async {
            let api = session.cluster.api().await?;
            retry(|| api.guard_charts(&charts)).await?;
            Ok::<_, ClusterError>(api)
        };
        match created.await {
            Ok(api) => {
                let awaited = awaited_charts(session, recorder);
                let failed = wait_for_jobs(&api, &awaited, recorder).await;
                if let Some(chart) = failed
                    && recorder.plan().goal == Goal::Upgrade
                {
                    let message =
                        format!("the Helm job of {chart} fails on the current version, so K3s was not stopped");
                    let job = chart.replacen('/', " job/helm-install-", 1);
                    return Err(Fault::refused(message)
                        .with_hint(format!("read its log: k3s kubectl logs -n {job}"))
                        .into());
                }
                if !awaited.is_empty() {
                    ensure_routes_still_work(session, step, recorder).await?;
                }
            }
            Err(error) if recorder.plan().goal == Goal::Restore => {
                return Ok(Summary { says: format!("postponed until K3s has restarted: {error}") });
            }
            Err(error) => {
                let message = format!("K3s' charts could not be protected from a reinstall: {error}");
                return Err(Fault::new(FaultKind::Inconclusive, message).into());
            }
        }
        Ok(Summary { says: charts.join(", ") })
    }

    /// Until the last node has ended, any server may still be rolled back.
    async fn clean_up(session: &mut Session, _: &mut GateStates, recorder: &Recorder) -> Vec<String> {
        // An earlier run may have left a guard, and a restored datastore may contain one.
        let may_have_leftovers = has_charts(session) && recorder.has_any_server_begun(StepKind::Start);
        let may_have_guards = may_have_leftovers || recorder.has_any_server_begun(StepKind::GuardCharts);
        if !recorder.are_all_done_without_intervention() || !may_have_guards || session.info.is_clone {
            return Vec::new();
        }
        let removed = async { remove_guards(&session.cluster.api().await?, recorder).await };
        removed.await.unwrap_or_else(|error| {
            vec![format!("Belay's HelmChartConfigs may be left in kube-system, until the next upgrade: {error}")]
        })
    }
}

fn has_charts(session: &Session) -> bool {
    session.cluster.before.cluster.as_ref().and_then(|cluster| cluster.charts.as_ref()).is_some_and(|it| !it.is_empty())
}

/// The charts whose jobs the step waits for. It omits those whose job was unfinished before the run, and all of them
/// while the servers have different versions, because a job may then be unable to get its chart.
fn awaited_charts(session: &Session, recorder: &Recorder) -> Vec<String> {
    let (plan, Some(cluster)) = (recorder.plan(), &session.cluster.before.cluster) else { return Vec::new() };
    let is_mixed = recorder.has_any_server_begun(StepKind::Start)
        || cluster.nodes.iter().any(|node| node.has_api() && node.kubelet != plan.from.tag());
    let was_finished = |chart: &&String| cluster.chart_jobs.iter().flatten().all(|job| !is_install_job_of(job, chart));
    plan.guarded_charts.iter().filter(|chart| !is_mixed && was_finished(chart)).cloned().collect()
}

fn is_install_job_of(job: &ChartJob, chart: &str) -> bool {
    job.name == chart.replacen('/', "/helm-install-", 1)
}

/// Returns a chart that has failed. The health checks and the step `stop` evaluate everything else, so an error only
/// ends the wait.
async fn wait_for_jobs(api: &Api, charts: &[String], recorder: &Recorder) -> Option<String> {
    let wait = Wait::begin(GuardCharts::TIME, POLL);
    loop {
        let pending_charts = retry(|| api.charts_awaiting_job(charts)).await.ok()?;
        let jobs = api.chart_jobs().await.ok()?;
        let releases = api.failed_releases(charts).await.ok()?;
        let has_failed = |chart: &&String| {
            releases.iter().any(|release| release.chart == **chart)
                || jobs
                    .iter()
                    .any(|job| is_install_job_of(job, chart) && (job.given_up || job.failures >= MAX_FAILURES))
        };
        if let Some(chart) = pending_charts.iter().find(has_failed) {
            return Some(chart.clone());
        }
        let first = pending_charts.first()?;
        wait.pause(recorder, &format!("waiting for the Helm job of {first}")).await.ok()?;
    }
}

/// Deleting a HelmChartConfig reruns the job with the default policy, so it is kept for any chart that has not been applied.
async fn remove_guards(api: &Api, recorder: &Recorder) -> Result<Vec<String>, ClusterError> {
    let guarded = retry(|| api.guarded_charts()).await?;
    if guarded.is_empty() {
        return Ok(Vec::new());
    }
    let states = retry(|| api.chart_states()).await?;
    let pending_charts = retry(|| api.charts_awaiting_job(&guarded)).await?;
    let (mut removed, mut notes) = (Vec::new(), Vec::new());
    for chart in guarded {
        let state = states.iter().find(|state| state.name == chart);
        if pending_charts.contains(&chart) || state.is_some_and(|it| it.has_failed() || it.unapplied.is_some()) {
            notes.push(format!(
                "kept the HelmChartConfig {chart}, because the chart is not applied and K3s could uninstall it. The next \
                 upgrade removes it"
            ));
        } else {
            retry(|| api.unguard_chart(&chart)).await?;
            removed.push(chart);
        }
    }
    if !removed.is_empty() {
        wait_for_jobs(api, &removed, recorder).await;
        notes.push(format!("removed the HelmChartConfig of {}", removed.join(", ")));
    }
    Ok(notes)
}

/// Protects the charts after K3s has started, for a manual rollback of a K3s whose API was down. This is early enough,
/// because the job of a downgrade takes much longer to start and fail.
pub(super) async fn guard_after_start(session: &mut Session, recorder: &mut Recorder) -> StepResult<()> {
    let charts = recorder.plan().guarded_charts.clone();
    if charts.is_empty() || recorder.plan().goal != Goal::Restore {
        return Ok(());
    }
    let wait = Wait::begin(AFTER_START, POLL);
    while let Err(error) = async { session.cluster.api().await?.guard_charts(&charts).await }.await {
        if wait.pause(recorder, "protecting K3s' charts from a reinstall").await.is_err() {
            return Ok(recorder.note(format!("K3s' charts could not be protected from a reinstall: {error}"))?);
        }
        session.renew_lease().await?;
    }
    Ok(())
}

/// Whether the next start of K3s rolls a version back, and keeps the data.
pub(super) fn keeps_data_in_rollback(recorder: &Recorder) -> bool {
    let plan = recorder.plan();
    match recorder.state().rollback_decision() {
        Some((reached, _)) => plan.rollback_mode_from(*reached).undos().first() == Some(&Undo::Binary),
        None => plan.goal == Goal::Restore && plan.has_step(StepKind::Swap),
    }
}

/// Deletes failed Helm revisions, because the earlier K3s reruns the job of every chart. If this fails, a single server
/// finds the failed release in its datastore.
pub(super) async fn delete_failed_revisions(session: &mut Session, recorder: &mut Recorder) -> StepResult<()> {
    if session.lacks_api() || !keeps_data_in_rollback(recorder) || !has_charts(session) {
        return Ok(());
    }
    let found = tokio::time::timeout(ANSWER_TIMEOUT, async {
        let api = session.cluster.api().await?;
        let failed = retry(|| api.failed_releases(&recorder.plan().guarded_charts)).await?;
        Ok::<_, ClusterError>((api, failed))
    });
    let Ok(Ok((api, failed))) = found.await else { return Ok(()) };
    for release in failed {
        let chart = &release.chart;
        recorder.note(format!(
            "the chart {chart} has failed. Belay deletes its failed revisions, so that K3s does not uninstall it"
        ))?;
        if let Err(error) = retry(|| api.delete_failed_revisions(&release)).await {
            recorder.note(error.to_string())?;
        }
    }
    Ok(())
}
