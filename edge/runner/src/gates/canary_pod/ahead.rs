use std::time::Duration;

use belay_cluster::{Api, CanaryOutcome, CanaryTime};
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use tokio::time::Instant;

/// How long a canary pod may take from its creation until it answers.
const TIMEOUT: Duration = Duration::from_secs(45);

/// A canary pod that starts in the background before its health check needs it, because a pod takes seconds to start.
///
/// It tests only the kubelet that is running when it is created, so it is not created before its health check could
/// run. If this value is dropped, the pod is no longer watched, and the run removes it when it ends.
pub struct BackgroundCanary {
    pub image: String,
    created: Instant,
    started: Option<oneshot::Receiver<CanaryOutcome>>,
    ended: JoinHandle<CanaryOutcome>,
}

impl BackgroundCanary {
    pub fn begin(api: Api, (run, when): (String, CanaryTime), node: String, image: String) -> Self {
        let (sender, started) = oneshot::channel();
        let image_of_pod = image.clone();
        let ended = tokio::spawn(async move {
            let outcome = api.start_canary((&run, when), &node, &image_of_pod, TIMEOUT).await;
            let _ = sender.send(outcome.clone());
            api.end_canary((&run, when), outcome).await
        });
        Self { image, created: Instant::now(), started: Some(started), ended }
    }

    /// Whether a health check may use the result: it has not been used yet, and is not so old that the node may have changed.
    pub fn is_usable(&self) -> bool {
        !self.is_result_used() && self.created.elapsed() < TIMEOUT
    }

    /// Whether its result was used.
    pub fn is_result_used(&self) -> bool {
        self.started.is_none()
    }

    /// Waits until the pod has answered or failed to. The pod may still exist then.
    pub async fn started(&mut self) -> CanaryOutcome {
        let outcome = match self.started.take() {
            Some(started) => started.await.ok(),
            None => None,
        };
        outcome.unwrap_or_else(|| abandoned(&"its result was already used"))
    }

    /// Waits until the pod is gone.
    pub async fn ended(&mut self) -> CanaryOutcome {
        self.started = None;
        (&mut self.ended).await.unwrap_or_else(|error| abandoned(&error))
    }
}

fn abandoned(why: &dyn std::fmt::Display) -> CanaryOutcome {
    CanaryOutcome { message: format!("it was cancelled: {why}"), ..CanaryOutcome::default() }
}

impl Drop for BackgroundCanary {
    fn drop(&mut self) {
        self.ended.abort();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn answered(ago: Duration) -> BackgroundCanary {
        let (sender, started) = oneshot::channel();
        sender.send(CanaryOutcome { answered: true, ..CanaryOutcome::default() }).unwrap();
        let ended = tokio::spawn(async { CanaryOutcome::default() });
        BackgroundCanary { image: String::new(), created: Instant::now() - ago, started: Some(started), ended }
    }

    /// A server's pod can answer long before its baseline, because the server waits until all agents are staged.
    #[tokio::test]
    async fn a_result_serves_one_gate_and_only_while_it_is_recent() {
        assert!(!answered(TIMEOUT).is_usable());
        let mut recent = answered(Duration::ZERO);
        assert!(recent.is_usable());
        assert!(recent.started().await.answered);
        assert!(!recent.is_usable());
    }
}
