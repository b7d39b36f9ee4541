//! Starts a copy of a pod, to test whether its application starts without touching the original (ADR 0049).

use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::api::core::v1::{Container, EnvVar, Pod, PodReadinessGate};
use kube::ResourceExt as _;
use kube::api::PostParams;

use crate::lingering_pod::TEMPLATE_HASH_LABEL;
use crate::pod_activity::containers;
use crate::restart::{COPY, RESTART, UNTIL, full_name, owners, until};
use crate::{Api, ApiEndpoint, ClusterError, Ending, OldPod};

/// The kubelet terminates a copy after this time, even if Belay never runs again.
const LIFETIME_SECONDS: i64 = 15 * 60;
/// A copy has no requests to finish.
const GRACE_SECONDS: i64 = 5;
const GONE_WITHIN: Duration = Duration::from_secs(30);

impl Api {
    /// Creates the copy, and returns its `namespace/name`. With `server`, the copy talks only to that API server.
    pub async fn start_copy(
        &self,
        old: &OldPod,
        server: Option<&ApiEndpoint>,
        now: Timestamp,
    ) -> Result<String, ClusterError> {
        let action = format!("creating a copy of the Pod {}", old.pod.name_any());
        let Some(copy) = copy_of(old, server, now) else {
            return Err(ClusterError::Unreadable {
                asking: action,
                why: "its status does not say which image it runs".to_owned(),
            });
        };
        Ok(full_name(&self.ask(&action, self.pods_in(&old.namespace()).create(&PostParams::default(), &copy)).await?))
    }

    /// Waits until the copy is gone, so that its memory is free for the next one.
    pub async fn remove_copy(&self, old: &OldPod, name: &str) -> Result<(), ClusterError> {
        self.end_restarts(Ending::Only(old)).await?;
        let (namespace, name) = name.split_once('/').unwrap_or_default();
        self.wait_until_gone(&self.pods_in(namespace), name, GONE_WITHIN).await
    }
}

/// The copy runs on the original's node, which is sure to have the image. It has the labels of the other pods so that network
/// policies apply, and a readiness gate that keeps it out of their Services.
fn copy_of(old: &OldPod, server: Option<&ApiEndpoint>, now: Timestamp) -> Option<Pod> {
    let template = old.set.spec.clone()?.template?;
    let mut pod = Pod { metadata: template.metadata.unwrap_or_default(), spec: template.spec, status: None };
    // A ReplicaSet ignores a name in its template.
    pod.metadata.name = None;
    pod.metadata.namespace = Some(old.namespace());
    pod.metadata.generate_name = Some(format!("{}-belay-", old.set.name_any()));
    pod.metadata.owner_references = Some(owners(&old.pod, false));
    pod.metadata.finalizers = None;
    pod.labels_mut().remove(TEMPLATE_HASH_LABEL);
    pod.labels_mut().insert(RESTART.to_owned(), COPY.to_owned());
    pod.annotations_mut().insert(UNTIL.to_owned(), until(now));
    let spec = pod.spec.get_or_insert_default();
    spec.node_name = old.pod.spec.as_ref().and_then(|it| it.node_name.clone());
    spec.active_deadline_seconds = Some(LIFETIME_SECONDS);
    spec.termination_grace_period_seconds = Some(GRACE_SECONDS);
    spec.readiness_gates = Some(vec![PodReadinessGate { condition_type: RESTART.to_owned() }]);
    // The kubelet would evict other pods for a critical one.
    spec.priority = None;
    spec.priority_class_name = None;
    for container in spec.containers.iter_mut().chain(spec.init_containers.iter_mut().flatten()) {
        pin_image(container, &old.pod)?;
        // The hook may deregister what the original still serves.
        if let Some(hooks) = &mut container.lifecycle {
            hooks.pre_stop = None;
        }
        if let Some(server) = server {
            set_variable(container, "KUBERNETES_SERVICE_HOST", server.address.clone());
            set_variable(container, "KUBERNETES_SERVICE_PORT", server.port.to_string());
        }
    }
    Some(pod)
}

/// Makes the container use the image ID that the original runs. `None` if its status has none.
///
/// The ID is `NAME@DIGEST` for a pulled image. That of an imported image is known only to its node. Docker puts a scheme in front.
fn pin_image(container: &mut Container, original: &Pod) -> Option<()> {
    let status = containers(original).find(|it| it.name == container.name)?;
    let id = status.image_id.rsplit("://").next().filter(|id| !id.is_empty())?;
    let may_pull = id.contains('@') && container.image_pull_policy.as_deref() != Some("Never");
    container.image = Some(id.to_owned());
    container.image_pull_policy = Some(if may_pull { "IfNotPresent" } else { "Never" }.to_owned());
    Some(())
}

fn set_variable(container: &mut Container, name: &str, value: String) {
    let env = container.env.get_or_insert_default();
    env.retain(|it| it.name != name);
    env.push(EnvVar { name: name.to_owned(), value: Some(value), value_from: None });
}
