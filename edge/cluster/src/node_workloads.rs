//! Counts the pods of one node by their controllers, so that a health check can compare them before and after that node's upgrade.

use std::collections::BTreeMap;

use belay_facts::{NodePod, Workload};
use belay_vitals::{PodLife, SHORT_LIVED_KINDS};
use k8s_openapi::api::core::v1::Pod;
use kube::core::DynamicObject;

use crate::pods::{has_ended, on_node, pod_facts};
use crate::{Api, ClusterError, Read, canary_pod};

/// The owner kinds that report their own ready counts, and `Pod` for pods without an owner.
const BUILT_IN_KINDS: [&str; 4] = ["Deployment", "StatefulSet", "DaemonSet", "Pod"];
/// The workload kind that represents a Longhorn volume.
pub const VOLUME: &str = "Volume";

impl Api {
    /// The workloads that have pods on `node`, as [`workloads_of_pods`] counts them.
    ///
    /// # Errors
    /// If the pods could not be listed.
    pub async fn node_workloads(&self, node: &str) -> Result<Vec<Workload>, ClusterError> {
        let pods = self.users_pods(node).await?;
        Ok(workloads_of_pods(&pods.iter().map(|pod| pod_facts(pod, &BTreeMap::new())).collect::<Vec<_>>()))
    }

    /// What [`Api::workloads`] does not count: the pods on `node` that an operator owns, and Longhorn's volumes.
    ///
    /// # Errors
    /// If one of them could not be listed.
    pub async fn operated_workloads(&self, node: &str) -> Result<Vec<Workload>, ClusterError> {
        let (mut workloads, volumes) =
            tokio::try_join!(self.node_workloads(node), self.custom_objects("longhorn.io", "v1beta2", VOLUME))?;
        workloads.retain(|workload| BUILT_IN_KINDS.iter().chain(&SHORT_LIVED_KINDS).all(|kind| *kind != workload.kind));
        workloads.extend(volumes.iter().filter_map(volume_in_use));
        Ok(workloads)
    }

    /// The progress of each replica that Longhorn is rebuilding, in percent.
    ///
    /// # Errors
    /// If Longhorn's engines could not be listed.
    pub async fn rebuilds(&self) -> Result<Vec<(String, u64)>, ClusterError> {
        Ok(self.custom_objects("longhorn.io", "v1beta2", "Engine").await?.iter().flat_map(rebuilds_of).collect())
    }

    /// The pods on `node`, so that a later list shows which of them were restarted or replaced.
    ///
    /// # Errors
    /// If the pods could not be listed.
    pub async fn pod_lives(&self, node: &str) -> Result<Vec<PodLife>, ClusterError> {
        Ok(self.users_pods(node).await?.iter().map(life).collect())
    }

    /// The pods on `node`, without those that are being deleted and Belay's own.
    async fn users_pods(&self, node: &str) -> Result<Vec<Pod>, ClusterError> {
        let mut pods = self.pages(Read::Pods, &kube::Api::<Pod>::all(self.client.clone()), &on_node(node)).await?;
        pods.retain(|pod| {
            !has_ended(pod) && pod.metadata.deletion_timestamp.is_none() && !canary_pod::is_of_belay(pod)
        });
        Ok(pods)
    }
}

/// A Longhorn volume as a workload; `None` if it is detached and not faulted. It is ready if it has all its replicas.
fn volume_in_use(volume: &DynamicObject) -> Option<Workload> {
    let status = volume.data.get("status")?;
    let robustness = status.get("robustness")?;
    if status.get("state")? == "detached" && robustness != "faulted" {
        return None;
    }
    Some(Workload {
        kind: VOLUME.to_owned(),
        namespace: volume.metadata.namespace.clone()?,
        name: volume.metadata.name.clone()?,
        desired: 1,
        ready: u32::from(robustness == "healthy"),
        images: Vec::new(),
    })
}

fn rebuilds_of(engine: &DynamicObject) -> Vec<(String, u64)> {
    let replicas = engine.data.pointer("/status/rebuildStatus").and_then(|all| all.as_object()).into_iter().flatten();
    let name = engine.metadata.name.as_deref().unwrap_or_default();
    replicas.filter_map(|(at, rebuild)| Some((format!("{name} at {at}"), rebuild.get("progress")?.as_u64()?))).collect()
}

fn life(pod: &Pod) -> PodLife {
    let facts = pod_facts(pod, &BTreeMap::new());
    let owner = facts.owner.as_deref().and_then(|owner| owner.split_once(' '));
    PodLife {
        workload: owner.map_or_else(String::new, |(kind, name)| format!("{kind} {}/{name}", facts.namespace)),
        created: pod.metadata.creation_timestamp.as_ref().map(|at| at.0),
        pod: format!("{}/{}", facts.namespace, facts.name),
        uid: facts.uid,
        restarts: facts.restarts,
    }
}

/// Counts the pods of a node by their controllers. The desired count is the current count, because the scheduler decides how many
/// of a Deployment's pods a node has. A pod without a controller is its own workload.
#[must_use]
pub fn workloads_of_pods(pods: &[NodePod]) -> Vec<Workload> {
    let mut counts: BTreeMap<(&str, &str, &str), (u32, u32)> = BTreeMap::new();
    for pod in pods {
        let owner = pod.owner.as_deref().and_then(|owner| owner.split_once(' '));
        let (kind, name) = owner.unwrap_or(("Pod", &pod.name));
        let (desired, ready) = counts.entry((kind, &pod.namespace, name)).or_default();
        *desired += 1;
        *ready += u32::from(pod.ready);
    }
    let workload = |((kind, namespace, name), (desired, ready)): ((&str, &str, &str), _)| Workload {
        kind: kind.to_owned(),
        namespace: namespace.to_owned(),
        name: name.to_owned(),
        desired,
        ready,
        images: Vec::new(),
    };
    counts.into_iter().map(workload).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_pods_of_a_node_are_counted_by_their_controllers() {
        let pod = |name: &str, owner: Option<&str>, ready: bool| NodePod {
            namespace: "shop".into(),
            name: name.into(),
            owner: owner.map(str::to_owned),
            ready,
            ..NodePod::default()
        };
        let pods = [
            pod("web-1", Some("Deployment web"), true),
            pod("web-2", Some("Deployment web"), false),
            pod("alone", None, true),
        ];
        let found = workloads_of_pods(&pods);
        let found: Vec<_> = found.iter().map(|w| (w.kind.as_str(), w.name.as_str(), w.desired, w.ready)).collect();
        assert_eq!(found, [("Deployment", "web", 2, 1), ("Pod", "alone", 1, 1)]);
    }

    #[test]
    fn a_lost_volume_is_not_ready_and_a_rebuild_shows_its_progress() {
        let object = |status| -> DynamicObject {
            serde_json::from_value(
                serde_json::json!({ "metadata": { "name": "v", "namespace": "l" }, "status": status }),
            )
            .unwrap()
        };
        let ready = |state: &str, robustness: &str| {
            volume_in_use(&object(serde_json::json!({ "state": state, "robustness": robustness }))).map(|it| it.ready)
        };
        assert_eq!([ready("attached", "healthy"), ready("detached", "unknown")], [Some(1), None]);
        assert_eq!(
            [ready("attached", "degraded"), ready("detached", "faulted"), ready("attaching", "unknown")],
            [Some(0); 3]
        );
        let engine = object(serde_json::json!({ "rebuildStatus": { "tcp://10.42.1.7:10000": { "progress": 41 } } }));
        assert_eq!(rebuilds_of(&engine), [("v at tcp://10.42.1.7:10000".to_owned(), 41)]);
    }
}
