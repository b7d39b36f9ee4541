//! The name and manifest of the canary pod, which verifies that a node can start pods, and the startup progress of any pod.

use k8s_openapi::api::core::v1::{ContainerStatus, Pod};
use serde_json::{Value, json};

/// The label that says who created the pod.
pub(crate) const MANAGED_BY: &str = "app.kubernetes.io/managed-by";

/// Tells the two canaries of a run apart. The kubelet may still be stopping the first when the second is created, so
/// they need different names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CanaryTime {
    BeforeStop,
    AfterStart,
}

impl CanaryTime {
    pub(crate) const ALL: [Self; 2] = [Self::BeforeStop, Self::AfterStart];
}

/// The name of the pod. It contains the id of the run, so that a leftover pod can be assigned to its run. For an
/// agent, `run` is what [`crate::agent_run`] returns.
pub(crate) fn name((run, when): (&str, CanaryTime)) -> String {
    match when {
        CanaryTime::BeforeStop => format!("belay-canary-{run}"),
        CanaryTime::AfterStart => format!("belay-canary-{run}-after"),
    }
}

/// The resource settings to try, in order, until the cluster admits the pod. A quota may require limits. A LimitRange may require
/// larger requests, and fills in its defaults if the pod has none.
pub(crate) fn resources() -> [Value; 3] {
    let minimal = json!({ "cpu": "1m", "memory": "4Mi" });
    [
        json!({ "requests": minimal }),
        json!({ "requests": minimal, "limits": { "cpu": "100m", "memory": "32Mi" } }),
        json!({}),
    ]
}

/// The canary pod. The scheduler must place it on this node, whatever taints the node has. It uses an image that is on the node,
/// has no permissions and needs almost no resources. It meets the restricted Pod Security Standard, so that admission policies
/// accept it.
pub(crate) fn manifest(name: &str, node: &str, image: &str, resources: &Value) -> serde_json::Result<Pod> {
    serde_json::from_value(json!({
        "metadata": {
            "name": name,
            "labels": { MANAGED_BY: "belay", "app.kubernetes.io/component": "canary" },
        },
        "spec": {
            "restartPolicy": "Never",
            "terminationGracePeriodSeconds": 0,
            "automountServiceAccountToken": false,
            "enableServiceLinks": false,
            "nodeSelector": { "kubernetes.io/hostname": node },
            "tolerations": [{ "operator": "Exists" }],
            "securityContext": {
                "runAsNonRoot": true, "runAsUser": 65535, "runAsGroup": 65535,
                "seccompProfile": { "type": "RuntimeDefault" },
            },
            "containers": [{
                "name": "canary",
                "image": image,
                "imagePullPolicy": "Never",
                "resources": resources,
                "securityContext": { "allowPrivilegeEscalation": false, "capabilities": { "drop": ["ALL"] } },
            }],
        },
    }))
}

/// Whether Belay created this pod.
pub(crate) fn is_of_belay(pod: &Pod) -> bool {
    pod.metadata.labels.iter().flatten().any(|(label, value)| label == MANAGED_BY && value == "belay")
}

/// The progress of the pod, and the best explanation of what it is waiting for.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Progress {
    pub(crate) scheduled: bool,
    pub(crate) running: bool,
    pub(crate) ready: bool,
    /// It can never become ready: the image is missing, or the container has ended.
    pub(crate) failed: bool,
    pub(crate) message: String,
}

pub(crate) fn progress(pod: &Pod) -> Progress {
    let status = pod.status.clone().unwrap_or_default();
    let condition = |kind: &str| status.conditions.iter().flatten().find(|condition| condition.type_ == kind);
    let is_true = |kind: &str| condition(kind).is_some_and(|condition| condition.status == "True");
    let phase = status.phase.as_deref().unwrap_or_default();
    let container = status.container_statuses.iter().flatten().next();
    let waiting = container.and_then(|c| c.state.as_ref()).and_then(|state| state.waiting.as_ref());
    let waiting_for = waiting.and_then(|waiting| waiting.reason.as_deref()).unwrap_or_default();
    let scheduled = is_true("PodScheduled");
    let message = end_of_container(container)
        .or_else(|| waiting.map(|waiting| explanation(waiting.reason.as_ref(), waiting.message.as_ref())))
        .or_else(|| match condition("PodScheduled") {
            Some(c) if !scheduled => Some(explanation(c.reason.as_ref(), c.message.as_ref())),
            _ => None,
        })
        .or_else(|| status.message.clone())
        .unwrap_or_default();
    Progress {
        scheduled,
        running: phase == "Running",
        ready: is_true("Ready"),
        failed: matches!(phase, "Failed" | "Succeeded")
            || matches!(waiting_for, "ErrImageNeverPull" | "InvalidImageName"),
        message,
    }
}

fn end_of_container(container: Option<&ContainerStatus>) -> Option<String> {
    let ended = container?.state.as_ref()?.terminated.as_ref()?;
    let reason = explanation(ended.reason.as_ref(), ended.message.as_ref());
    Some(format!("the container exited with code {}: {reason}", ended.exit_code))
}

fn explanation(reason: Option<&String>, message: Option<&String>) -> String {
    let parts: Vec<&str> =
        [reason, message].into_iter().flatten().map(String::as_str).filter(|s| !s.is_empty()).collect();
    parts.join(": ")
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;

    fn at(status: Value) -> Progress {
        progress(&serde_json::from_value(json!({ "status": status })).unwrap())
    }

    #[test]
    fn the_scheduler_must_place_the_pod_and_no_image_is_pulled() {
        let pod =
            manifest(&name(("2026-11-23-3fa9", CanaryTime::AfterStart)), "n1", "pause:3.6", &resources()[0]).unwrap();
        let spec = pod.spec.unwrap();
        assert_eq!(pod.metadata.name.as_deref(), Some("belay-canary-2026-11-23-3fa9-after"));
        assert_eq!(spec.node_name, None);
        assert_eq!(spec.node_selector.unwrap()["kubernetes.io/hostname"], "n1");
        assert_eq!(spec.automount_service_account_token, Some(false));
        assert_eq!(spec.containers[0].image_pull_policy.as_deref(), Some("Never"));
        assert_eq!(spec.tolerations.unwrap()[0].operator.as_deref(), Some("Exists"));
    }

    #[test]
    fn the_reason_of_the_scheduler_is_reported() {
        let progress = at(json!({ "phase": "Pending", "conditions": [
            { "type": "PodScheduled", "status": "False", "reason": "Unschedulable", "message": "0/1 nodes are available" }] }));
        assert!(!progress.scheduled && !progress.failed);
        assert_eq!(progress.message, "Unschedulable: 0/1 nodes are available");
    }

    #[test]
    fn a_missing_image_is_final() {
        let progress = at(json!({ "phase": "Pending", "conditions": [{ "type": "PodScheduled", "status": "True" }],
            "containerStatuses": [{ "name": "canary", "image": "", "imageID": "", "ready": false, "restartCount": 0,
                "state": { "waiting": { "reason": "ErrImageNeverPull", "message": "not present" } } }] }));
        assert!(progress.scheduled && progress.failed);
        assert_eq!(progress.message, "ErrImageNeverPull: not present");
    }

    #[test]
    fn the_end_of_the_container_is_final() {
        let progress = at(json!({ "phase": "Failed", "conditions": [{ "type": "PodScheduled", "status": "True" }],
            "containerStatuses": [{ "name": "canary", "image": "", "imageID": "", "ready": false, "restartCount": 0,
                "state": { "terminated": { "exitCode": 128, "reason": "StartError" } } }] }));
        assert!(progress.failed && !progress.running);
        assert_eq!(progress.message, "the container exited with code 128: StartError");
    }

    #[test]
    fn a_running_and_ready_pod_is_recognised() {
        let progress = at(json!({ "phase": "Running", "conditions": [
            { "type": "PodScheduled", "status": "True" }, { "type": "Ready", "status": "True" }] }));
        assert!(progress.scheduled && progress.running && progress.ready && !progress.failed);
    }
}
