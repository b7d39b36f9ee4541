//! Determines the progress of each chart from the current reading and earlier ones, without any I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use belay_facts::{ChartJob, shorten};
use belay_vitals::ChartState;

/// How long a job may run, or wait for its next attempt, without any other sign of progress. The kubelet backs off for up to five
/// minutes between attempts.
const JOB_PATIENCE: Duration = Duration::from_secs(6 * 60);
/// How long Helm's release record may show a bad status. A replaced job may still write the record, and newer controllers fix it
/// themselves.
const RECORD_PATIENCE: Duration = Duration::from_secs(60);
/// How long a deleted job may still be listed.
const GONE_WITHIN: Duration = Duration::from_secs(15);
/// How many new failures of a job fail the health check. A single failure may mean that the job started too early and will succeed.
const FAILURES: u32 = 2;
/// How many times Belay makes K3s rerun the job of one chart.
const REPEATS: usize = 2;
/// The release status that Helm leaves when K3s replaces its job while it runs. The next job upgrades again, and uninstalls nothing
/// (`entry` in k3s-io/klipper-helm).
pub(super) const INTERRUPTED: &str = "pending-upgrade";

/// The charts and jobs that the health check has read.
#[derive(Default)]
pub struct ChartReading {
    pub charts: Vec<ChartState>,
    /// The jobs that have not succeeded.
    pub jobs: Vec<ChartJob>,
    /// The jobs that had not succeeded before the run. A job that was failing then may keep failing, and Belay does not wait for a job
    /// that was unfinished then.
    pub before: Vec<ChartJob>,
    /// The names of the jobs that install K3s' packaged charts.
    pub of_k3s: Vec<String>,
    /// Whether the packaged charts are checked too. They are skipped until the last server.
    pub is_all: bool,
    /// A chart was dropped because its owner has changed it.
    pub has_excused: bool,
}

/// The state that the health check has accumulated since K3s was last started. All times are measured since boot.
#[derive(Default)]
pub struct ChartGate {
    /// When the `charts` health check first ran, or when the time limit for its jobs was last reset.
    waiting_since: Option<Duration>,
    /// How many times each job had already failed when the health check first evaluated it.
    failures: BTreeMap<String, u32>,
    /// For each chart, the last failed revision that is ignored.
    excused_revisions: BTreeMap<String, u64>,
    /// The jobs that have had to wait for the CRDs of another chart.
    waiting_for_crds: BTreeSet<String>,
    /// When Helm's release record of each chart first showed a bad status.
    bad_records: BTreeMap<String, Duration>,
    /// The UIDs of the jobs that Belay has deleted, for each chart.
    deleted_jobs: BTreeMap<String, Vec<String>>,
    /// How often a rollback has retried the failed release of each job.
    retries: BTreeMap<String, usize>,
}

/// The progress of a chart that is not installed yet.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Progress<'a> {
    /// The installation is in progress. Each string describes the state for the user.
    Works(String),
    /// Belay waits for this chart only as long as something else makes progress.
    Stuck(String),
    /// A user's chart takes longer than the run waits for it.
    Late(String),
    /// The job has finished without applying the chart, and must run again.
    Skipped(&'a ChartState),
    /// The job keeps failing, and was not failing before the run.
    Fails(&'a ChartJob),
    /// Helm has not applied the chart, and waiting would not help.
    Wrong(String),
}

impl ChartReading {
    pub(super) fn is_of_k3s(&self, job: &str) -> bool {
        self.of_k3s.iter().any(|it| it == job)
    }

    /// Whether this job installs CRDs. Other charts fail until it has done so (`validate-install-crd.yaml` in K3s' Traefik chart).
    fn installs_crds(&self, job: &str) -> bool {
        job.ends_with("-crd") && self.is_of_k3s(job)
    }
}

impl ChartGate {
    /// The progress of each chart that is not installed yet, by the name of its job.
    pub(super) fn judge_charts<'a>(
        &mut self,
        reading: &'a ChartReading,
        now: Duration,
    ) -> Vec<(&'a str, Progress<'a>)> {
        let mut names: Vec<&str> =
            reading.jobs.iter().map(|it| &*it.name).chain(reading.charts.iter().map(|it| &*it.job)).collect();
        names.sort_by_key(|name| (!reading.installs_crds(name), *name));
        names.dedup();
        let mut progress_by_job = Vec::new();
        let mut are_crds_pending = false;
        for name in names {
            let waits_for_crds = are_crds_pending && !reading.installs_crds(name);
            let chart = reading.charts.iter().find(|it| it.job == name);
            let retries = chart.and_then(|chart| self.judge_revisions(chart, waits_for_crds));
            let progress = match reading.jobs.iter().find(|it| it.name == name) {
                Some(job) => self.judge_job(job, reading, waits_for_crds, now),
                None => chart.and_then(|chart| self.judge_record(chart, waits_for_crds, now)),
            };
            // Prefer to report a failing job, because its log has more detail.
            let progress = if matches!(progress, Some(Progress::Fails(_))) { progress } else { retries.or(progress) };
            are_crds_pending |=
                reading.installs_crds(name) && matches!(progress, Some(Progress::Works(_) | Progress::Skipped(_)));
            if let Some(progress) = progress {
                progress_by_job.push((name, progress));
            }
        }
        progress_by_job
    }

    /// Detects failures from Helm's revisions. With `failurePolicy: retry`, a failed job exits with 0 and the controller replaces it at
    /// once (`entry` in k3s-io/klipper-helm), so only the revisions show the failures.
    fn judge_revisions(&mut self, chart: &ChartState, waits_for_crds: bool) -> Option<Progress<'static>> {
        let last = chart.failed_revisions.last().copied().unwrap_or(0);
        let excused = self.excused_revisions.entry(chart.job.clone()).or_insert(last);
        // After a reinstallation, revision numbers start at 1 again.
        if waits_for_crds || last < *excused {
            *excused = last;
        }
        let failures = chart.failed_revisions.iter().filter(|number| **number > *excused).count();
        let says =
            format!("Helm has failed {failures} times to apply the chart {}: {}", chart.name, shorten(&chart.error));
        (failures >= FAILURES as usize).then_some(Progress::Wrong(says))
    }

    /// The progress of a chart whose job has not succeeded. `None` if the job is exempt because of its state before the run.
    fn judge_job<'a>(
        &mut self,
        job: &'a ChartJob,
        reading: &ChartReading,
        waits_for_crds: bool,
        now: Duration,
    ) -> Option<Progress<'a>> {
        self.bad_records.remove(&job.name);
        let waited_for_crds = self.waiting_for_crds.remove(&job.name);
        if waits_for_crds {
            self.waiting_for_crds.insert(job.name.clone());
        }
        if waited_for_crds && !waits_for_crds {
            self.waiting_since = Some(now);
        }
        let is_late = self.waited_for_charts(now) >= JOB_PATIENCE;
        // An attempt that is running now also started too early, so its failure is ignored too.
        let excused = job.failures + u32::from(job.waits.is_empty());
        let ignored_failures = self.failures.entry(job.name.clone()).or_insert(job.failures);
        if waits_for_crds || waited_for_crds {
            *ignored_failures = excused;
        } else if excused < *ignored_failures {
            // K3s has recreated the job.
            *ignored_failures = job.failures;
        }
        let failure_limit = if is_late { 1 } else { FAILURES };
        let is_failing = job.given_up || job.failures.saturating_sub(*ignored_failures) >= failure_limit;
        let says = format!("Helm job {} has not finished", job.name);
        let is_active = ["CrashLoopBackOff", "ContainerCreating"].iter().any(|it| job.waits.starts_with(it))
            || job.waits.is_empty();
        Some(match reading.before.iter().find(|earlier| earlier.name == job.name) {
            earlier if is_failing && earlier.is_none_or(|it| it.failures == 0 && !it.given_up) => Progress::Fails(job),
            Some(_) => return None,
            None if is_active && !is_late => Progress::Works(says),
            None if is_active && !reading.is_of_k3s(&job.name) => Progress::Late(says),
            None => Progress::Stuck(says),
        })
    }

    /// The progress of a chart without an unfinished job, according to Helm's release record. `None` if it is installed.
    fn judge_record<'a>(&mut self, chart: &'a ChartState, waits_for_crds: bool, now: Duration) -> Option<Progress<'a>> {
        let waited = self.waited_for_charts(now);
        if !chart.has_old_job
            && let Some(status) = chart.bad_record.as_ref()
        {
            let error = if chart.error.is_empty() { String::new() } else { format!(": {}", shorten(&chart.error)) };
            let says =
                format!("Helm's job for the chart {} finished, but the release status is {status}{error}", chart.name);
            let since = *self.bad_records.entry(chart.job.clone()).or_insert(now);
            if now.saturating_sub(since) < RECORD_PATIENCE {
                return Some(Progress::Works(says));
            }
            // A new job would uninstall a failed release, and deleting CRDs deletes all their objects. If the chart is a user's,
            // someone may be working on it.
            if status != INTERRUPTED || !chart.is_on_servers {
                return Some(Progress::Wrong(says));
            }
        } else {
            self.bad_records.remove(&chart.job);
            if !chart.has_old_job && chart.unapplied.is_none() {
                return None;
            }
        }
        let deleted = self.deleted_jobs.get(&chart.job).map(Vec::as_slice).unwrap_or_default();
        let has_ended = chart.ended_job.as_ref().is_some_and(|uid| !deleted.contains(uid) || waited >= GONE_WITHIN);
        let says = format!("K3s has not started installing the chart {}", chart.name);
        let was_skipped = has_ended && !chart.has_old_job && !waits_for_crds;
        Some(match was_skipped {
            true if deleted.len() < REPEATS && waited < 2 * JOB_PATIENCE => Progress::Skipped(chart),
            true => Progress::Wrong(describe_skipped(chart)),
            false if waited < JOB_PATIENCE || waits_for_crds => Progress::Works(says),
            false if chart.is_on_servers => Progress::Wrong(says),
            false => Progress::Late(says),
        })
    }

    fn waited_for_charts(&mut self, now: Duration) -> Duration {
        now.saturating_sub(*self.waiting_since.get_or_insert(now))
    }

    pub fn note_retry(&mut self, job: &str, now: Duration) {
        *self.retries.entry(job.to_owned()).or_default() += 1;
        self.failures.insert(job.to_owned(), 0);
        self.bad_records.remove(job);
        self.waiting_since = Some(now);
    }

    /// Whether a rollback may delete the failed revisions of this job's release, and run the job once more. The first job of the
    /// earlier K3s may still get the newer chart, so one failure says nothing about the downgrade.
    #[must_use]
    pub fn may_retry(&self, job: &str) -> bool {
        self.retries.get(job).is_none_or(|retries| *retries < REPEATS)
    }

    /// Whether the job of a retry has yet to appear. Until then, the last deployed revision looks like a success.
    pub fn awaits_retry(&mut self, chart: &ChartState, now: Duration) -> bool {
        let has_job = chart.has_unfinished_job || chart.ended_job.is_some();
        self.retries.contains_key(&chart.job)
            && self.waited_for_charts(now) < if has_job { GONE_WITHIN } else { JOB_PATIENCE }
    }

    /// Records that the chart's job is rerun. The new job gets the full time limit, and all of its failures count.
    pub fn note_repeat(&mut self, chart: &ChartState, now: Duration) {
        self.deleted_jobs.entry(chart.job.clone()).or_default().extend(chart.ended_job.clone());
        self.failures.insert(chart.job.clone(), 0);
        self.waiting_for_crds.remove(&chart.job);
        self.waiting_since = Some(now);
    }
}

#[must_use]
pub fn describe_skipped(chart: &ChartState) -> String {
    let record = chart.bad_record.as_ref().map(|status| format!("the release status is {status}"));
    format!("Helm job {} finished, but {}", chart.job, record.or_else(|| chart.unapplied.clone()).unwrap_or_default())
}

#[cfg(test)]
mod tests;
