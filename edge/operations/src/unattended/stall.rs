//! Detects a scheduled run that makes no progress. Such a run holds the lock, and systemd starts no other while it is alive, so
//! it would otherwise block the policy silently and forever.

use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::time::{Duration, Instant};

use belay_facts::ErrorCode;
use belay_messages::{Level, Message, SentMessages, Topic, deliver_about};
use belay_plan::NodePlan;
use belay_policy::{PolicyStatus, State};
use belay_report_model::date_and_time;
use belay_runner::{Clock, RunDir, StateDir};
use jiff::Timestamp;

use crate::exit::Exit;
use crate::runs::notify::{reachable_recipients, show_failures};

/// Longer than any wait in Belay. During a run, the deadline of its longest step is added.
const LIMIT: Duration = Duration::from_secs(6 * 60 * 60);
const INTERVAL: Duration = Duration::from_secs(60);

/// When something last happened, and how long the next thing may take.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Progress {
    at: Timestamp,
    limit: Duration,
}

impl Progress {
    fn of_run(run: &RunDir) -> Option<Self> {
        let longest = run.plan().ok()?.nodes.iter().flat_map(NodePlan::steps).map(|step| step.deadline).max()?;
        let at = run.records_of_all().ok()?.iter().map(|it| it.record.at).max()?;
        Some(Self { at, limit: LIMIT + longest.duration() })
    }

    fn of_pass(state: &StateDir) -> Option<Self> {
        let runs = state.runs().ok()?;
        let of_run = runs.iter().rfind(|run| run.is_held()).and_then(Self::of_run);
        let at = state.auto().last_change().max(of_run.map(|it| it.at))?;
        Some(Self { at, limit: of_run.map_or(LIMIT, |it| it.limit) })
    }

    fn is_stalled(self) -> bool {
        Duration::try_from(Clock::of_this_machine().wall().duration_since(self.at)).is_ok_and(|idle| idle > self.limit)
    }
}

/// The time of the last progress, if a process still holds the run and it has been stalled for too long.
pub fn stalled_since(run: &RunDir) -> Option<Timestamp> {
    Progress::of_run(run).filter(|it| it.is_stalled()).map(|it| it.at)
}

/// Called by a scheduled run that finds the lock taken. Sends one notification if the holder is stuck.
pub async fn report_stuck_pass(state: &StateDir) -> Option<PolicyStatus> {
    let progress = Progress::of_pass(state).filter(|it| it.is_stalled())?;
    Some(notify(state, progress, "kill it, so that the next one can start: pkill -KILL -f 'belay.* tend'").await)
}

async fn notify(state: &StateDir, progress: Progress, next: &str) -> PolicyStatus {
    let says = format!("a scheduled run of the policy has made no progress since {}", date_and_time(progress.at));
    let message = Message {
        event: "policy",
        run: String::new(),
        state: "needs-human".to_owned(),
        code: Some(ErrorCode::ManualIntervention),
        text: format!("Manual intervention needed (policy on {}): {says}", belay_journal::this_process().host),
        next: vec![next.to_owned()],
        level: Level::Bad,
    };
    let mut sent = SentMessages::read(state.path());
    let id = format!("stalled/{}", progress.at);
    if !sent.has(&id) {
        let deliveries = deliver_about(state.path(), Topic::Policy, &reachable_recipients().0, &message).await;
        show_failures(&deliveries);
        if deliveries.iter().any(|delivery| delivery.error.is_none()) {
            sent.remember(&id);
        }
    }
    PolicyStatus { next: message.next, ..PolicyStatus::new(State::NeedsHuman, says) }
}

/// Exits this process if its reconciliation stalls. That is as safe as being killed, and the next reconciliation continues the
/// work. Dropping the value stops the monitoring.
pub struct Watchdog {
    _alive: Sender<()>,
}

impl Watchdog {
    pub fn start(state: StateDir) -> Self {
        let (alive, ended) = mpsc::channel();
        // Use a separate thread, because the runtime's thread may be the one that hangs.
        let _ = std::thread::Builder::new().spawn(move || {
            let wait = || ended.recv_timeout(INTERVAL) == Err(RecvTimeoutError::Timeout);
            let Some(progress) = watch(|| Progress::of_pass(&state), wait) else { return };
            let next =
                "Belay has stopped it, and the next one continues. To see where it hung: journalctl -u belay.service";
            if let Ok(runtime) = tokio::runtime::Builder::new_current_thread().enable_all().build() {
                log::warn!("{}", runtime.block_on(notify(&state, progress, next)).says);
            }
            std::process::exit(Exit::No.code().into());
        });
        Self { _alive: alive }
    }
}

/// Returns the progress that has stayed the same for too long, or `None` when `wait` returns false. It uses the monotonic clock,
/// because time synchronization may move the wall clock by days after a boot.
fn watch(mut read: impl FnMut() -> Option<Progress>, mut wait: impl FnMut() -> bool) -> Option<Progress> {
    let (mut last, mut changed_at) = (None, Instant::now());
    while wait() {
        let now = read();
        if now != last {
            (last, changed_at) = (now, Instant::now());
        } else if now.is_some_and(|it| changed_at.elapsed() >= it.limit) {
            return now;
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_watch_ends_only_a_pass_whose_progress_stays_the_same() {
        let watched = |seconds: [i64; 3], limit| {
            let mut seen = seconds.map(|it| Progress { at: Timestamp::from_second(it).unwrap(), limit }).into_iter();
            let mut looks = 0..3;
            watch(|| seen.next(), || looks.next().is_some()).map(|it| it.at.as_second())
        };
        assert_eq!(watched([1, 2, 2], Duration::ZERO), Some(2));
        assert_eq!(watched([1, 2, 3], Duration::ZERO), None);
        assert_eq!(watched([1, 1, 1], LIMIT), None);
    }
}
