//! Runs a canary pod: a pod that does nothing, and so verifies only that a node can start pods.

use std::time::Duration;

use k8s_openapi::api::core::v1::Pod;
use kube::api::{DeleteParams, PostParams};
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep, timeout_at};

use crate::canary_volume::mount_volume;
use crate::{Api, CanaryTime, ClusterError, canary_pod};

/// The interval at which the state of the pod is read.
const POLL: Duration = Duration::from_millis(100);
/// How long the API may take to report why the pod has not started.
const REASON_TIMEOUT: Duration = Duration::from_secs(3);
/// How long the kubelet may take to stop the pod. After that the pod is deleted without waiting for the kubelet.
const STOP_TIMEOUT: Duration = Duration::from_secs(5);
/// How long the pod may then take to disappear from the API.
const DELETE_TIMEOUT: Duration = Duration::from_secs(5);

/// The progress of a canary pod. Each step verifies another component: the scheduler, then the kubelet and containerd with its
/// network, and finally the path from the API server through the kubelet to the runtime, which is needed to read the pod's log.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CanaryOutcome {
    pub scheduled: bool,
    pub running: bool,
    pub ready: bool,
    /// The log of the pod could be read.
    pub answered: bool,
    /// The pod was deleted and no longer exists.
    pub gone: bool,
    /// What the pod was waiting for, or what went wrong; empty if all steps succeeded.
    pub message: String,
}

impl Api {
    /// Starts the pod `kube-system/belay-canary-<run>` on `node` from an image that is already there, waits until it is
    /// ready and its log can be read, and deletes it. A pod that an earlier attempt left is deleted first. `within`
    /// limits the start; each deletion may take another 10 s. Failures are reported in the outcome, not as an error.
    pub async fn canary_pod(&self, run: &str, node: &str, image: &str, within: Duration) -> CanaryOutcome {
        let canary = (run, CanaryTime::BeforeStop);
        let outcome = self.start_canary(canary, node, image, within).await;
        self.end_canary(canary, outcome).await
    }

    /// The first half of [`Self::canary_pod`]: starts the pod, and waits until its log can be read or the pod has
    /// failed.
    pub async fn start_canary(
        &self,
        canary: (&str, CanaryTime),
        node: &str,
        image: &str,
        within: Duration,
    ) -> CanaryOutcome {
        self.start_canary_named(&canary_pod::name(canary), (node, image), None, within).await
    }

    /// With a storage `class`, the pod mounts a new volume of it.
    pub(crate) async fn start_canary_named(
        &self,
        name: &str,
        node_and_image: (&str, &str),
        class: Option<&str>,
        within: Duration,
    ) -> CanaryOutcome {
        let mut outcome = CanaryOutcome::default();
        if let Err(error) = self.remove_canary(name).await {
            outcome.message = error.to_string();
            return outcome;
        }
        let deadline = Instant::now() + within;
        if timeout_at(deadline, self.watch_canary(name, node_and_image, class, &mut outcome)).await.is_err() {
            let reason = tokio::time::timeout(REASON_TIMEOUT, self.kubelet_reason(name)).await.ok().flatten();
            let last = reason.map_or_else(
                || outcome.message.clone(),
                |reason| format!("{}; the kubelet reports: {reason}", outcome.message),
            );
            outcome.message = format!("timed out after {}: {last}", belay_facts::Span::from(within));
        }
        outcome
    }

    /// The second half of [`Self::canary_pod`]: deletes the pod, and waits until it is gone. It is separate because the
    /// kubelet takes longer to stop a pod than to start one.
    pub async fn end_canary(&self, canary: (&str, CanaryTime), mut outcome: CanaryOutcome) -> CanaryOutcome {
        match self.remove_canary(&canary_pod::name(canary)).await {
            Ok(_) => outcome.gone = true,
            Err(error) if outcome.message.is_empty() => outcome.message = error.to_string(),
            Err(error) => outcome.message = format!("{}; then {error}", outcome.message),
        }
        outcome
    }

    /// Creates the pod and follows its progress. Updates `outcome` continuously, so that it is right even if the
    /// caller's deadline ends this.
    async fn watch_canary(
        &self,
        name: &str,
        (node, image): (&str, &str),
        class: Option<&str>,
        outcome: &mut CanaryOutcome,
    ) {
        let pods = self.pods_of_kube_system();
        let action = format!("creating the Pod kube-system/{name}");
        "the API has not responded to the request to create it".clone_into(&mut outcome.message);
        let with_volume = |mut pod: Pod| match class {
            Some(class) => mount_volume(&mut pod, class).map(|()| pod),
            None => Ok(pod),
        };
        // Try again after a refusal: in a cluster that has just started, the default service account may not exist yet.
        for resources in canary_pod::resources().iter().cycle() {
            let manifest = match canary_pod::manifest(name, node, image, resources).and_then(with_volume) {
                Ok(manifest) => manifest,
                Err(error) => {
                    outcome.message = format!("{action}: {error}");
                    return;
                }
            };
            match self.ask(&action, pods.create(&PostParams::default(), &manifest)).await {
                // With 409 the pod exists already: an earlier attempt succeeded, but its answer was lost.
                Ok(_) | Err(ClusterError::Status { status: 409, .. }) => break,
                Err(error) => outcome.message = error.to_string(),
            }
            sleep(POLL).await;
        }
        "its state has not been read yet".clone_into(&mut outcome.message);
        let action = format!("reading the Pod kube-system/{name}");
        loop {
            match self.ask(&action, pods.get(name)).await {
                Ok(pod) => {
                    let progress = canary_pod::progress(&pod);
                    outcome.scheduled |= progress.scheduled;
                    outcome.running |= progress.running;
                    outcome.ready |= progress.ready;
                    outcome.message = progress.message;
                    if progress.failed {
                        return;
                    }
                    if progress.ready {
                        match self.canary_log(name).await {
                            Ok(()) => {
                                outcome.answered = true;
                                outcome.message.clear();
                                return;
                            }
                            Err(error) => outcome.message = error.to_string(),
                        }
                    }
                }
                Err(error) => outcome.message = error.to_string(),
            }
            sleep(POLL).await;
        }
    }

    async fn canary_log(&self, name: &str) -> Result<(), ClusterError> {
        let action = format!("reading the log of the Pod kube-system/{name}");
        let path = format!("/api/v1/namespaces/kube-system/pods/{name}/log?tailLines=1");
        let (status, text) = self.get(&action, &path, 64 * 1024).await?;
        if status.is_success() { Ok(()) } else { Err(ClusterError::of_status(&action, status.as_u16(), &text)) }
    }

    /// Deletes the pod, and returns whether it existed. With a grace period of one second, the object disappears only
    /// after the kubelet has stopped the container. If the kubelet does not do that in time, the object is deleted
    /// without it. This works for any pod in `kube-system`, so spare pods are removed with it too.
    pub(crate) async fn remove_canary(&self, name: &str) -> Result<bool, ClusterError> {
        let pods = self.pods_of_kube_system();
        let action = format!("deleting the Pod kube-system/{name}");
        let grace = |seconds| DeleteParams::background().grace_period(seconds);
        if self.ask_for(&action, pods.delete(name, &grace(1))).await?.is_none() {
            return Ok(false);
        }
        if self.wait_until_gone(&pods, name, STOP_TIMEOUT).await.is_err() {
            self.ask_for(&action, pods.delete(name, &grace(0))).await?;
            self.wait_until_gone(&pods, name, DELETE_TIMEOUT).await?;
        }
        Ok(true)
    }

    pub(crate) async fn wait_until_gone(
        &self,
        pods: &kube::Api<Pod>,
        name: &str,
        within: Duration,
    ) -> Result<(), ClusterError> {
        let action = format!("waiting until the Pod kube-system/{name} is gone");
        let deadline = Instant::now() + within;
        loop {
            match timeout_at(deadline, self.ask_for(&action, pods.get_metadata_opt(name))).await {
                Ok(Ok(None | Some(None))) => return Ok(()),
                Ok(_) if Instant::now() < deadline => sleep(POLL).await,
                Ok(Err(error)) => return Err(error),
                Ok(Ok(Some(Some(_)))) | Err(_) => {
                    return Err(ClusterError::Timeout { asking: action, within: within.into() });
                }
            }
        }
    }

    pub(crate) fn pods_of_kube_system(&self) -> kube::Api<Pod> {
        kube::Api::namespaced(self.client.clone(), "kube-system")
    }
}
