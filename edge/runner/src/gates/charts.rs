//! Has Helm applied the charts that the HelmCharts name?
//!
//! K3s' Helm controller installs each chart with a job, which begins some time after K3s is ready. That job may fail for ever
//! while all pods run on, or end well without having applied anything. So Helm's own record decides (ADR 0043).
//!
//! A job fetches K3s' own charts from any server, and an old server lacks the new ones. So these jobs may fail until the last
//! server is upgraded (ADR 0035).

use std::time::{Duration, Instant};

use belay_cluster::{Api, ChartState, ClusterError};
use belay_engine::{LeftOpen, OpenKind};
use belay_facts::{ChartJob, NodeFacts};
use belay_steps::Evidence;
use serde_json::json;

use self::standing::{Seen, Standing};
use super::cause::shorten;
use super::{Answer, Expectation, servers};
use crate::records::book::Book;
use crate::session::Session;

mod standing;

/// How long the API may take to send the log of a job.
const LOG_TIMEOUT: Duration = Duration::from_secs(3);

pub async fn ask(session: &mut Session, expected: &Expectation) -> Answer {
    let answer = ask_cluster(session, expected).await.unwrap_or_else(Answer::not_yet);
    session.cluster.since_start.chart_work = match &answer {
        Answer::Working { says, .. } | Answer::NotYet { says, .. } => Some(says.clone()),
        Answer::Yes { .. } | Answer::No { .. } => None,
    };
    answer
}

async fn ask_cluster(session: &mut Session, expected: &Expectation) -> Result<Answer, ClusterError> {
    let api = session.cluster.api().await?;
    let (seen, is_all) = read(session, &api, expected).await?;
    let may_fail = session.add_ons.as_ref().is_some_and(|add_ons| add_ons.charts_may_fail);
    let (mut open, mut waits) = (Vec::new(), None);
    for (job, standing) in session.cluster.since_start.judge_charts(&seen, Instant::now()) {
        let (says, is_fault) = match standing {
            Standing::Works(says) => {
                waits.get_or_insert(Answer::Working { says, late: false });
                continue;
            }
            Standing::Stuck(says) if !may_fail && !expected.lets_stay(add_on_of(job)) => {
                waits = Some(Answer::NotYet { says, evidence: json!({ "now": seen.jobs }) });
                continue;
            }
            Standing::Skipped(chart) => {
                // The job before it may still be at work, and would make the next one end in the same way.
                if !api.has_working_helm_pod(session.clock.wall()).await? {
                    session.cluster.since_start.to_repeat.get_or_insert_with(|| chart.clone());
                }
                waits.get_or_insert(Answer::Working {
                    says: format!("Helm has not applied the chart {}", chart.name),
                    late: false,
                });
                continue;
            }
            Standing::Stuck(says) | Standing::Late(says) => (says, false),
            Standing::Fails(job) => (describe_failure(&api, job).await, true),
            Standing::Wrong(says) => (says, true),
        };
        if is_fault && !may_fail && !expected.lets_stay(add_on_of(job)) {
            let details = json!({ "before": seen.before, "now": seen.jobs });
            let evidence = Evidence { add_on: Some(add_on_of(job).to_owned()), details, ..Evidence::default() };
            return Ok(Answer::No { says, evidence: json!(evidence) });
        }
        let what = if seen.is_of_k3s(job) { OpenKind::AddOn } else { OpenKind::Chart };
        let next = format!("read the log of that job: k3s kubectl logs -n {}", job.replacen('/', " job/", 1));
        open.push(LeftOpen { what, name: job.to_owned(), says, next });
    }
    let says = if is_all { "no chart waits to be installed" } else { "K3s' own charts wait for the last server" };
    Ok(waits.unwrap_or_else(|| Answer::yes_except(says, &open)))
}

/// Reads the charts and jobs that count now, and whether these are all.
async fn read(session: &mut Session, api: &Api, expected: &Expectation) -> Result<(Seen, bool), ClusterError> {
    // A job that the controller replaces between the two reads is seen as unfinished in the second.
    let (mut charts, mut jobs) = (api.chart_states().await?, api.chart_jobs().await?);
    let of_k3s: Vec<String> = charts.iter().filter(|it| it.is_on_servers).map(|it| it.job.clone()).collect();
    let facts = &session.cluster.before;
    let mut before = facts.cluster.as_ref().and_then(|cluster| cluster.chart_jobs.clone()).unwrap_or_default();
    // Only a plan with add-ons has noted which charts were unwell before.
    let knows_charts =
        (session.add_ons.is_some() || expected.is_earlier) && facts.nodes.iter().all(NodeFacts::has_helm_controller);
    // If this release was at work before this run, a failure of that time is no excuse.
    let was_mixed = !expected.is_earlier && servers::one_had_version(session, expected);
    before.retain(|job| !(of_k3s.contains(&job.name) && (was_mixed || job.failures == 0 && !job.given_up)));
    let is_excused = |it: &ChartState| expected.unsettled.charts.contains(&it.name) && !(was_mixed && it.is_on_servers);
    charts.retain(|chart| knows_charts && !is_excused(chart));

    // K3s never removes a chart's archive, so every server has the earlier one.
    let is_all = of_k3s.is_empty() || expected.is_earlier || servers::all_have_version(session, expected).await?;
    if !is_all {
        jobs.retain(|job| !of_k3s.contains(&job.name));
        for chart in charts.iter_mut().filter(|chart| chart.is_on_servers) {
            chart.unapplied = None;
            chart.bad_record.take_if(|status| status == standing::INTERRUPTED);
        }
    }
    Ok((Seen { charts, jobs, before, of_k3s }, is_all))
}

async fn describe_failure(api: &Api, job: &ChartJob) -> String {
    let error = tokio::time::timeout(LOG_TIMEOUT, api.last_log_line(job)).await.unwrap_or_default();
    let quote = if error.is_empty() { String::new() } else { format!(". It said last: {}", shorten(&error)) };
    format!("the job {} has failed {} times, and did not before{quote}", job.name, job.failures)
}

/// `traefik` for the jobs of the charts `traefik` and `traefik-crd`.
fn add_on_of(job: &str) -> &str {
    job.split_once("/helm-install-").map_or(job, |(_, chart)| chart.trim_end_matches("-crd"))
}

/// Has K3s run the job again that the gate has found. The journal has that first. It is safe to repeat, and needs no undo:
/// the new job applies what the HelmChart names then.
pub(super) async fn repeat_skipped_job(session: &mut Session, book: &mut Book) {
    let Some(chart) = session.cluster.since_start.to_repeat.take() else { return };
    let says = format!("{}. Belay deletes the job, and so has K3s run it again", standing::describe_skipped(&chart));
    if book.note(says).is_err() || book.journal_error().is_some() {
        return;
    }
    session.cluster.since_start.note_repeat(&chart, Instant::now());
    if let Err(error) = async { session.cluster.api().await?.delete_ended_job(&chart).await }.await {
        // An error of the journal comes again with the next record.
        let _ = book.note(error.to_string());
    }
}
