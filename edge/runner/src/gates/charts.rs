//! Are the charts installed that K3s brings along?
//!
//! K3s' Helm controller installs each chart with a job, which begins some time after K3s is ready. If a new chart
//! refuses the values that the old one took, its job fails for ever while all pods run on.
//!
//! A job fetches K3s' own charts from any server, and each has only those of its version. So these jobs may fail until the
//! last server is upgraded (ADR 0035).

use std::time::{Duration, Instant};

use belay_cluster::ClusterError;
use belay_facts::ChartJob;
use serde_json::json;

use super::cause::shorten;
use super::{Answer, Expectation, servers};
use crate::session::Session;
use crate::session::since_start::SinceStart;

/// How long a job may work, or wait for its next attempt, without any other sign of progress. The kubelet pauses for up to
/// five minutes between attempts. After that, the job of a user's chart is only worth a warning.
const JOB_PATIENCE: Duration = Duration::from_secs(6 * 60);
/// How many new failures of a job count as a no. A single one may mean that the job began too early and will succeed.
const FAILURES: u32 = 2;
/// How long the API may take to send the last log line of a job.
const LOG_TIMEOUT: Duration = Duration::from_secs(3);

#[derive(Debug, PartialEq, Eq)]
enum ChartState<'a> {
    Installed,
    Installing(&'a ChartJob),
    Failing(&'a ChartJob),
}

pub async fn ask(session: &mut Session, expected: &Expectation) -> Answer {
    ask_cluster(session, expected).await.unwrap_or_else(Answer::not_yet)
}

async fn ask_cluster(session: &mut Session, expected: &Expectation) -> Result<Answer, ClusterError> {
    let api = session.cluster.api().await?;
    // A job that the controller replaces between the two reads is seen as unfinished in the second.
    let (charts, mut now) = (api.chart_states().await?, api.chart_jobs().await?);
    let is_on_servers = |job: &ChartJob| charts.iter().any(|chart| chart.job == job.name && chart.is_on_servers);
    let cluster = session.cluster.before.cluster.as_ref();
    let mut before = cluster.and_then(|cluster| cluster.chart_jobs.clone()).unwrap_or_default();
    let was_mixed = servers::one_had_version(session, expected);
    if was_mixed {
        // This release was at work before this run, so a failure of that time is no excuse.
        before.retain(|job| !is_on_servers(job));
    }
    let is_last = servers::all_have_version(session, expected).await?;
    let all = now.len();
    now.retain(|job| is_last || !is_on_servers(job));
    let late = session.cluster.since_start.charts_asked.get_or_insert_with(Instant::now).elapsed() >= JOB_PATIENCE;
    match session.cluster.since_start.judge(&before, &now, late) {
        ChartState::Installed => {}
        ChartState::Installing(job) => {
            let says = format!("the job {} is not done yet", job.name);
            let works = job.waits.is_empty() || job.waits.starts_with("CrashLoopBackOff");
            return Ok(if works && !(late && is_on_servers(job)) {
                Answer::Working { says, late }
            } else {
                Answer::NotYet { says, evidence: json!({ "now": now }) }
            });
        }
        ChartState::Failing(job) => {
            let last_line = tokio::time::timeout(LOG_TIMEOUT, api.last_log_line(job)).await.unwrap_or_default();
            let quote =
                if last_line.is_empty() { String::new() } else { format!(". It said last: {}", shorten(&last_line)) };
            let says = format!("the job {} has failed {} times, and did not before{quote}", job.name, job.failures);
            return Ok(Answer::No { says, evidence: json!({ "before": before, "now": now }) });
        }
    }
    // Only a plan with add-ons has noted which charts were unwell before.
    let is_excused = |chart: &belay_cluster::ChartState| {
        expected.unsettled.charts.contains(&chart.name) && !(was_mixed && chart.is_on_servers)
    };
    for chart in charts.iter().filter(|chart| session.add_ons.is_some() && !is_excused(chart)) {
        if chart.has_old_job {
            return Ok(Answer::Working {
                says: format!("K3s has not begun to install the chart {}", chart.name),
                late,
            });
        }
        if let Some(status) = &chart.bad_record {
            let says =
                format!("the job of the chart {} has ended, but Helm records the release as {status}", chart.name);
            return Ok(Answer::No { says, evidence: json!({ "chart": chart.name, "status": status }) });
        }
    }
    let says =
        if now.len() < all { "K3s' own charts wait for the last server" } else { "no chart waits to be installed" };
    Ok(Answer::Yes { says: says.to_owned(), evidence: json!({}) })
}

impl SinceStart {
    /// Compares the jobs with those from before the run. A job that failed then may go on failing, and the gate does
    /// not wait for a job that was unfinished then.
    fn judge<'a>(&mut self, before: &[ChartJob], now: &'a [ChartJob], late: bool) -> ChartState<'a> {
        let earlier = |job: &ChartJob| before.iter().find(|earlier| earlier.name == job.name);
        let mut state = ChartState::Installed;
        for job in now {
            // Fewer failures than at first mean that K3s made the job anew. Its failures are then counted from 0.
            let first = self.failures.entry(job.name.clone()).or_insert(job.failures);
            *first = job.failures.min(*first);
            let enough = if late { 1 } else { FAILURES };
            let fails = job.given_up || job.failures.saturating_sub(*first) >= enough;
            if fails && earlier(job).is_none_or(|earlier| earlier.failures == 0 && !earlier.given_up) {
                return ChartState::Failing(job);
            }
            if earlier(job).is_none() && state == ChartState::Installed {
                state = ChartState::Installing(job);
            }
        }
        state
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn job(name: &str, failures: u32) -> ChartJob {
        ChartJob { name: name.to_owned(), failures, given_up: false, waits: String::new() }
    }

    #[test]
    fn a_job_that_fails_twice_is_failing_and_after_the_longest_pause_once_is_enough() {
        let mut charts = SinceStart::default();
        let early = [job("traefik", 1)];
        assert_eq!(
            charts.judge(&[], &early, false),
            ChartState::Installing(&early[0]),
            "the job may have begun too early, and tries again"
        );
        let once = [job("traefik", 2)];
        assert_eq!(charts.judge(&[], &once, false), ChartState::Installing(&once[0]));
        assert_eq!(
            charts.judge(&[], &once, true),
            ChartState::Failing(&once[0]),
            "after the longest pause one failure is enough"
        );
        let twice = [job("traefik", 3)];
        assert_eq!(charts.judge(&[], &twice, false), ChartState::Failing(&twice[0]));
        assert_eq!(charts.judge(&[], &[], false), ChartState::Installed);
    }

    #[test]
    fn the_failures_of_a_job_that_k3s_made_anew_are_counted_from_0() {
        let mut charts = SinceStart::default();
        charts.judge(&[], &[job("traefik", 5)], false);
        for failures in [0, 1] {
            let now = [job("traefik", failures)];
            assert_eq!(charts.judge(&[], &now, false), ChartState::Installing(&now[0]));
        }
        let now = [job("traefik", 2)];
        assert_eq!(charts.judge(&[], &now, false), ChartState::Failing(&now[0]));
    }

    #[test]
    fn a_job_that_failed_before_the_run_may_go_on_failing() {
        let failed_before = [job("grafana", 40)];
        let mut charts = SinceStart::default();
        for failures in 40..44 {
            assert_eq!(charts.judge(&failed_before, &[job("grafana", failures)], false), ChartState::Installed);
        }
        let mut other = job("traefik", 0);
        other.given_up = true;
        let now = [job("grafana", 44), other];
        assert_eq!(charts.judge(&failed_before, &now, false), ChartState::Failing(&now[1]));
    }

    #[test]
    fn the_gate_does_not_wait_for_a_job_that_was_unfinished_before_but_it_may_not_fail() {
        let before = [job("traefik", 0)];
        let mut charts = SinceStart::default();
        assert_eq!(charts.judge(&before, &[job("traefik", 0)], false), ChartState::Installed);
        let now = [job("traefik", 2)];
        assert_eq!(charts.judge(&before, &now, false), ChartState::Failing(&now[0]));
    }
}
