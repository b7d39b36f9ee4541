//! Finds the node that serves a volume to pods on other nodes: that of Longhorn's share manager, or of an NFS, SMB or iSCSI
//! server in the cluster.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::api::core::v1::{Node, PersistentVolume, Pod, Service, Volume};
use kube::ResourceExt as _;

use crate::placement::node_of;
use crate::pods::{claims_of, has_ended};

/// Its value is the name of the ReadWriteMany volume that the pod exports.
const SHARE_MANAGER: &str = "longhorn.io/share-manager";

/// The objects to which the address of a server may belong.
pub(crate) struct VolumeServers<'a> {
    pub nodes: &'a [Node],
    pub pods: &'a [Pod],
    pub services: &'a [Service],
}

/// Whether any volume names a server, which may be a Service.
pub(crate) fn has_address_of_server(pods: &[Pod], volumes: &[PersistentVolume]) -> bool {
    volumes.iter().any(|it| address_of(it).is_some())
        || pods.iter().flat_map(inline_volumes).any(|it| address_of_inline(it).is_some())
}

impl VolumeServers<'_> {
    /// The volumes of `pod` that one node serves, each with that node. `volumes` are by namespace and claim.
    pub(crate) fn of_pod(
        &self,
        pod: &Pod,
        volumes: &BTreeMap<(&str, &str), &PersistentVolume>,
    ) -> BTreeMap<String, String> {
        let (namespace, mut found) = (pod.namespace().unwrap_or_default(), BTreeMap::new());
        for claim in claims_of(pod) {
            let Some(volume) = volumes.get(&(namespace.as_str(), claim.as_str())) else { continue };
            let node = match address_of(volume) {
                Some(address) => self.node_at(address),
                None => self.node_of_share_manager(volume),
            };
            if let Some(node) = node {
                found.insert(volume.name_any(), node);
            }
        }
        for volume in inline_volumes(pod) {
            if let Some(node) = address_of_inline(volume).and_then(|address| self.node_at(address)) {
                found.insert(volume.name.clone(), node);
            }
        }
        found
    }

    fn node_of_share_manager(&self, volume: &PersistentVolume) -> Option<String> {
        let csi = volume.spec.as_ref()?.csi.as_ref().filter(|csi| csi.driver.contains("longhorn"))?;
        self.only_node_of(|pod| pod.labels().get(SHARE_MANAGER) == Some(&csi.volume_handle))
    }

    fn node_at(&self, address: &str) -> Option<String> {
        let host = host_of(address);
        if let Some(node) = self.nodes.iter().find(|node| is_node(node, host)) {
            return Some(node.name_any());
        }
        let Some(service) = self.services.iter().find(|service| is_service(service, host)) else {
            return self.only_node_of(|pod| pod.status.as_ref().and_then(|it| it.pod_ip.as_deref()) == Some(host));
        };
        let selector = service.spec.as_ref()?.selector.as_ref().filter(|it| !it.is_empty())?;
        self.only_node_of(|pod| {
            pod.metadata.namespace == service.metadata.namespace
                && selector.iter().all(|(key, value)| pod.labels().get(key) == Some(value))
        })
    }

    /// The node of the matching pods, if they are all on one. A server with pods on several nodes survives the loss of any one.
    fn only_node_of(&self, is_server: impl Fn(&Pod) -> bool) -> Option<String> {
        let servers = self.pods.iter().filter(|&pod| !has_ended(pod) && is_server(pod));
        let nodes: BTreeSet<&str> = servers.map(node_of).filter(|node| !node.is_empty()).collect();
        if nodes.len() == 1 { nodes.first().map(|node| (*node).to_owned()) } else { None }
    }
}

fn inline_volumes(pod: &Pod) -> &[Volume] {
    pod.spec.as_ref().and_then(|spec| spec.volumes.as_deref()).unwrap_or_default()
}

fn address_of(volume: &PersistentVolume) -> Option<&str> {
    let spec = volume.spec.as_ref()?;
    let attributes = spec.csi.as_ref().and_then(|csi| csi.volume_attributes.as_ref());
    // The attributes in which the CSI drivers for NFS, SMB and iSCSI name the server.
    let of_driver =
        attributes.and_then(|it| ["server", "source", "targetPortal"].into_iter().find_map(|key| it.get(key)));
    let built_in = spec.nfs.as_ref().map(|it| &it.server).or(spec.iscsi.as_ref().map(|it| &it.target_portal));
    built_in.or(of_driver).map(String::as_str)
}

fn address_of_inline(volume: &Volume) -> Option<&str> {
    volume.nfs.as_ref().map(|it| it.server.as_str()).or(volume.iscsi.as_ref().map(|it| it.target_portal.as_str()))
}

/// The host in `//host/share`, `host:3260` or `[2001:db8::1]`.
fn host_of(address: &str) -> &str {
    let host = address.trim_start_matches('/').split('/').next().unwrap_or_default();
    match (host.strip_prefix('['), host.split_once(':')) {
        (Some(bracketed), _) => bracketed.split(']').next().unwrap_or_default(),
        (None, Some((name, port))) if !port.contains(':') => name,
        _ => host,
    }
}

fn is_node(node: &Node, host: &str) -> bool {
    let mut addresses = node.status.iter().flat_map(|status| status.addresses.iter().flatten());
    node.metadata.name.as_deref() == Some(host) || addresses.any(|it| it.address == host)
}

/// The address of a load balancer does not count: with ServiceLB it is that of a node.
fn is_service(service: &Service, host: &str) -> bool {
    let name = format!("{}.{}", service.name_any(), service.namespace().unwrap_or_default());
    let is_named = host.strip_prefix(name.as_str()).is_some_and(|rest| rest.is_empty() || rest.starts_with(".svc"));
    is_named || service.spec.as_ref().and_then(|spec| spec.cluster_ip.as_deref()) == Some(host)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, from_value, json};

    use super::*;

    /// The node that serves a volume with this source.
    fn server_of(source: Value) -> Option<String> {
        let pod = |node: &str, ip: &str, labels: Value| {
            json!({
                "metadata": { "namespace": "storage", "labels": labels },
                "spec": { "nodeName": node, "containers": [] }, "status": { "podIP": ip },
            })
        };
        let pods: Vec<Pod> = from_value(json!([
            pod("a1", "10.42.1.5", json!({ "app": "nfs" })),
            pod("a2", "10.42.2.5", json!({ SHARE_MANAGER: "films" })),
            pod("a1", "10.42.1.6", json!({ "app": "replicated" })),
            pod("a2", "10.42.2.6", json!({ "app": "replicated" })),
        ]))
        .unwrap();
        let service = |name: &str, ip: &str| {
            let spec = json!({ "clusterIP": ip, "selector": { "app": name } });
            json!({ "metadata": { "namespace": "storage", "name": name }, "spec": spec })
        };
        let services: Vec<Service> =
            from_value(json!([service("nfs", "10.43.0.7"), service("replicated", "10.43.0.8")])).unwrap();
        let status = json!({ "addresses": [{ "type": "InternalIP", "address": "2001:db8::3" }] });
        let nodes: Vec<Node> = from_value(json!([{ "metadata": { "name": "n1" }, "status": status }])).unwrap();
        let volume: PersistentVolume = from_value(json!({ "metadata": { "name": "pv" }, "spec": source })).unwrap();
        let mounts = json!([{ "name": "data", "persistentVolumeClaim": { "claimName": "data" } }]);
        let user = json!({ "metadata": { "namespace": "shop" }, "spec": { "containers": [], "volumes": mounts } });
        let user: Pod = from_value(user).unwrap();
        let servers = VolumeServers { nodes: &nodes, pods: &pods, services: &services };
        servers.of_pod(&user, &BTreeMap::from([(("shop", "data"), &volume)])).remove("pv")
    }

    #[test]
    fn only_a_shared_volume_of_longhorn_has_a_server() {
        let server = |name: &str| server_of(json!({ "csi": { "driver": "driver.longhorn.io", "volumeHandle": name } }));
        assert_eq!((server("films").as_deref(), server("database")), (Some("a2"), None));
    }

    #[test]
    fn a_server_is_found_by_the_address_of_its_node_its_service_or_its_pod() {
        for (address, node) in [
            ("n1", Some("n1")),
            ("[2001:db8::3]", Some("n1")),
            ("10.43.0.7", Some("a1")),
            ("nfs.storage.svc.cluster.local", Some("a1")),
            ("10.42.2.5", Some("a2")),
            ("10.43.0.8", None),
            ("nfs.storage.example.org", None),
        ] {
            assert_eq!(server_of(json!({ "nfs": { "server": address, "path": "/" } })).as_deref(), node, "{address}");
        }
        let smb =
            json!({ "driver": "smb.csi.k8s.io", "volumeHandle": "x", "volumeAttributes": { "source": "//n1/a" } });
        assert_eq!(server_of(json!({ "csi": smb })).as_deref(), Some("n1"));
    }
}
