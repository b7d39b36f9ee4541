//! The objects that a mock API server has: a few fixed ones, and those that follow from the state of the nodes.

use belay_runner::Clock;
use serde_json::{Value, json};

use crate::cluster::{CLUSTER_ID, Cluster, Defect, NEW, Node};

pub fn now() -> String {
    Clock::of_this_machine().wall().strftime("%Y-%m-%dT%H:%M:%S%.6fZ").to_string()
}

/// All objects of a resource, as the API server of `at` has them.
pub fn objects(cluster: &Cluster, at: &Node, resource: &str) -> Vec<Value> {
    let is_web_ready = !cluster.any_has_defect(Defect::BreaksWorkload);
    let mut all = match resource {
        "namespaces" => vec![json!({ "metadata": { "name": "kube-system", "uid": CLUSTER_ID } })],
        "nodes" => cluster.members(at).map(node).collect(),
        "leases" => cluster.members(at).map(lease).collect(),
        "deployments" => vec![deployment("kube-system", "coredns", true), deployment("shop", "web", is_web_ready)],
        "pods" => vec![pod("kube-system", "coredns", true), pod("shop", "web", is_web_ready)],
        "services" => vec![dns_service(cluster.any_has_defect(Defect::ExposesService))],
        "secrets" if cluster.is_helm_working => vec![pending_release()],
        "endpointslices" => vec![api_endpoints(cluster)],
        _ => Vec::new(),
    };
    let is_new = cluster.nodes.iter().any(|node| node.version == NEW);
    let current = |(key, object)| cluster.objects_on_new_version.get(key).filter(|_| is_new).unwrap_or(object).clone();
    all.extend(cluster.objects.iter().filter(|(key, _)| key.0 == resource).map(current));
    all.retain(|object| !object.is_null());
    all
}

/// It is always new, because Belay ignores an old pending record and a sweep can take hours.
fn pending_release() -> Value {
    let labels = json!({ "owner": "helm", "name": "shop", "status": "pending-upgrade", "version": "2" });
    json!({ "metadata": { "namespace": "shop", "name": "v2", "labels": labels, "creationTimestamp": now() } })
}

fn node(node: &Node) -> Value {
    let roles = ["control-plane", "etcd"].map(|role| (format!("node-role.kubernetes.io/{role}"), json!("true")));
    let ready = if node.is_running { "True" } else { "Unknown" };
    json!({
        "metadata": { "name": node.name, "uid": node.name, "labels": serde_json::Map::from_iter(roles) },
        "spec": { "podCIDR": "10.42.0.0/24" },
        "status": {
            "addresses": [{ "type": "InternalIP", "address": node.address }],
            "conditions": [{ "type": "Ready", "status": ready }],
            "images": [{ "names": ["docker.io/rancher/mirrored-pause:3.6"] }],
            "nodeInfo": { "kubeletVersion": node.version, "containerRuntimeVersion": "containerd://2.2.0-k3s1" },
        },
    })
}

fn api_endpoints(cluster: &Cluster) -> Value {
    let endpoints: Vec<Value> = cluster.nodes.iter().map(|node| json!({ "addresses": [node.address] })).collect();
    let metadata = json!({ "namespace": "default", "name": "kubernetes" });
    json!({ "metadata": metadata, "addressType": "IPv4", "endpoints": endpoints, "ports": [{ "port": 6443 }] })
}

fn lease(node: &Node) -> Value {
    let renewed = if node.is_running { now() } else { "2020-01-01T00:00:00.000000Z".to_owned() };
    json!({ "metadata": { "namespace": "kube-node-lease", "name": node.name }, "spec": { "renewTime": renewed } })
}

pub fn deployment(namespace: &str, name: &str, is_ready: bool) -> Value {
    let ready = u8::from(is_ready);
    json!({
        "metadata": { "namespace": namespace, "name": name, "generation": 1 },
        "spec": { "replicas": 1, "selector": {}, "template": { "spec": { "containers": [{ "name": name, "image": name }] } } },
        "status": {
            "observedGeneration": 1, "replicas": 1, "updatedReplicas": 1, "readyReplicas": ready, "availableReplicas": ready,
        },
    })
}

/// A pod of a Deployment. One that is not ready waits for its container.
pub fn pod(namespace: &str, name: &str, is_ready: bool) -> Value {
    let state =
        if is_ready { json!({ "running": {} }) } else { json!({ "waiting": { "reason": "ContainerCreating" } }) };
    let owner = json!({ "apiVersion": "apps/v1", "kind": "ReplicaSet", "name": format!("{name}-5d9"), "uid": name, "controller": true });
    json!({
        "metadata": {
            "namespace": namespace, "name": format!("{name}-5d9-x"), "uid": name, "ownerReferences": [owner],
            "labels": { "pod-template-hash": "5d9" },
        },
        "spec": { "nodeName": "n1", "containers": [{ "name": name, "image": name }] },
        "status": {
            "phase": if is_ready { "Running" } else { "Pending" },
            "conditions": [{ "type": "Ready", "status": if is_ready { "True" } else { "False" } }],
            "containerStatuses": [{ "name": name, "image": name, "ready": is_ready, "restartCount": 0, "state": state }],
        },
    })
}

fn dns_service(is_exposed: bool) -> Value {
    json!({
        "metadata": {
            "namespace": "kube-system", "name": "kube-dns",
            "annotations": { "objectset.rio.cattle.io/owner-gvk": "k3s.cattle.io/v1, Kind=Addon" },
        },
        "spec": {
            "type": if is_exposed { "LoadBalancer" } else { "ClusterIP" }, "clusterIP": "10.43.0.10",
            "ports": [{ "port": 53, "protocol": "TCP" }],
        },
    })
}

pub fn key_of(resource: &str, object: &Value) -> (String, String, String) {
    let text = |field: &str| object["metadata"][field].as_str().unwrap_or_default().to_owned();
    (resource.to_owned(), text("namespace"), text("name"))
}
