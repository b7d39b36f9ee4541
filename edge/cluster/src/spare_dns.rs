//! The second CoreDNS pod, which answers while K3s replaces its only one (ADR 0035).

use std::collections::BTreeMap;
use std::time::Duration;

use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use kube::ResourceExt as _;
use kube::api::{ListParams, ObjectMeta, Patch, PatchParams};
use serde_json::json;

use crate::{Api, ClusterError, Read, SpareOwner, SpareState, canary_pod};

/// The label by which the Service `kube-dns` finds its pods.
pub(crate) const DNS_SELECTOR_LABEL: &str = "k8s-app";
/// How long the nodes take to stop sending DNS queries to a pod that has left the Service. Kubernetes does not report when they
/// have, and kube-proxy writes its rules at most once a second.
pub(crate) const ENDPOINT_REMOVAL_DELAY: Duration = Duration::from_secs(3);

/// The name of the pod for this [`SpareOwner::turn`].
#[must_use]
pub fn spare_dns_name(turn: &str) -> String {
    format!("belay-dns-{turn}")
}

impl Api {
    /// Creates the pod unless it exists, and returns its state.
    pub async fn start_spare_dns(&self, owner: &SpareOwner) -> Result<SpareState, ClusterError> {
        let (pods, name) = (self.pods_of_kube_system(), spare_dns_name(&owner.turn));
        let action = format!("starting the Pod kube-system/{name}");
        if let Some(pod) = self.ask_for(&action, pods.get(&name)).await? {
            return Ok(SpareState::of(&pod));
        }
        let deployments = kube::Api::<Deployment>::namespaced(self.client.clone(), "kube-system");
        let deployment = self.ask(&action, deployments.get("coredns")).await?;
        let running =
            self.pages(Read::Pods, &pods, &ListParams::default().labels(DNS_SELECTOR_LABEL).match_any()).await?;
        Ok(match manifest(name, deployment, &running) {
            Ok(pod) => SpareState::of(&self.create_spare(pod, owner).await?),
            Err(why) => SpareState::Impossible(why.to_owned()),
        })
    }

    /// Takes the pod out of the Service, and waits until no node sends it DNS queries. Returns whether it was in the Service.
    pub async fn retire_spare_dns(&self, name: &str) -> Result<bool, ClusterError> {
        let (pods, action) =
            (self.pods_of_kube_system(), format!("removing the Pod kube-system/{name} from the Service"));
        let pod = self.ask_for(&action, pods.get(name)).await?;
        if !pod.is_some_and(|pod| pod.labels().contains_key(DNS_SELECTOR_LABEL)) {
            return Ok(false);
        }
        let remove_label = Patch::Merge(json!({ "metadata": { "labels": { DNS_SELECTOR_LABEL: null } } }));
        self.ask_for(&action, pods.patch(name, &PatchParams::default(), &remove_label)).await?;
        tokio::time::sleep(ENDPOINT_REMOVAL_DELAY).await;
        Ok(true)
    }
}

/// A bare pod from the Deployment's template. It runs on the current pod's node, because only that node is sure to have its image.
///
/// It counts toward the topology spread constraints of the new pod. It therefore has no priority, so that the scheduler can
/// preempt it if necessary, even when Belay is no longer running.
fn manifest(name: String, deployment: Deployment, pods: &[Pod]) -> Result<Pod, &'static str> {
    let template = deployment.spec.map(|spec| spec.template).unwrap_or_default();
    let (labels, mut spec) =
        (template.metadata.and_then(|it| it.labels).unwrap_or_default(), template.spec.unwrap_or_default());
    if spec.priority_class_name.take().is_none() {
        return Err("CoreDNS has no priority class, so a second pod could keep its new one from being scheduled");
    }
    let is_behind_service = |pod: &&Pod| {
        labels.contains_key(DNS_SELECTOR_LABEL)
            && pod.labels().get(DNS_SELECTOR_LABEL) == labels.get(DNS_SELECTOR_LABEL)
    };
    let ready = pods
        .iter()
        .filter(is_behind_service)
        .find(|pod| !canary_pod::is_of_belay(pod) && canary_pod::progress(pod).ready);
    spec.node_name =
        Some(ready.and_then(|pod| pod.spec.as_ref()?.node_name.clone()).ok_or("CoreDNS has no ready pod")?);
    spec.priority = None;
    spec.topology_spread_constraints = None;
    spec.affinity = None;
    for container in &mut spec.containers {
        // The node may have no room for a second pod of the full size.
        let small_requests =
            [("cpu", "1m"), ("memory", "4Mi")].map(|(what, amount)| (what.to_owned(), Quantity(amount.to_owned())));
        container.resources.get_or_insert_default().requests = Some(BTreeMap::from(small_requests));
    }
    let metadata = ObjectMeta { name: Some(name), labels: Some(labels), ..ObjectMeta::default() };
    Ok(Pod { metadata, spec: Some(spec), status: None })
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;

    fn spare(priority: Value) -> Result<Pod, &'static str> {
        let labels = json!({ "k8s-app": "kube-dns" });
        let spread =
            json!([{ "maxSkew": 1, "topologyKey": "kubernetes.io/hostname", "whenUnsatisfiable": "DoNotSchedule" }]);
        let spec = json!({ "priorityClassName": priority, "topologySpreadConstraints": spread,
            "containers": [{ "name": "coredns", "resources": { "requests": { "cpu": "100m" } } }] });
        let deployment =
            json!({ "spec": { "selector": {}, "template": { "metadata": { "labels": labels }, "spec": spec } } });
        let running = json!({ "metadata": { "labels": labels }, "spec": { "nodeName": "a1", "containers": [] },
            "status": { "conditions": [{ "type": "Ready", "status": "True" }] } });
        let running = [serde_json::from_value(running).unwrap()];
        manifest("belay-dns-r1".to_owned(), serde_json::from_value(deployment).unwrap(), &running)
    }

    #[test]
    fn the_spare_pod_serves_beside_the_present_one_and_gives_way_to_the_new_one() {
        let pod = spare(json!("system-cluster-critical")).unwrap();
        assert_eq!(pod.labels()["k8s-app"], "kube-dns");
        let spec = pod.spec.unwrap();
        assert_eq!(spec.node_name.as_deref(), Some("a1"));
        assert_eq!((spec.priority_class_name, spec.topology_spread_constraints), (None, None));
        assert!(spare(Value::Null).unwrap_err().contains("no priority class"));
    }
}
