//! Checks that Helm has applied the chart of each HelmChart.
//!
//! K3s' Helm controller installs each chart with a job, which starts some time after K3s is ready. That job may fail forever while all
//! pods keep running, or succeed without having applied anything. So the check relies on Helm's release record (ADR 0043).
//!
//! A job fetches K3s' packaged charts from any server, and an old server lacks the new ones. So these jobs may fail until the last
//! server is upgraded (ADR 0035).

use std::collections::BTreeMap;
use std::time::Duration;

use belay_facts::{ChartJob, Facts, NodeFacts, shorten};
use belay_steps::{Evidence, LeftOpen, OpenKind};
use belay_vitals::{Blame, ChartState};
use serde_json::json;

use self::progress::{INTERRUPTED, Progress};
use crate::{Expectation, GateResult};

pub use self::progress::{ChartGate, ChartReading, describe_skipped};

mod progress;

impl ChartReading {
    /// Keeps only the charts and jobs to check. `was_mixed` means that a server already had the expected version before the run.
    #[must_use]
    pub fn new(
        (mut charts, jobs): (Vec<ChartState>, Vec<ChartJob>),
        facts: &Facts,
        plans_add_ons: bool,
        expected: &Expectation,
        was_mixed: bool,
    ) -> Self {
        let of_k3s: Vec<String> = charts.iter().filter(|it| it.is_on_servers).map(|it| it.job.clone()).collect();
        let mut before = facts.cluster.as_ref().and_then(|cluster| cluster.chart_jobs.clone()).unwrap_or_default();
        // Only a plan with add-ons records which charts were already unhealthy.
        let knows_charts =
            (plans_add_ons || expected.is_earlier) && facts.nodes.iter().all(NodeFacts::has_helm_controller);
        // If the target release was already running before this run, it may have caused the earlier failures, so they are not exempt.
        let was_mixed = was_mixed && !expected.is_earlier;
        // `before` lists the exempt jobs. A job of K3s' own charts is exempt only if it was already failing.
        before.retain(|job| {
            let was_failing = job.failures > 0 || job.given_up;
            !of_k3s.contains(&job.name) || was_failing && !was_mixed
        });
        let is_excused =
            |it: &ChartState| expected.unsettled.charts.contains(&it.name) && !(was_mixed && it.is_on_servers);
        charts.retain(|chart| knows_charts && !is_excused(chart));
        Self { charts, jobs, before, of_k3s, is_all: true, has_excused: false }
    }

    /// Whether all charts are installed.
    #[must_use]
    pub fn is_settled(&self) -> bool {
        self.jobs.is_empty()
            && self.charts.iter().all(|it| !it.has_failed() && !it.has_old_job && it.unapplied.is_none())
    }

    /// Drops the charts that their owners have changed. Returns whether there was one.
    pub fn drop_excused(&mut self, blame: &Blame) -> bool {
        let count = self.charts.len() + self.jobs.len();
        self.charts.retain(|chart| blame.excuse_chart_job(&chart.job).is_none());
        self.jobs.retain(|job| blame.excuse_chart_job(&job.name).is_none());
        let has_dropped = self.charts.len() + self.jobs.len() < count;
        self.has_excused |= has_dropped;
        has_dropped
    }

    /// Ignores the jobs and failures of the charts that K3s packages, because they may fail until the last server is upgraded.
    pub fn leave_own_charts_to_last_server(&mut self) {
        self.is_all = false;
        self.jobs.retain(|job| !self.of_k3s.contains(&job.name));
        for chart in self.charts.iter_mut().filter(|chart| chart.is_on_servers) {
            chart.unapplied = None;
            chart.failed_revisions.clear();
            chart.bad_record.take_if(|status| status == INTERRUPTED);
        }
    }
}

/// The charts of a reading that are not installed yet, with the progress of each.
pub struct ChartVerdict<'a> {
    reading: &'a ChartReading,
    by_job: Vec<(&'a str, Progress<'a>)>,
}

impl ChartGate {
    pub fn judge<'a>(&mut self, reading: &'a ChartReading, now: Duration) -> ChartVerdict<'a> {
        ChartVerdict { reading, by_job: self.judge_charts(reading, now) }
    }
}

impl<'a> ChartVerdict<'a> {
    /// The first chart whose job must run again.
    #[must_use]
    pub fn skipped(&self) -> Option<&'a ChartState> {
        self.by_job.iter().find_map(|it| if let Progress::Skipped(chart) = it.1 { Some(chart) } else { None })
    }

    /// The failing jobs, whose last log lines the result quotes.
    #[must_use]
    pub fn failing(&self) -> Vec<&'a ChartJob> {
        self.by_job.iter().filter_map(|it| if let Progress::Fails(job) = it.1 { Some(job) } else { None }).collect()
    }

    /// The result of the health check. `may_stay` tells whether the run may continue if the given add-on is not updated.
    pub fn result(self, may_stay: impl Fn(&str) -> bool, last_lines: &BTreeMap<&str, String>) -> GateResult {
        let reading = self.reading;
        let mut open_issues = Vec::new();
        let mut pending_result = None;
        for (job, progress) in self.by_job {
            let (says, is_fault) = match progress {
                Progress::Works(says) => {
                    pending_result.get_or_insert(GateResult::Working { says });
                    continue;
                }
                Progress::Skipped(chart) => {
                    let says = format!("Helm has not applied the chart {}", chart.name);
                    pending_result.get_or_insert(GateResult::Working { says });
                    continue;
                }
                Progress::Stuck(says) if !may_stay(add_on_of(job)) => {
                    let details = json!({ "now": reading.jobs });
                    let evidence = Evidence { subjects: vec![job.to_owned()], details, ..Evidence::default() };
                    pending_result = Some(GateResult::NotYet { says, evidence: json!(evidence) });
                    continue;
                }
                Progress::Stuck(says) | Progress::Late(says) => (says, false),
                Progress::Fails(ChartJob { failures, .. }) => {
                    let quote = last_lines
                        .get(job)
                        .filter(|it| !it.is_empty())
                        .map(|it| format!(". Last log line: {}", shorten(it)));
                    (
                        format!(
                            "Helm job {job} has failed {failures} times; it was not failing before{}",
                            quote.unwrap_or_default()
                        ),
                        true,
                    )
                }
                Progress::Wrong(says) => (says, true),
            };
            if is_fault && !may_stay(add_on_of(job)) {
                let details = json!({ "before": reading.before, "now": reading.jobs });
                let evidence = Evidence {
                    add_on: Some(add_on_of(job).to_owned()),
                    subjects: vec![job.to_owned()],
                    details,
                    ..Evidence::default()
                };
                return GateResult::No { says, evidence: json!(evidence) };
            }
            let what = if reading.is_of_k3s(job) { OpenKind::AddOn } else { OpenKind::Chart };
            let next = format!("check the job's log: k3s kubectl logs -n {}", job.replacen('/', " job/", 1));
            open_issues.push(LeftOpen { what, name: job.to_owned(), says, next });
        }
        let says = match (reading.is_all, reading.has_excused) {
            (true, false) => "no chart installation is pending",
            (true, true) => "only charts that you have changed may be pending",
            (false, _) => "the charts packaged with K3s are checked after the last server",
        };
        pending_result.unwrap_or_else(|| GateResult::yes_except(says, &open_issues))
    }
}

/// `traefik` for the jobs of the charts `traefik` and `traefik-crd`.
fn add_on_of(job: &str) -> &str {
    job.split_once("/helm-install-").map_or(job, |(_, chart)| chart.trim_end_matches("-crd"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failed_job_is_a_no_unless_its_add_on_may_stay_or_a_server_is_still_old() {
        let name = "kube-system/helm-install-traefik-crd";
        let job = ChartJob { name: name.into(), failures: 3, given_up: true, waits: String::new() };
        let mut reading =
            ChartReading { jobs: vec![job], of_k3s: vec![name.into()], is_all: true, ..Default::default() };
        let left_open = |reading: &ChartReading, stays: &str| {
            let verdict = ChartGate::default().judge(reading, Duration::ZERO);
            match verdict.result(|add_on| add_on == stays, &[(name, "no such file".into())].into()) {
                GateResult::Yes { evidence, .. } => Ok(Evidence::shown_in(&evidence).left_open.unwrap().len()),
                GateResult::No { says, .. } => Err(says),
                _ => panic!("it waits"),
            }
        };
        assert!(
            left_open(&reading, "coredns")
                .unwrap_err()
                .ends_with("3 times; it was not failing before. Last log line: no such file")
        );
        assert_eq!(left_open(&reading, "traefik"), Ok(1));
        reading.leave_own_charts_to_last_server();
        assert_eq!(left_open(&reading, ""), Ok(0));
    }
}
