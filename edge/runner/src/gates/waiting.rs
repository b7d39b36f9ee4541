//! Decides how long a health check waits: as long as the node makes progress and K3s does not repeat the same error.

use std::time::Duration;

use belay_engine::{Patience, StallReason};
use belay_facts::Span;
use belay_plan::GateName;
use belay_wire::Work;

use crate::facts::work::work_progress;
use crate::records::clock::Clock;
use crate::session::short_deadlines::shortened_in_tests;
use crate::session::{ClusterAccess, Session};

// How often each source of progress is read. Each reading slows the start of a small server down a little.
/// How often the node is asked what K3s is working on.
const WORK_INTERVAL: Span = Span::seconds(1);
/// How often the logs are read.
const LOG_INTERVAL: Span = Span::seconds(3);
/// How often the pods of the cluster are read.
const POD_INTERVAL: Span = Span::seconds(5);
/// How long pod activity counts as progress. It is limited because in a busy cluster, some workload may be updated every minute.
const PODS_COUNT_FOR: Span = Span::seconds(45 * 60);
/// How many last lines of each log are read. K3s writes fewer between two reads while it only waits.
const LOG_LINES: u32 = 60;
/// The timeout for each list request to the API.
const LIST_TIMEOUT: Duration = Duration::from_secs(5);

/// Tracks the node's progress while health checks wait. All times are from this machine's boot clock.
pub struct Waiting {
    patience: Patience,
    began: Span,
    work_read_at: Option<Span>,
    log_read_at: Option<Span>,
    pods_counted_at: Option<Span>,
    current_work: Option<Work>,
}

impl Waiting {
    /// Starts waiting. `limit` is how long the node may make no progress.
    pub fn begin(clock: &Clock, limit: Span) -> Self {
        let began = clock.since_boot();
        Self {
            patience: Patience::new(shortened_in_tests(limit), began),
            began,
            work_read_at: None,
            log_read_at: None,
            pods_counted_at: None,
            current_work: None,
        }
    }

    /// Counts a passed health check as progress, so that the next one gets the full time limit.
    pub fn note_pass(&mut self, clock: &Clock, gate: GateName) {
        self.patience.report_progress(clock.since_boot(), &format!("gate {gate}"), 1);
    }

    /// Reads the sources of progress that are due, such as an image import or a pod that becomes ready. A source that
    /// does not respond is skipped, and retried later.
    pub async fn observe_progress(&mut self, session: &mut Session, gate: GateName) {
        let now = session.clock.since_boot();
        let is_due = |last: Option<Span>, every: Span| {
            last.is_none_or(|last| now.as_millis().saturating_sub(last.as_millis()) >= every.as_millis())
        };
        if is_due(self.work_read_at, WORK_INTERVAL) {
            self.work_read_at = Some(now);
            self.read_work(session, now).await;
        }
        if is_due(self.log_read_at, LOG_INTERVAL) {
            self.log_read_at = Some(now);
            let (mut lines, containerd) = session.last_log_lines(LOG_LINES).await;
            lines.extend(containerd);
            self.patience.report_log(now, &lines);
        }
        let needs_pods = gate.is_slow()
            || matches!(gate, GateName::CanaryPod | GateName::Dns | GateName::Network | GateName::Workloads);
        if needs_pods && now < self.began + PODS_COUNT_FOR && is_due(self.pods_counted_at, POD_INTERVAL) {
            self.pods_counted_at = Some(now);
            self.read_pods(&mut session.cluster, now).await;
        }
    }

    async fn read_work(&mut self, session: &mut Session, now: Span) {
        let Ok(startup) = session.startup_work().await else { return };
        for work in &startup.work {
            // Add 1, so that merely starting a task counts as progress.
            self.patience.report_progress(now, &work.doing, work.done.saturating_add(1));
        }
        self.patience.report_progress(now, "containerd answers", u64::from(startup.containerd == Some(true)));
        self.patience.report_runtime_work(now, startup.containerd_time);
        for process in &startup.frozen {
            self.patience.report_blocker(now, &format!("{process} is suspended by a signal"));
        }
        self.current_work = startup.work.into_iter().next();
    }

    /// The pods of all nodes count, because the new pod of an add-on may be on any of them.
    async fn read_pods(&mut self, cluster: &mut ClusterAccess, now: Span) {
        let listing = async { cluster.api().await?.pod_activity().await };
        let Ok(Ok(activity)) = tokio::time::timeout(LIST_TIMEOUT, listing).await else { return };
        for (version, ready) in &activity.ready {
            self.patience.report_progress(now, &format!("ready pods of {version}"), *ready);
        }
        self.patience.report_pulls(now, &activity.pulling);
        let listing = async { cluster.api().await?.rebuilds().await };
        let Ok(Ok(rebuilds)) = tokio::time::timeout(LIST_TIMEOUT, listing).await else { return };
        for (replica, percent) in rebuilds {
            self.patience.report_progress(now, &format!("the rebuild of {replica}"), percent);
        }
    }

    /// Returns why it is pointless to keep waiting for `gate`, or `None` if it may still pass.
    pub fn stall_reason(&self, clock: &Clock, gate: GateName) -> Option<StallReason> {
        let now = clock.since_boot();
        // A repeated error in the log counts only for the node itself. The API of a healthy cluster also repeats
        // errors.
        if gate == GateName::Kubelet
            && let Some(repeated_error) = self.patience.lasting_complaint(now)
        {
            return Some(repeated_error);
        }
        self.patience.lasting_standstill(now)
    }

    /// Describes what the health check is waiting for, for display: a message, the completed amount and the total.
    pub fn activity(&self, gate: GateName, says: &str) -> (String, u64, u64) {
        match &self.current_work {
            Some(work) => {
                (format!("health check {gate} is waiting: K3s is {}", work_progress(work)), work.done, work.total)
            }
            None => (format!("health check {gate}: {says}"), 0, 0),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_work_of_k3s_is_shown_with_its_progress() {
        let shown = |done, total| work_progress(&Work { doing: "importing busybox.tar".to_owned(), done, total });
        assert_eq!(shown(43_200_000, 120_000_000), "importing busybox.tar: 43 of 120 MB");
        assert_eq!(shown(700_000, 0), "importing busybox.tar: 1 MB");
    }
}
