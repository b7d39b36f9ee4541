//! Idle pods that keep the addresses of K3s' load balancers while their own pods are replaced.
//!
//! A node is in the status of a Service of type LoadBalancer while it has a ready pod with that Service's labels
//! (`pkg/cloudprovider/servicelb.go` of K3s). kube-proxy serves every address in that status by itself. So any pod with these
//! labels keeps the Ingress routes available, and it needs no port.

use belay_facts::{Digest, ImageName};
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt as _;
use kube::api::ListParams;

use crate::{Api, ClusterError, Read, SpareOwner, SpareState, canary_pod};

const SERVICE_LABELS: [&str; 2] = ["svccontroller.k3s.cattle.io/svcname", "svccontroller.k3s.cattle.io/svcnamespace"];
/// The maximum number of pods to start. A cluster that would need more has other nodes that serve its Ingress routes.
const MAX_PODS: usize = 32;

impl Api {
    /// Creates the missing pods, and returns the state of each. A pod that runs one of the `new_images`
    /// has already been replaced, and gets no spare.
    pub async fn start_spare_balancers(
        &self,
        owner: &SpareOwner,
        idle_image: &str,
        new_images: &[String],
    ) -> Result<Vec<SpareState>, ClusterError> {
        let [service, _] = SERVICE_LABELS;
        let pods = self
            .pages(Read::Pods, &self.pods_of_kube_system(), &ListParams::default().labels(service).match_any())
            .await?;
        let mut states = Vec::new();
        for wanted in spares(&pods, &owner.turn, idle_image, new_images) {
            states.push(match pods.iter().find(|pod| pod.name_any() == wanted.name_any()) {
                Some(pod) => SpareState::of(pod),
                None => SpareState::of(&self.create_spare(wanted, owner).await?),
            });
        }
        Ok(states)
    }
}

fn spares(pods: &[Pod], name_suffix: &str, idle_image: &str, new_images: &[String]) -> Vec<Pod> {
    pods.iter().filter_map(|pod| spare_for(pod, name_suffix, idle_image, new_images)).take(MAX_PODS).collect()
}

/// The spare for one ServiceLB pod. `None` if that pod is Belay's, is not ready, or has already been replaced.
fn spare_for(pod: &Pod, name_suffix: &str, idle_image: &str, new_images: &[String]) -> Option<Pod> {
    if canary_pod::is_of_belay(pod) || !canary_pod::progress(pod).ready {
        return None;
    }
    let spec = pod.spec.as_ref()?;
    let image = ImageName::parse(spec.containers.first()?.image.as_ref()?)?.to_string();
    if new_images.contains(&image) {
        return None;
    }
    let node = spec.node_name.as_ref()?;
    let name = format!("belay-lb-{name_suffix}-{}", Digest::of(pod.name_any().as_bytes()).short(6));
    // A quota may demand limits.
    let [_, with_limits, _] = canary_pod::resources();
    let mut spare = canary_pod::manifest(&name, node, idle_image, &with_limits).ok()?;
    // Only the labels that name the Service are copied. With all labels, the DaemonSet would adopt the pod.
    for label in SERVICE_LABELS {
        spare.labels_mut().insert(label.to_owned(), pod.labels().get(label)?.clone());
    }
    let spare_spec = spare.spec.as_mut()?;
    spare_spec.node_name = Some(node.clone());
    spare_spec.node_selector = None;
    Some(spare)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn each_balancer_that_will_be_replaced_gets_a_pod_with_the_labels_of_its_service_only() {
        let balancer = |node: &str, tag: &str, ready: &str| -> Pod {
            let labels =
                json!({ "app": "svclb-traefik", SERVICE_LABELS[0]: "traefik", SERVICE_LABELS[1]: "kube-system" });
            let spec = json!({ "nodeName": node, "containers": [{ "name": "lb", "image": format!("rancher/klipper-lb:{tag}") }] });
            let status = json!({ "conditions": [{ "type": "Ready", "status": ready }] });
            serde_json::from_value(
                json!({ "metadata": { "name": node, "labels": labels }, "spec": spec, "status": status }),
            )
            .unwrap()
        };
        let pods = [balancer("old", "1", "True"), balancer("new", "2", "True"), balancer("off", "1", "False")];
        let made = spares(&pods, "r1", "pause:1", &["docker.io/rancher/klipper-lb:2".to_owned()]);
        let [spare] = made.as_slice() else { panic!("{made:?}") };
        assert_eq!(spare.spec.as_ref().unwrap().node_name.as_deref(), Some("old"));
        assert_eq!((spare.labels()[SERVICE_LABELS[0]].as_str(), spare.labels().get("app")), ("traefik", None));
    }
}
