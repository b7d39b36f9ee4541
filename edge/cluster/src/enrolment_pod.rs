//! The privileged pod that runs a script on a node to which Belay cannot log in yet.

use std::time::{Duration, Instant};

use belay_facts::{ImageName, KubeNode};
use belay_policy::Trouble;
use k8s_openapi::api::core::v1::{ConfigMap, Pod};
use kube::ResourceExt as _;
use kube::api::{DeleteParams, ListParams, PostParams};
use serde_json::json;

use crate::{Api, ClusterError};

const BUSYBOX: &str = "rancher/mirrored-library-busybox";
/// The fallback for a K3s without the local-storage add-on, from which Belay otherwise takes the release's tag.
const USUAL_TAG: &str = "1.37.0";
const TIMEOUT: Duration = Duration::from_secs(300);
const POLL_INTERVAL: Duration = Duration::from_millis(500);
const ON_THE_NODE: &str = r#"chroot /host /bin/sh -c "$0" belay "$@" >/dev/termination-log 2>&1"#;

#[derive(Clone, Debug)]
pub struct EnrolmentPod {
    pub node: String,
    pub image: String,
    /// The script and its arguments.
    pub script: Vec<String>,
}

impl Api {
    /// K3s' own busybox image, which its air-gap archives include. Because it runs as root, only the tag is taken from the cluster.
    pub async fn busybox_image(&self, server: &KubeNode) -> Result<String, ClusterError> {
        let maps = kube::Api::<ConfigMap>::namespaced(self.client.clone(), "kube-system");
        let map = self.ask_for("reading the ConfigMap local-path-config", maps.get("local-path-config")).await?;
        Ok(busybox(server, &map.and_then(|map| map.data?.remove("helperPod.yaml")).unwrap_or_default()))
    }

    /// Asks whether the cluster would admit the pod.
    pub async fn try_enrolment_pod(&self, pod: &EnrolmentPod) -> Result<(), Trouble> {
        self.create_enrolment_pod(pod, true).await.map(drop)
    }

    /// Returns what the script has printed, and deletes the pod.
    pub async fn run_enrolment_pod(&self, pod: &EnrolmentPod) -> Result<String, Trouble> {
        let (name, pods) = (self.create_enrolment_pod(pod, false).await?, self.enrolment_pods());
        let began = Instant::now();
        let result = loop {
            let current = self.ask("reading the pod", pods.get(&name)).await;
            if let Some(result) = current.as_ref().ok().and_then(|current| result_of(current, &pod.image)) {
                break result;
            }
            match current {
                Err(error) if error.is_absent() => break Err(Trouble::PodFailed("it was deleted".to_owned())),
                _ if began.elapsed() < TIMEOUT => tokio::time::sleep(POLL_INTERVAL).await,
                Err(error) => break Err(Trouble::NoAnswer(error.to_string())),
                Ok(_) => {
                    let events = format!("k3s kubectl -n kube-system events --for pod/{name}");
                    break Err(Trouble::PodFailed(format!(
                        "it did not finish within {} s; see `{events}`",
                        TIMEOUT.as_secs()
                    )));
                }
            }
        };
        // If this fails, `remove_enrolment_pods` deletes the pod later.
        let _ = self.ask("deleting the pod", pods.delete(&name, &DeleteParams::default().grace_period(0))).await;
        result
    }

    /// Deletes the pods that a killed Belay process left behind.
    pub async fn remove_enrolment_pods(&self) -> Result<(), ClusterError> {
        let enrolment_labels = ListParams::default().labels("app.kubernetes.io/name=belay-enrol");
        let (pods, at_once) = (self.enrolment_pods(), DeleteParams::default().grace_period(0));
        self.ask("deleting the pods belay-enrol-*", pods.delete_collection(&at_once, &enrolment_labels)).await.map(drop)
    }

    async fn create_enrolment_pod(&self, pod: &EnrolmentPod, dry_run: bool) -> Result<String, Trouble> {
        let manifest = manifest(pod).map_err(|error| Trouble::PodFailed(error.to_string()))?;
        let params = PostParams { dry_run, ..PostParams::default() };
        match self.ask("creating the pod", self.enrolment_pods().create(&params, &manifest)).await {
            Ok(created) => Ok(created.name_any()),
            Err(
                ClusterError::Denied { status: 403, message, .. }
                | ClusterError::Status { status: 400 | 422, message, .. },
            ) => Err(Trouble::PodRefused(message)),
            Err(error) => Err(Trouble::NoAnswer(error.to_string())),
        }
    }

    fn enrolment_pods(&self) -> kube::Api<Pod> {
        kube::Api::namespaced(self.client.clone(), "kube-system")
    }
}

fn busybox(server: &KubeNode, helper_pod: &str) -> String {
    let words = helper_pod.split_whitespace().filter(|word| word.contains(BUSYBOX));
    let configured_image = words.filter_map(|word| ImageName::parse(word.trim_matches('"'))).next();
    let registry = server.told.iter().flatten().rfind(|setting| setting.key == "system-default-registry");
    let registry = registry.and_then(|setting| setting.values.last()).filter(|name| !name.is_empty());
    let tag = configured_image.as_ref().map_or(USUAL_TAG, ImageName::tag);
    format!("{}/{BUSYBOX}:{tag}", registry.map_or("docker.io", String::as_str))
}

fn manifest(pod: &EnrolmentPod) -> serde_json::Result<Pod> {
    let words = ["sh", "-c", ON_THE_NODE].into_iter().chain(pod.script.iter().map(String::as_str));
    // The kubelet expands `$(NAME)` in a command, and unescapes `$$` to `$`.
    let command: Vec<String> = words.map(|word| word.replace('$', "$$")).collect();
    serde_json::from_value(json!({
        "metadata": {
            "generateName": "belay-enrol-",
            "labels": { "app.kubernetes.io/managed-by": "belay", "app.kubernetes.io/name": "belay-enrol" },
        },
        "spec": {
            "nodeName": pod.node,
            "restartPolicy": "Never",
            "activeDeadlineSeconds": TIMEOUT.as_secs() + 30,
            "automountServiceAccountToken": false,
            "enableServiceLinks": false,
            "hostNetwork": true,
            "tolerations": [{ "operator": "Exists" }],
            "volumes": [{ "name": "host", "hostPath": { "path": "/" } }],
            "containers": [{
                "name": "enrol",
                "image": pod.image,
                "imagePullPolicy": "IfNotPresent",
                "command": command,
                "securityContext": { "privileged": true, "runAsUser": 0 },
                "volumeMounts": [{ "name": "host", "mountPath": "/host" }],
            }],
        },
    }))
}

/// `None` while the pod may still succeed.
fn result_of(pod: &Pod, image: &str) -> Option<Result<String, Trouble>> {
    let status = pod.status.as_ref()?;
    let container = status.container_statuses.iter().flatten().find(|it| it.name == "enrol");
    let state = container.and_then(|it| it.state.clone()).unwrap_or_default();
    if let Some(ended) = state.terminated {
        return Some(Ok(ended.message.unwrap_or_default()));
    }
    let waiting = state.waiting.unwrap_or_default();
    let (reason, says) = (waiting.reason.unwrap_or_default(), waiting.message.unwrap_or_default());
    if reason.contains("Image") {
        return Some(Err(Trouble::NoImage { image: image.to_owned(), says }));
    }
    let has_failed = status.phase.as_deref() == Some("Failed") || reason.ends_with("Error");
    has_failed.then(|| Err(Trouble::PodFailed(status.message.clone().unwrap_or(says))))
}

#[cfg(test)]
mod tests {
    use belay_facts::ConfigKey;

    use super::*;

    #[test]
    fn the_server_names_the_registry_and_the_cluster_only_the_tag() {
        let helper_pod = "  - image: \"other.example/rancher/mirrored-library-busybox:1.36.1\"\n";
        assert_eq!(busybox(&KubeNode::default(), helper_pod), "docker.io/rancher/mirrored-library-busybox:1.36.1");
        let (key, values) = ("system-default-registry".to_owned(), vec!["nas:5000".to_owned()]);
        let told = Some(vec![ConfigKey { key, values, source: String::new(), line: 0, append: false }]);
        assert_eq!(
            busybox(&KubeNode { told, ..KubeNode::default() }, ""),
            "nas:5000/rancher/mirrored-library-busybox:1.37.0"
        );
    }
}
