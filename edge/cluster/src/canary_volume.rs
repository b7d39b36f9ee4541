//! A canary pod that mounts a new volume. The pod owns the claim, so Kubernetes deletes both together.

use std::time::Duration;

use k8s_openapi::api::core::v1::{PersistentVolume, PersistentVolumeClaim, Pod, VolumeMount};
use kube::ResourceExt as _;
use serde_json::json;
use tokio::time::{Instant, sleep};

use crate::pod_activity::{containers, stuck};
use crate::restart::has_run;
use crate::{Api, ClusterError, Read};

const VOLUME: &str = "data";
const POLL: Duration = Duration::from_millis(500);
/// K3s' provisioner starts a pod to delete a directory.
const REMOVAL_TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Clone, Debug)]
pub struct VolumeFailure {
    pub why: String,
    /// Whether the provisioner is at fault. False if its pod only lacks an image or room on the node.
    pub is_of_provisioner: bool,
}

impl From<ClusterError> for VolumeFailure {
    fn from(error: ClusterError) -> Self {
        Self { why: error.to_string(), is_of_provisioner: true }
    }
}

/// `belay-helper` identifies the volume's directory by this name.
fn pod_name(run: &str) -> String {
    format!("belay-volume-{run}")
}

fn claim_name(run: &str) -> String {
    format!("{}-{VOLUME}", pod_name(run))
}

pub(crate) fn mount_volume(pod: &mut Pod, class: &str) -> serde_json::Result<()> {
    let claim = json!({ "metadata": { "labels": pod.metadata.labels }, "spec": {
        "accessModes": ["ReadWriteOnce"], "storageClassName": class, "resources": { "requests": { "storage": "1Mi" } } } });
    let spec = pod.spec.get_or_insert_default();
    spec.volumes =
        Some(vec![serde_json::from_value(json!({ "name": VOLUME, "ephemeral": { "volumeClaimTemplate": claim } }))?]);
    let mount = VolumeMount { name: VOLUME.to_owned(), mount_path: format!("/{VOLUME}"), ..VolumeMount::default() };
    spec.containers.iter_mut().for_each(|container| container.volume_mounts = Some(vec![mount.clone()]));
    Ok(())
}

impl Api {
    /// Starts the pod, and removes it with its volume.
    pub async fn canary_volume(
        &self,
        run: &str,
        (node, image): (&str, &str),
        class: &str,
        within: Duration,
    ) -> Result<(), VolumeFailure> {
        self.remove_canary_volume(run).await?;
        let outcome = self.start_canary_named(&pod_name(run), (node, image), Some(class), within).await;
        if outcome.ready {
            return Ok(self.remove_canary_volume(run).await.map(drop)?);
        }
        let provisioner_pod = self.provisioner_pod_of(&claim_name(run)).await;
        let failure = match provisioner_pod.as_ref().filter(|pod| !containers(pod).any(has_run)) {
            Some(pod) => {
                let name = format!("kube-system/{}", pod.name_any());
                let why =
                    stuck(pod).map_or_else(|| format!("pod {name} has not started"), |stuck| stuck.describe(&name));
                VolumeFailure { why, is_of_provisioner: false }
            }
            None => {
                let why = self.provisioner_reason(&claim_name(run)).await.unwrap_or(outcome.message);
                VolumeFailure { why, is_of_provisioner: true }
            }
        };
        // The next attempt, or the end of the run, tries again.
        let _ = self.remove_canary_volume(run).await;
        if let Some(provisioner_pod) = provisioner_pod {
            // The provisioner would leave its helper pod behind if K3s were stopped while it is still waiting.
            let _ = self.remove_canary(&provisioner_pod.name_any()).await;
        }
        Err(failure)
    }

    /// The pod with which local-path creates the directory of this claim.
    async fn provisioner_pod_of(&self, claim: &str) -> Option<Pod> {
        let claims = kube::Api::<PersistentVolumeClaim>::namespaced(self.client.clone(), "kube-system");
        let uid = self.ask("reading a claim", claims.get(claim)).await.ok()?.uid()?;
        self.ask("reading a pod", self.pods_of_kube_system().get(&format!("helper-pod-create-pvc-{uid}"))).await.ok()
    }

    /// Waits until the pod, its claim and its volume are gone. Returns whether one of them existed.
    pub async fn remove_canary_volume(&self, run: &str) -> Result<bool, ClusterError> {
        let (claim, deadline) = (claim_name(run), Instant::now() + REMOVAL_TIMEOUT);
        let action = format!("waiting until the claim kube-system/{claim} and its volume are deleted");
        let claims = kube::Api::<PersistentVolumeClaim>::namespaced(self.client.clone(), "kube-system");
        let volumes = kube::Api::<PersistentVolume>::all(self.client.clone());
        let is_bound_to_claim = |it: &PersistentVolume| {
            it.spec.as_ref().and_then(|it| it.claim_ref.as_ref()?.name.as_ref()) == Some(&claim)
        };
        let mut existed = self.remove_canary(&pod_name(run)).await?;
        while self.ask_for(&action, claims.get(&claim)).await?.is_some()
            || self.list_cached(Read::PersistentVolumes, &volumes).await?.iter().any(is_bound_to_claim)
        {
            if Instant::now() >= deadline {
                return Err(ClusterError::Timeout { asking: action, within: REMOVAL_TIMEOUT.into() });
            }
            existed = true;
            sleep(POLL).await;
        }
        Ok(existed)
    }
}
