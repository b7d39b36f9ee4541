//! Exchanges CoreDNS' pod for one that still answers for a moment after K3s has ended it (ADR 0035).
//!
//! CoreDNS closes its port at once, and kube-proxy sends it questions for up to a second more. A running pod cannot get a
//! `preStop` hook, and a changed template would end the pod in just that way. So its ReplicaSet is given another pod.

use belay_facts::ImageName;
use k8s_openapi::api::apps::v1::ReplicaSet;
use k8s_openapi::api::core::v1::{Node, Pod, SleepAction};
use kube::ResourceExt as _;
use kube::api::{ListParams, Patch, PatchParams, PostParams};
use serde_json::{Value, json};

use crate::pods::has_ended;
use crate::spare_dns::SERVES;
use crate::{Api, ClusterError, Read, SpareOwner, canary_pod, node_room};

const LINGERS_SECONDS: i64 = 5;
/// The label by which a ReplicaSet knows its pods. The Service does not ask for it.
pub(crate) const HASH: &str = "pod-template-hash";
/// Holds that label's value while the former pod is outside its ReplicaSet.
const FORMER_HASH: &str = "upgrade.belay/former-hash";
/// A ReplicaSet ends the pod that costs less, if two pods have come equally far.
pub(crate) const DELETION_COST: &str = "controller.kubernetes.io/pod-deletion-cost";

impl Api {
    /// Begins the exchange if CoreDNS has one pod with this image. The former pod goes on serving, as a spare pod. If Belay
    /// dies before it has made the twin, the ReplicaSet makes a pod by itself. Returns what stands in the way, if anything.
    pub async fn begin_dns_exchange(
        &self,
        image: &str,
        owner: &SpareOwner,
    ) -> Result<Option<&'static str>, ClusterError> {
        let (pods, asking) = (self.pods_of_kube_system(), "replacing the CoreDNS pod");
        let serving = self.dns_pods().await?;
        let own: Vec<&Pod> = serving.iter().filter(|pod| !canary_pod::is_of_belay(pod)).collect();
        let ([present], false) = (own.as_slice(), serving.iter().any(is_former)) else { return Ok(None) };
        let Some(set) = present.owner_references().iter().find(|it| it.kind == "ReplicaSet") else { return Ok(None) };
        let sets = kube::Api::<ReplicaSet>::namespaced(self.client.clone(), "kube-system");
        let Some(twin) = twin(present, self.ask(asking, sets.get(&set.name)).await?, image) else { return Ok(None) };
        // An admission policy may refuse the pod, and Kubernetes before 1.30 drops the hook.
        let trial = PostParams { dry_run: true, ..PostParams::default() };
        if !lingers(&self.ask(asking, pods.create(&trial, &twin)).await?) {
            return Ok(Some("this Kubernetes version cannot delay a pod's termination"));
        }
        if !self.has_room_beside(present).await? {
            return Ok(Some("a node has no room for two more CoreDNS pods"));
        }
        let mut labels: Value = owner.labels().into_iter().collect();
        merge(&mut labels, [(HASH, Value::Null), (FORMER_HASH, json!(present.labels().get(HASH)))]);
        self.set_labels(present, labels).await?;
        self.ask(asking, pods.create(&PostParams::default(), &twin)).await.map(|_| None)
    }

    /// Removes the former pod once its successor is ready. Returns whether no exchange is open any more.
    pub async fn finish_dns_exchange(&self) -> Result<bool, ClusterError> {
        let serving = self.dns_pods().await?;
        let Some(former) = serving.iter().find(|pod| is_former(pod)) else { return Ok(true) };
        if !serving.iter().any(is_successor) {
            return Ok(false);
        }
        self.retire_spare_dns(&former.name_any()).await?;
        self.remove_canary(&former.name_any()).await.map(|_| true)
    }

    /// Gives the former pod back to its ReplicaSet, unless a successor is ready. The ReplicaSet then ends the successor.
    pub async fn undo_dns_exchange(&self) -> Result<(), ClusterError> {
        let serving = self.dns_pods().await?;
        for former in serving.iter().filter(|pod| is_former(pod) && !serving.iter().any(is_successor)) {
            let mut labels: Value = SpareOwner::LABELS.into_iter().map(|label| (label, Value::Null)).collect();
            merge(&mut labels, [(HASH, json!(former.labels().get(FORMER_HASH))), (FORMER_HASH, Value::Null)]);
            self.set_labels(former, labels).await?;
        }
        Ok(())
    }

    /// Takes a former pod out of the Service, if an exchange has left one. Returns whether there was one.
    pub async fn retire_former_dns(&self) -> Result<bool, ClusterError> {
        match self.dns_pods().await?.iter().find(|pod| is_former(pod)) {
            Some(former) => self.retire_spare_dns(&former.name_any()).await,
            None => Ok(false),
        }
    }

    /// Reads past the cache, which may not yet have what the last call has changed.
    async fn dns_pods(&self) -> Result<Vec<Pod>, ClusterError> {
        let serving = ListParams::default().labels(&format!("{SERVES}=kube-dns"));
        let listed = self.ask("listing the CoreDNS pods", self.pods_of_kube_system().list(&serving)).await?;
        Ok(listed.into_iter().filter(|pod| pod.metadata.deletion_timestamp.is_none() && !has_ended(pod)).collect())
    }

    async fn set_labels(&self, pod: &Pod, labels: Value) -> Result<(), ClusterError> {
        let (name, patch) = (pod.name_any(), Patch::Merge(json!({ "metadata": { "labels": labels } })));
        let (pods, asking) = (self.pods_of_kube_system(), format!("labelling the Pod kube-system/{name}"));
        self.ask(&asking, pods.patch(&name, &PatchParams::default(), &patch)).await.map(drop)
    }

    /// For a moment the ReplicaSet may have a pod of its own beside the twin, on any node. Both have CoreDNS' priority, so
    /// on a full node they would drive a user's pod out.
    async fn has_room_beside(&self, pod: &Pod) -> Result<bool, ClusterError> {
        let all = ListParams::default().match_any();
        let nodes = self.pages(Read::Nodes, &kube::Api::<Node>::all(self.client.clone()), &all).await?;
        let pods = self.pages(Read::Pods, &kube::Api::<Pod>::all(self.client.clone()), &all).await?;
        Ok(node_room::all_can_take(&nodes, &pods, &[pod, pod]))
    }
}

fn merge(labels: &mut Value, more: [(&str, Value); 2]) {
    if let Some(labels) = labels.as_object_mut() {
        labels.extend(more.map(|(label, value)| (label.to_owned(), value)));
    }
}

pub(crate) fn is_former(pod: &Pod) -> bool {
    pod.labels().contains_key(FORMER_HASH)
}

fn is_successor(pod: &Pod) -> bool {
    !canary_pod::is_of_belay(pod) && canary_pod::progress(pod).ready
}

fn lingers(pod: &Pod) -> bool {
    let containers = pod.spec.iter().flat_map(|spec| &spec.containers);
    containers.filter_map(|container| container.lifecycle.as_ref()).any(|hooks| hooks.pre_stop.is_some())
}

/// The pod that the ReplicaSet would make, with the hook, on the node that is sure to have its image.
fn twin(present: &Pod, set: ReplicaSet, image: &str) -> Option<Pod> {
    let name = set.name_any();
    let template = set.spec?.template?;
    let (mut metadata, mut spec) = (template.metadata?, template.spec?);
    let is_replaced = |it: &str| ImageName::parse(it).is_some_and(|it| it.to_string() == image);
    let coredns = spec.containers.iter_mut().find(|container| container.image.as_deref().is_some_and(is_replaced))?;
    coredns.lifecycle.get_or_insert_default().pre_stop.get_or_insert_default().sleep =
        Some(SleepAction { seconds: LINGERS_SECONDS });
    spec.node_name = present.spec.as_ref()?.node_name.clone();
    metadata.generate_name = Some(format!("{name}-"));
    metadata.owner_references = present.metadata.owner_references.clone();
    metadata.annotations.get_or_insert_default().insert(DELETION_COST.to_owned(), "1".to_owned());
    let is_worth_it = canary_pod::progress(present).ready && !lingers(present);
    is_worth_it.then_some(Pod { metadata, spec: Some(spec), status: None })
}

#[cfg(test)]
mod tests {
    use super::*;

    const OLD: &str = "docker.io/rancher/coredns:1";

    fn twin_of(image: &str, lifecycle: &Value) -> Option<Pod> {
        let labels = json!({ SERVES: "kube-dns", HASH: "c4d" });
        let container = json!({ "name": "coredns", "image": image, "lifecycle": lifecycle });
        let set = json!({ "metadata": { "name": "coredns-c4d" }, "spec": { "selector": {},
            "template": { "metadata": { "labels": labels }, "spec": { "containers": [container] } } } });
        let owner = json!({ "apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "coredns-c4d", "uid": "7" });
        let present = json!({ "metadata": { "labels": labels, "ownerReferences": [owner] },
            "spec": { "nodeName": "a1", "containers": [container] },
            "status": { "conditions": [{ "type": "Ready", "status": "True" }] } });
        twin(&serde_json::from_value(present).unwrap(), serde_json::from_value(set).unwrap(), OLD)
    }

    #[test]
    fn the_twin_belongs_to_the_replica_set_and_not_to_belay() {
        let twin = twin_of("rancher/coredns:1", &Value::Null).unwrap();
        assert!(lingers(&twin) && !canary_pod::is_of_belay(&twin));
        assert_eq!((twin.labels()[HASH].as_str(), twin.owner_references()[0].uid.as_str()), ("c4d", "7"));
        assert_eq!(twin.spec.unwrap().node_name.as_deref(), Some("a1"));
    }

    #[test]
    fn a_pod_stays_if_it_is_new_already_or_has_a_hook() {
        assert_eq!(twin_of("rancher/coredns:2", &Value::Null), None);
        assert_eq!(twin_of("rancher/coredns:1", &json!({ "preStop": { "exec": { "command": ["x"] } } })), None);
    }
}
