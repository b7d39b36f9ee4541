//! Whether nodes have room for more pods, based on resource requests. A quantity that cannot be parsed counts as no room.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{Container, Node, Pod, ResourceRequirements};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use kube::ResourceExt as _;

use crate::pods::has_ended;

const SUFFIXES: [(&str, f64); 10] = [
    ("Ki", 1024.0),
    ("Mi", 1_048_576.0),
    ("Gi", 1_073_741_824.0),
    ("Ti", 1_099_511_627_776.0),
    ("m", 1e-3),
    ("k", 1e3),
    ("M", 1e6),
    ("G", 1e9),
    ("T", 1e12),
    ("", 1.0),
];

/// Whether each node has room for all of `more`, in addition to the `pods` that are on it.
pub(crate) fn all_can_take(nodes: &[Node], pods: &[Pod], more: &[&Pod]) -> bool {
    let mut by_node: BTreeMap<&str, Vec<&Pod>> = BTreeMap::new();
    for pod in pods {
        if !has_ended(pod)
            && let Some(node) = pod.spec.as_ref().and_then(|spec| spec.node_name.as_deref())
        {
            by_node.entry(node).or_default().push(pod);
        }
    }
    nodes.iter().all(|node| {
        let node_pods = by_node.get(node.name_any().as_str()).into_iter().flatten().chain(more);
        ["cpu", "memory", "pods"].into_iter().all(|resource| {
            let allocatable =
                node.status.as_ref().and_then(|status| parse_quantity(status.allocatable.as_ref()?.get(resource)?));
            let total: Option<f64> = node_pods.clone().map(|pod| requested(pod, resource)).sum();
            allocatable.zip(total).is_some_and(|(allocatable, total)| total <= allocatable)
        })
    })
}

/// Whether the node has room for every resource that `pod` requests.
pub(crate) fn has_room(node: &Node, node_pods: &[&Pod], pod: &Pod) -> bool {
    let Some(allocatable) = node.status.as_ref().and_then(|status| status.allocatable.as_ref()) else { return true };
    let containers =
        pod.spec.iter().flat_map(|spec| spec.containers.iter().chain(spec.init_containers.iter().flatten()));
    let resource_names = containers
        .filter_map(|it| it.resources.as_ref()?.requests.as_ref())
        .flat_map(BTreeMap::keys)
        .map(String::as_str);
    resource_names
        .chain(["cpu", "memory", "pods"])
        .filter(|resource| requested(pod, resource).is_none_or(|amount| amount > 0.0))
        .all(|resource| {
            let total: Option<f64> = node_pods.iter().chain([&pod]).map(|pod| requested(pod, resource)).sum();
            // Allow for floating-point rounding in sums of milli-units.
            allocatable
                .get(resource)
                .and_then(parse_quantity)
                .zip(total)
                .is_some_and(|(allocatable, total)| total <= allocatable + 1e-4)
        })
}

/// The pod's effective request for a resource; `None` if a quantity cannot be parsed. An init container runs only together with
/// the sidecars that precede it.
fn requested(pod: &Pod, resource: &str) -> Option<f64> {
    if resource == "pods" {
        return Some(1.0);
    }
    let spec = pod.spec.as_ref()?;
    // `None` if there is no request, and `Some(None)` if it cannot be parsed.
    let request_in = |resources: &Option<ResourceRequirements>| {
        resources.as_ref()?.requests.as_ref()?.get(resource).map(parse_quantity)
    };
    let container_request = |container: &Container| request_in(&container.resources).unwrap_or(Some(0.0));
    let (mut sidecars, mut peak) = (0.0, 0.0_f64);
    for container in spec.init_containers.iter().flatten() {
        peak = peak.max(sidecars + container_request(container)?);
        if container.restart_policy.as_deref() == Some("Always") {
            sidecars += container_request(container)?;
        }
    }
    let running = sidecars + spec.containers.iter().map(container_request).sum::<Option<f64>>()?;
    let overhead = spec.overhead.as_ref().and_then(|it| it.get(resource)).map_or(Some(0.0), parse_quantity)?;
    Some(request_in(&spec.resources).unwrap_or(Some(peak.max(running)))? + overhead)
}

fn parse_quantity(quantity: &Quantity) -> Option<f64> {
    SUFFIXES.iter().find_map(|(suffix, unit)| Some(quantity.0.strip_suffix(suffix)?.parse::<f64>().ok()? * unit))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn pod(node: &str, phase: &str, cpu: &str, memory: &str) -> Pod {
        let container = json!({ "name": "c", "resources": { "requests": { "cpu": cpu, "memory": memory } } });
        let pod = json!({ "spec": { "nodeName": node, "containers": [container] }, "status": { "phase": phase } });
        serde_json::from_value(pod).unwrap()
    }

    #[test]
    fn one_full_node_is_a_no() {
        let node = |name: &str, pods: &str| -> Node {
            let status = json!({ "allocatable": { "cpu": "2", "memory": "1048576Ki", "pods": pods } });
            serde_json::from_value(json!({ "metadata": { "name": name }, "status": status })).unwrap()
        };
        let dns = pod("", "Pending", "100m", "70Mi");
        let fits = |pods, user| all_can_take(&[node("n1", "110"), node("a1", pods)], &[user], &[&dns, &dns]);
        assert!(fits("3", pod("a1", "Running", "1750m", "884Mi")));
        assert!(fits("2", pod("a1", "Succeeded", "2", "1Gi")));
        assert!(!fits("2", pod("a1", "Running", "1m", "1M")));
        assert!(!fits("3", pod("a1", "Running", "1.85", "1M")));
        assert!(!fits("3", pod("a1", "Running", "1m", "885Mi")));
        assert!(!fits("3", pod("a1", "Running", "1m", "1Ei")), "an amount that it cannot read");
    }
}
