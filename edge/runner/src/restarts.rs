//! Copies or restarts operators, one at a time, and watches their new pods (ADR 0049).

use std::collections::VecDeque;
use std::time::Duration;

use belay_cluster::{Api, ApiEndpoint, ClusterError, Ending, OldPod, SecondPod, Selection};
use belay_plan::NodePlan;
use belay_steps::{RESTARTS_TIME, Restart, RestartOutcome};
use belay_vitals::{NewPod, PodVerdict, PodWatch};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use crate::facts::retry::retry;
use crate::records::clock::Clock;

const POLL: Duration = Duration::from_secs(1);
/// The default grace period of a pod, and some time for its successor to notice that it has ended.
const HANDOVER: Duration = Duration::from_secs(40);

#[derive(Clone, Debug)]
pub enum Method {
    /// The new pod takes over from the old one.
    Replace,
    /// A copy starts beside the pod, and is deleted again.
    Copy,
    /// For a cluster whose API servers have different versions: a copy of the pod talks to the `new` one. If it fails, a copy that
    /// talks to the `old` one shows whether the version is the cause.
    PinnedCopy { new: ApiEndpoint, old: ApiEndpoint },
}

impl Method {
    pub fn of_plan(plan: &NodePlan) -> Self {
        if plan.restarts.as_ref().is_none_or(|it| it.copies) { Self::Copy } else { Self::Replace }
    }

    pub const fn second_pod(&self) -> SecondPod {
        if matches!(self, Self::Replace) { SecondPod::Replacement } else { SecondPod::Copy }
    }
}

/// The version of K3s on which the pods start.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Version {
    Previous,
    New,
}

impl Version {
    /// The new version gets twice the time, so that a slow operator is not blamed on it.
    const fn ready_within(self) -> Duration {
        Duration::from_secs(if matches!(self, Self::New) { 240 } else { 120 })
    }
}

/// A new pod that has taken over.
pub struct Successor {
    pub workload: String,
    pub pod: String,
    version: Version,
    watch: PodWatch,
    began: Instant,
}

/// The restarts of several workloads. If it is dropped, they stop where they are, and [`Api::end_restarts`] cleans up.
pub struct Round {
    restarter: Restarter,
    waiting: VecDeque<String>,
    running: JoinSet<(Restart, Option<Successor>)>,
    began: Instant,
    pub done: Vec<Restart>,
    pub successors: Vec<Successor>,
}

#[derive(Clone)]
struct Restarter {
    api: Api,
    method: Method,
    version: Version,
}

impl Round {
    pub fn new(api: Api, workloads: Vec<String>, method: Method, version: Version) -> Self {
        let restarter = Restarter { api, method, version };
        let (running, began) = (JoinSet::new(), Instant::now());
        Self { restarter, waiting: workloads.into(), running, began, done: Vec::new(), successors: Vec::new() }
    }

    /// Advances the restarts for at most a second. Returns false when all of them have ended.
    pub async fn advance(&mut self) -> bool {
        // Restart one at a time, because the available memory is known only after the previous pod is gone.
        while self.running.is_empty()
            && let Some(workload) = self.waiting.pop_front()
        {
            if self.began.elapsed() < RESTARTS_TIME.duration() {
                self.running.spawn(self.restarter.clone().restart(workload));
            } else {
                let outcome = RestartOutcome::Untested(format!("the tests had reached their limit of {RESTARTS_TIME}"));
                self.done.push(Restart { workload, outcome });
            }
        }
        match tokio::time::timeout(POLL, self.running.join_next()).await {
            Ok(None) => return false,
            Ok(Some(Ok((restart, successor)))) => {
                self.done.push(restart);
                self.successors.extend(successor);
            }
            Ok(Some(Err(error))) => std::panic::resume_unwind(error.into_panic()),
            Err(_) => {}
        }
        true
    }

    /// Stops the restarts that are still running, and undoes them.
    pub async fn end(&mut self) -> Result<(), ClusterError> {
        self.running.shutdown().await;
        self.done.sort_by(|a, b| a.workload.cmp(&b.workload));
        self.restarter.api.end_restarts(Ending::All).await.map(drop)
    }
}

impl Restarter {
    async fn restart(self, workload: String) -> (Restart, Option<Successor>) {
        let result = match retry(|| self.api.select_old_pod(&workload, self.method.second_pod())).await {
            Ok(Selection::Pod(old)) => self.restart_pod(&workload, &old).await,
            Ok(Selection::Gone) => Err(RestartOutcome::Gone),
            Ok(Selection::Unsafe(why)) => Err(RestartOutcome::Untested(why)),
            Err(error) => Err(untested(error)),
        };
        match result {
            Ok(successor) => (Restart { workload, outcome: RestartOutcome::Started }, successor),
            Err(outcome) => (Restart { workload, outcome }, None),
        }
    }

    async fn restart_pod(&self, workload: &str, old: &OldPod) -> Result<Option<Successor>, RestartOutcome> {
        match &self.method {
            Method::Replace => {
                let replaced = self.replace(workload, old).await;
                if replaced.is_err() {
                    // The end of the round tries again.
                    let _ = self.api.end_restarts(Ending::Only(old)).await;
                }
                replaced.map(Some)
            }
            Method::Copy => self.try_copy(old, None).await.map(|()| None),
            Method::PinnedCopy { new, old: old_server } => match self.try_copy(old, Some(new)).await {
                Err(RestartOutcome::Failed(why)) if self.try_copy(old, Some(old_server)).await.is_err() => {
                    Err(RestartOutcome::Untested(format!("a copy starts with neither API server: {why}")))
                }
                result => result.map(|()| None),
            },
        }
    }

    async fn replace(&self, workload: &str, old: &OldPod) -> Result<Successor, RestartOutcome> {
        retry(|| self.api.release_pod(old, Clock::of_this_machine().wall())).await.map_err(untested)?;
        let pod = self.wait_for_start(old, || self.api.replacement_of(old)).await?;
        retry(|| self.api.retire_pod(old)).await.map_err(untested)?;
        let watch = PodWatch::of_takeover(&pod, self.version.ready_within(), old.lease_time());
        // Not every Lease is used for leader election, so it is not a failure if no pod acquires it.
        let deadline = Instant::now() + HANDOVER + old.lease_time();
        while !retry(|| self.api.has_handed_over(old)).await.map_err(untested)? && Instant::now() < deadline {
            sleep(POLL).await;
        }
        let mut successor = Successor {
            workload: workload.to_owned(),
            pod: pod.name,
            version: self.version,
            watch,
            began: Instant::now(),
        };
        let deleted = |outcome| match outcome {
            RestartOutcome::Gone => untested("its new pod was deleted before it had taken over"),
            other => other,
        };
        while !successor.works(&self.api).await.map_err(deleted)? {
            sleep(POLL).await;
        }
        Ok(successor)
    }

    async fn try_copy(&self, old: &OldPod, server: Option<&ApiEndpoint>) -> Result<(), RestartOutcome> {
        let name =
            retry(|| self.api.start_copy(old, server, Clock::of_this_machine().wall())).await.map_err(untested)?;
        let started = self.wait_for_start(old, || self.api.new_pod(&name)).await;
        // The end of the round tries again.
        let _ = self.api.remove_copy(old, &name).await;
        started.map(drop)
    }

    async fn wait_for_start<F>(&self, old: &OldPod, read: impl Fn() -> F) -> Result<NewPod, RestartOutcome>
    where
        F: Future<Output = Result<Option<NewPod>, ClusterError>>,
    {
        let (mut watch, began) = (PodWatch::of_start(self.version.ready_within(), old.min_ready()), Instant::now());
        loop {
            let absent = "no new pod exists; a quota or an admission policy may refuse it";
            let pod =
                read().await.map_err(|error| error.to_string()).and_then(|pod| pod.ok_or_else(|| absent.to_owned()));
            let verdict = watch.judge(pod.as_ref().map_err(String::as_str), began.elapsed());
            match (works(&self.api, self.version, verdict, pod.as_ref().ok()).await?, pod) {
                (true, Ok(pod)) => return Ok(pod),
                _ => sleep(POLL).await,
            }
        }
    }
}

impl Successor {
    /// Whether the pod works; false if that is not known yet. A pod that someone has deleted is [`RestartOutcome::Gone`].
    pub async fn works(&mut self, api: &Api) -> Result<bool, RestartOutcome> {
        let pod =
            api.new_pod(&self.pod).await.map_err(|error| error.to_string()).transpose().ok_or(RestartOutcome::Gone)?;
        let verdict = self.watch.judge(pod.as_ref().map_err(String::as_str), self.began.elapsed());
        works(api, self.version, verdict, pod.as_ref().ok()).await
    }
}

async fn works(api: &Api, version: Version, verdict: PodVerdict, pod: Option<&NewPod>) -> Result<bool, RestartOutcome> {
    match (verdict, pod) {
        (PodVerdict::Wait, _) => Ok(false),
        (PodVerdict::Works, _) => Ok(true),
        // It may only be slow, or wait for the old pod to end. Its workload must stay as ready as any other.
        (PodVerdict::Late(why), _) if version == Version::Previous => Err(RestartOutcome::Untested(why)),
        (PodVerdict::Fails(why) | PodVerdict::Late(why), Some(pod)) => {
            let log = api.failure_log_line(&pod.name).await.map(|line| format!(". From its log: {line}"));
            Err(RestartOutcome::Failed(why + &log.unwrap_or_default()))
        }
        (PodVerdict::Unknown(why) | PodVerdict::Fails(why) | PodVerdict::Late(why), _) => {
            Err(RestartOutcome::Untested(why))
        }
    }
}

fn untested(error: impl std::fmt::Display) -> RestartOutcome {
    RestartOutcome::Untested(error.to_string())
}
