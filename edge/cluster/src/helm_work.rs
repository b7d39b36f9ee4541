//! Tells whether Helm is in the middle of a release.

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::ResourceExt as _;

use crate::helm_records::Revision;
use crate::{Api, ClusterError};

/// Helm gives up after five minutes by default. What is older is left from a dead node or a killed Helm, and would never end.
const WORKS_FOR: SignedDuration = SignedDuration::from_mins(6);
/// A pod that has not started after this time is stuck.
const STARTS_WITHIN: SignedDuration = SignedDuration::from_secs(30);

impl Api {
    /// What Helm works on, as a clause. A job that pauses between two attempts does not work.
    pub async fn helm_work(&self, now: Timestamp) -> Result<Option<String>, ClusterError> {
        let revisions = self.helm_revisions().await?;
        Ok(work(&self.pods_of_chart_jobs().await?, &revisions, now))
    }

    /// Whether Helm works in one of K3s' jobs, whatever its records say.
    pub async fn has_working_helm_pod(&self, now: Timestamp) -> Result<bool, ClusterError> {
        Ok(work(&self.pods_of_chart_jobs().await?, &[], now).is_some())
    }
}

fn work(pods: &[Pod], revisions: &[Revision], now: Timestamp) -> Option<String> {
    let is_within =
        |time: &Option<Time>, limit| time.as_ref().is_some_and(|time| now.duration_since(time.0).abs() < limit);
    let works = |pod: &&Pod| {
        let Some(status) = &pod.status else { return false };
        let mut running =
            status.container_statuses.iter().flatten().filter_map(|it| it.state.as_ref()?.running.as_ref());
        running.any(|it| is_within(&it.started_at, WORKS_FOR))
            || status.phase.as_deref() == Some("Pending") && is_within(&pod.metadata.creation_timestamp, STARTS_WITHIN)
    };
    let in_pod = pods
        .iter()
        .find(works)
        .map(|pod| format!("Helm is running in pod {}/{}", pod.namespace().unwrap_or_default(), pod.name_any()));
    let pending = revisions
        .iter()
        .find(|it| it.status.starts_with("pending-") && is_within(&it.secret.creation_timestamp, WORKS_FOR));
    in_pod.or(pending.map(|it| format!("Helm release {}/{} has the status {}", it.namespace, it.release, it.status)))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn helm_works_while_a_container_runs_or_a_record_is_pending_but_not_for_ever() {
        let began: Timestamp = "2026-12-28T02:00:00Z".parse().unwrap();
        let pod = |state| -> [Pod; 1] {
            let helm = json!({ "name": "helm", "image": "", "imageID": "", "ready": false, "restartCount": 0, "state": state });
            serde_json::from_value(
                json!([{ "metadata": { "name": "job", "namespace": "a" }, "status": { "containerStatuses": [helm] } }]),
            )
            .unwrap()
        };
        let mut pending = [Revision { status: "pending-upgrade".into(), ..Revision::default() }];
        pending[0].secret.creation_timestamp = Some(Time(began));
        let running = pod(json!({ "running": { "startedAt": began } }));
        assert_eq!(work(&running, &[], began).as_deref(), Some("Helm is running in pod a/job"));
        assert!(work(&[], &pending, began).unwrap().ends_with("has the status pending-upgrade"));
        assert_eq!(work(&pod(json!({ "waiting": { "reason": "CrashLoopBackOff" } })), &[], began), None);
        assert_eq!(work(&running, &pending, began + WORKS_FOR), None);
    }
}
