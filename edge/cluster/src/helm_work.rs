//! Detects whether a Helm operation is in progress.

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::ResourceExt as _;

use crate::helm_records::Revision;
use crate::{Api, ClusterError};

/// Helm times out after five minutes by default. Anything older was left by a dead node or a killed Helm, and would never finish.
const MAX_HELM_DURATION: SignedDuration = SignedDuration::from_mins(6);
/// A pod that has not started after this time is stuck.
const STARTS_WITHIN: SignedDuration = SignedDuration::from_secs(30);

impl Api {
    /// What Helm is working on, as a clause. A job that is waiting between two attempts does not count.
    pub async fn helm_work(&self, now: Timestamp) -> Result<Option<String>, ClusterError> {
        let revisions = self.helm_revisions().await?;
        Ok(work(&self.pods_of_chart_jobs().await?, &revisions, now))
    }

    /// Whether Helm is running in one of K3s' jobs, regardless of its records.
    pub async fn has_working_helm_pod(&self, now: Timestamp) -> Result<bool, ClusterError> {
        Ok(work(&self.pods_of_chart_jobs().await?, &[], now).is_some())
    }
}

fn work(pods: &[Pod], revisions: &[Revision], now: Timestamp) -> Option<String> {
    let is_recent =
        |time: &Option<Time>, limit| time.as_ref().is_some_and(|time| now.duration_since(time.0).abs() < limit);
    let is_running_helm = |pod: &&Pod| {
        let Some(status) = &pod.status else { return false };
        let mut running =
            status.container_statuses.iter().flatten().filter_map(|it| it.state.as_ref()?.running.as_ref());
        running.any(|it| is_recent(&it.started_at, MAX_HELM_DURATION))
            || status.phase.as_deref() == Some("Pending") && is_recent(&pod.metadata.creation_timestamp, STARTS_WITHIN)
    };
    let in_pod = pods
        .iter()
        .find(is_running_helm)
        .map(|pod| format!("Helm is running in pod {}/{}", pod.namespace().unwrap_or_default(), pod.name_any()));
    let pending = revisions
        .iter()
        .filter(|it| it.status.starts_with("pending-") && is_recent(&it.secret.creation_timestamp, MAX_HELM_DURATION))
        .find(|it| !pods.iter().any(|pod| succeeded_after(pod, it)));
    in_pod.or(pending.map(|it| format!("Helm release {}/{} has the status {}", it.namespace, it.release, it.status)))
}

/// Whether this pod of a job is for the revision's release, and succeeded after the revision began. K3s replaces a running job
/// when it upgrades, and the next one can skip the release. The record then stays pending, although no Helm is running.
/// A container that has failed is about to run again.
fn succeeded_after(pod: &Pod, revision: &Revision) -> bool {
    let env = || pod.spec.iter().flat_map(|it| &it.containers).flat_map(|it| it.env.iter().flatten());
    let has_variable = |name: &str, value: &str| env().any(|it| it.name == name && it.value.as_deref() == Some(value));
    let containers = pod.status.iter().flat_map(|it| it.container_statuses.iter().flatten());
    let mut ends = containers.filter_map(|it| it.state.as_ref()?.terminated.as_ref()?.finished_at.as_ref());
    pod.status.as_ref().and_then(|it| it.phase.as_deref()) == Some("Succeeded")
        && has_variable("NAME", &revision.release)
        && has_variable("TARGET_NAMESPACE", &revision.namespace)
        && revision.secret.creation_timestamp.as_ref().is_some_and(|began| ends.any(|end| end > began))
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
        assert_eq!(work(&running, &pending, began + MAX_HELM_DURATION), None);
    }

    #[test]
    fn a_pending_record_is_abandoned_once_the_job_of_its_release_has_succeeded() {
        let began: Timestamp = "2026-12-28T02:00:00Z".parse().unwrap();
        let second = SignedDuration::from_secs(1);
        let mut pending = [Revision {
            namespace: "shop".into(),
            release: "web".into(),
            status: "pending-upgrade".into(),
            ..Revision::default()
        }];
        pending[0].secret.creation_timestamp = Some(Time(began));
        let works_after_job = |namespace: &str, release: &str, phase: &str, finished: Timestamp| {
            let env = json!([{ "name": "NAME", "value": release }, { "name": "TARGET_NAMESPACE", "value": namespace }]);
            let state =
                json!({ "terminated": { "exitCode": i32::from(phase != "Succeeded"), "finishedAt": finished } });
            let helm = json!({ "name": "helm", "image": "", "imageID": "", "ready": false, "restartCount": 0, "state": state });
            let pod = json!({ "spec": { "containers": [{ "name": "helm", "env": env }] }, "status": { "phase": phase, "containerStatuses": [helm] } });
            work(&[serde_json::from_value(pod).unwrap()], &pending, began + second).is_some()
        };
        assert!(!works_after_job("shop", "web", "Succeeded", began + second));
        assert!(works_after_job("shop", "web", "Succeeded", began - second), "somebody ran Helm after the job");
        assert!(works_after_job("shop", "web", "Running", began + second), "the job tries again");
        assert!(works_after_job("shop", "db", "Succeeded", began + second));
        assert!(works_after_job("staging", "web", "Succeeded", began + second));
    }
}
