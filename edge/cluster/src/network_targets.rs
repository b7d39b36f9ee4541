//! Addresses inside the cluster to which every node should be able to connect.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::api::core::v1::{Pod, Service};
use k8s_openapi::api::discovery::v1::EndpointSlice;
use kube::ResourceExt as _;

use crate::{Api, ClusterError};

/// How many pods of a node are tried. One that answers is enough.
const PODS_OF_NODE: usize = 3;
/// How many nodes, and how many services, are tried.
const MAX_GROUPS: usize = 50;
/// Cilium gives the Services of its Ingresses and Gateways this endpoint. It is a public address that belongs to a third party.
const CILIUM_PLACEHOLDER: &str = "192.192.192.192:";
/// The name prefix of a target that represents the pods of a node.
pub const PODS_ON: &str = "pods on ";
const SERVICE_NAME: &str = "kubernetes.io/service-name";

/// Addresses of which at least one should be reached, under the name that users know: `pods on n2`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NetworkTarget {
    pub name: String,
    /// Each address includes its port.
    pub addresses: Vec<String>,
    /// The pod that has the first address, with its namespace.
    pub first_pod: Option<String>,
}

impl NetworkTarget {
    /// The Service in the name of a target: `Service shop/db` for that name itself, and for `what Service shop/db leads to`. It
    /// is parsed from the name because the measurements from before an upgrade store nothing else.
    #[must_use]
    pub fn service_in(name: &str) -> Option<&str> {
        Some(name.trim_start_matches("what ").trim_end_matches(" leads to")).filter(|it| it.starts_with("Service "))
    }
}

impl Api {
    /// The ready pods of each node, the Services in `kube-system`, and the endpoints of Services without a selector, such as an
    /// external database.
    pub async fn network_targets(&self) -> Result<Vec<NetworkTarget>, ClusterError> {
        let pods = kube::Api::<Pod>::all(self.client.clone());
        let services = kube::Api::<Service>::all(self.client.clone());
        let slices = kube::Api::<EndpointSlice>::all(self.client.clone());
        let (pods, services, slices) = tokio::try_join!(
            self.all_from_cache("listing the pods", &pods),
            self.all_from_cache("listing the Services", &services),
            self.all_from_cache("listing the EndpointSlices", &slices),
        )?;
        Ok(targets(&pods, &services, &slices))
    }
}

fn targets(pods: &[Pod], services: &[Service], slices: &[EndpointSlice]) -> Vec<NetworkTarget> {
    let mut found = pods_by_node(pods);
    let system_services = services.iter().filter(|service| service.namespace().as_deref() == Some("kube-system"));
    found.extend(system_services.filter_map(cluster_address).take(MAX_GROUPS));
    found.extend(services.iter().filter_map(|service| external_endpoints(service, slices)).take(MAX_GROUPS));
    found
}

/// Some ready pods of each node that have an address of their own and a TCP port.
fn pods_by_node(pods: &[Pod]) -> Vec<NetworkTarget> {
    let mut nodes: BTreeMap<&str, Vec<(String, String)>> = BTreeMap::new();
    for pod in pods {
        let (Some(spec), Some(status)) = (&pod.spec, &pod.status) else { continue };
        let ready = status.conditions.iter().flatten().any(|it| it.type_ == "Ready" && it.status == "True");
        let ports = spec.containers.iter().flat_map(|container| container.ports.iter().flatten());
        let port = ports
            .filter(|port| port.protocol.as_deref().is_none_or(|it| it == "TCP"))
            .map(|port| port.container_port)
            .next();
        if let (Some(node), Some(ip), Some(port)) = (&spec.node_name, &status.pod_ip, port)
            && ready
            && spec.host_network != Some(true)
        {
            let name = format!("{}/{}", pod.namespace().unwrap_or_default(), pod.name_any());
            nodes.entry(node).or_default().push((with_port(ip, port), name));
        }
    }
    let target = |(node, mut pods): (&str, Vec<(String, String)>)| {
        pods.sort();
        let (addresses, names): (Vec<String>, Vec<String>) = pods.into_iter().take(PODS_OF_NODE).unzip();
        NetworkTarget { name: format!("{PODS_ON}{node}"), addresses, first_pod: names.into_iter().next() }
    };
    nodes.into_iter().take(MAX_GROUPS).map(target).collect()
}

fn cluster_address(service: &Service) -> Option<NetworkTarget> {
    let spec = service.spec.as_ref()?;
    let ip = spec.cluster_ip.as_ref().filter(|ip| !ip.is_empty() && *ip != "None")?;
    let port = spec.ports.iter().flatten().find(|port| port.protocol.as_deref().is_none_or(|it| it == "TCP"))?;
    Some(NetworkTarget { name: full_name(service), addresses: vec![with_port(ip, port.port)], first_pod: None })
}

/// The endpoints of a Service without a selector. The API server's Service is skipped, because other health checks cover the API.
fn external_endpoints(service: &Service, slices: &[EndpointSlice]) -> Option<NetworkTarget> {
    let name = service.name_any();
    let has_selector = service.spec.as_ref()?.selector.as_ref().is_some_and(|selector| !selector.is_empty());
    if has_selector || (service.namespace().as_deref(), name.as_str()) == (Some("default"), "kubernetes") {
        return None;
    }
    let service_slices = slices.iter().filter(|slice| {
        slice.namespace() == service.namespace()
            && slice.labels().get(SERVICE_NAME) == Some(&name)
            && slice.address_type != "FQDN"
    });
    let mut candidates = Vec::new();
    for slice in service_slices {
        let ports = slice.ports.iter().flatten().filter(|port| port.protocol.as_deref().is_none_or(|it| it == "TCP"));
        let ports: Vec<i32> = ports.filter_map(|port| port.port).collect();
        for host in slice.endpoints.iter().flatten().flat_map(|endpoint| &endpoint.addresses) {
            candidates.extend(ports.iter().map(|port| with_port(host, *port)));
        }
    }
    candidates.retain(|address| !address.starts_with(CILIUM_PLACEHOLDER));
    let addresses: BTreeSet<String> = candidates.into_iter().take(PODS_OF_NODE).collect();
    (!addresses.is_empty()).then(|| NetworkTarget {
        name: format!("what {} leads to", full_name(service)),
        addresses: addresses.into_iter().collect(),
        first_pod: None,
    })
}

fn full_name(service: &Service) -> String {
    format!("Service {}/{}", service.namespace().unwrap_or_default(), service.name_any())
}

fn with_port(ip: &str, port: i32) -> String {
    if ip.contains(':') { format!("[{ip}]:{port}") } else { format!("{ip}:{port}") }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn pod(node: &str, ip: &str, ready: &str, more: &Value) -> Pod {
        let mut pod = json!({ "metadata": { "namespace": "shop", "name": format!("at-{ip}") },
            "spec": { "nodeName": node, "containers": [{ "name": "c", "ports": [{ "containerPort": 53, "protocol": "UDP" }, { "containerPort": 80 }] }] },
            "status": { "podIP": ip, "conditions": [{ "type": "Ready", "status": ready }] } });
        pod["spec"].as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
        serde_json::from_value(pod).unwrap()
    }

    #[test]
    fn ready_pods_with_a_tcp_port_and_an_address_of_their_own_are_tried() {
        let none = json!({});
        let pods = [
            pod("n2", "10.42.1.4", "True", &none),
            pod("n1", "10.42.0.9", "False", &none),
            pod("n1", "192.0.2.1", "True", &json!({ "hostNetwork": true })),
            pod("n1", "10.42.0.8", "True", &none),
            pod("n1", "10.42.0.7", "True", &json!({ "containers": [{ "name": "c" }] })),
            pod("n3", "2001:db8::1", "True", &none),
        ];
        let shown: Vec<String> = targets(&pods, &[], &[])
            .iter()
            .map(|target| format!("{}: {}", target.name, target.addresses.join(", ")))
            .collect();
        assert_eq!(shown, ["pods on n1: 10.42.0.8:80", "pods on n2: 10.42.1.4:80", "pods on n3: [2001:db8::1]:80"]);
        let two = [pod("n1", "10.42.0.9", "True", &none), pod("n1", "10.42.0.8", "True", &none)];
        let target = &targets(&two, &[], &[])[0];
        assert_eq!((&*target.addresses[0], target.first_pod.as_deref()), ("10.42.0.8:80", Some("shop/at-10.42.0.8")));
    }

    #[test]
    fn services_of_the_system_and_external_databases_are_tried() {
        let service = |namespace: &str, name: &str, spec: Value| -> Service {
            serde_json::from_value(json!({ "metadata": { "namespace": namespace, "name": name }, "spec": spec }))
                .unwrap()
        };
        let selector = json!({ "app": "x" });
        let services = [
            service(
                "kube-system",
                "kube-dns",
                json!({ "clusterIP": "10.43.0.10", "selector": selector,
                "ports": [{ "port": 53, "protocol": "UDP" }, { "port": 53, "protocol": "TCP" }] }),
            ),
            service(
                "kube-system",
                "headless",
                json!({ "clusterIP": "None", "selector": selector, "ports": [{ "port": 1 }] }),
            ),
            service(
                "shop",
                "web",
                json!({ "clusterIP": "10.43.0.11", "selector": selector, "ports": [{ "port": 80 }] }),
            ),
            service("shop", "db", json!({ "clusterIP": "10.43.0.12", "ports": [{ "port": 5432 }] })),
            service("default", "kubernetes", json!({ "clusterIP": "10.43.0.1", "ports": [{ "port": 443 }] })),
        ];
        let slice = |namespace: &str, of: &str, ip: &str| -> EndpointSlice {
            serde_json::from_value(
                json!({ "addressType": "IPv4", "ports": [{ "port": 5432 }], "endpoints": [{ "addresses": [ip] }],
                "metadata": { "namespace": namespace, "name": of, "labels": { SERVICE_NAME: of } } }),
            )
            .unwrap()
        };
        let slices = [
            slice("shop", "db", "192.0.2.7"),
            slice("shop", "db", "192.192.192.192"),
            slice("default", "kubernetes", "192.0.2.1"),
            slice("shop", "web", "10.42.0.3"),
        ];
        let found = targets(&[], &services, &slices);
        let target = |name: &str, address: &str| NetworkTarget {
            name: name.into(),
            addresses: vec![address.into()],
            first_pod: None,
        };
        assert_eq!(
            found,
            [
                target("Service kube-system/kube-dns", "10.43.0.10:53"),
                target("what Service shop/db leads to", "192.0.2.7:5432"),
            ]
        );
    }
}
