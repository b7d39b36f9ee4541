//! Reads Node objects and the leases of their kubelets.

use std::collections::BTreeMap;

use belay_facts::{ConfigKey, KubeNode};
use jiff::Timestamp;
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::Taint;
use k8s_openapi::api::core::v1::{Node, NodeCondition, Secret};
use kube::api::ListParams;
use serde::{Deserialize, Serialize};

use crate::read::password_secret;
use crate::{Api, ClusterError, Read};

/// The annotation with the stage and the hash of the encryption keys (`pkg/secretsencrypt` of K3s).
const ENCRYPTION: &str = "k3s.io/encryption-config-hash";
const ROLE: &str = "node-role.kubernetes.io/";

/// The Ready condition of a Node. It means little on its own, because Kubernetes leaves it true for 40 s or more after the
/// kubelet has stopped (`--node-monitor-grace-period` of kube-controller-manager).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeReady {
    pub ready: bool,
    pub reason: String,
    pub message: String,
    /// By the clock of the kubelet, or by that of the node controller if the kubelet no longer reports. The same is
    /// true for `transition`.
    pub heartbeat: Option<Timestamp>,
    pub transition: Option<Timestamp>,
}

impl Api {
    /// When the node's kubelet last renewed its lease in `kube-node-lease`, by the node's clock. `None` if there is no
    /// lease, or it was never renewed.
    pub async fn lease_renewed(&self, node: &str) -> Result<Option<Timestamp>, ClusterError> {
        let action = format!("reading the lease of node {node}");
        let leases = kube::Api::<Lease>::namespaced(self.client.clone(), "kube-node-lease");
        let lease = self.ask_for(&action, leases.get(node)).await?;
        Ok(lease.and_then(|lease| lease.spec).and_then(|spec| spec.renew_time).map(|time| time.0))
    }

    /// When the kubelet of each node last renewed its lease.
    pub async fn leases_renewed(&self) -> Result<BTreeMap<String, Timestamp>, ClusterError> {
        let leases = kube::Api::<Lease>::namespaced(self.client.clone(), "kube-node-lease");
        let list = self.ask("reading the leases of all nodes", leases.list(&ListParams::default())).await?;
        let renewal_times =
            list.items.into_iter().filter_map(|lease| Some((lease.metadata.name?, lease.spec?.renew_time?.0)));
        Ok(renewal_times.collect())
    }

    /// The version that the kubelet last reported, such as `v1.36.1+k3s1`. `None` if it has not reported one.
    pub async fn kubelet_version(&self, node: &str) -> Result<Option<String>, ClusterError> {
        let version =
            self.node(node).await?.status.and_then(|status| status.node_info).map(|info| info.kubelet_version);
        Ok(version.filter(|version| !version.is_empty()))
    }

    pub async fn node_ready(&self, node: &str) -> Result<NodeReady, ClusterError> {
        let node = self.node(node).await?;
        let condition = conditions(&node).find(|condition| condition.type_ == "Ready").cloned();
        Ok(condition.map_or_else(
            || NodeReady {
                ready: false,
                reason: String::new(),
                message: "the node has no Ready condition".to_owned(),
                heartbeat: None,
                transition: None,
            },
            |condition| NodeReady {
                ready: condition.status == "True",
                reason: condition.reason.unwrap_or_default(),
                message: condition.message.unwrap_or_default(),
                heartbeat: condition.last_heartbeat_time.map(|time| time.0),
                transition: condition.last_transition_time.map(|time| time.0),
            },
        ))
    }

    /// The pressure conditions of the node, such as `DiskPressure`. Under pressure the kubelet evicts pods and accepts
    /// no new ones.
    pub async fn node_pressure(&self, node: &str) -> Result<Vec<String>, ClusterError> {
        Ok(node_facts(&self.node(node).await?).pressure)
    }

    /// Whether the cluster has a hash of this node's password (`pkg/nodepassword` of K3s). Reads only the metadata of
    /// the secret, not its content.
    pub async fn has_node_password(&self, node: &str) -> Result<bool, ClusterError> {
        let secrets = kube::Api::<Secret>::namespaced(self.client.clone(), "kube-system");
        let (read, name) = (Read::NodePassword, password_secret(node));
        let secret = self.ask_for(read.action(), secrets.get_metadata(&name)).await;
        Ok(secret.map_err(|error| error.with_missing_right(&read.right(node)))?.is_some())
    }

    /// The facts of all Nodes, sorted by name.
    pub async fn kube_nodes(&self) -> Result<Vec<KubeNode>, ClusterError> {
        Ok(self.nodes().await?.iter().map(node_facts).collect())
    }

    /// The names of the nodes that a label selector matches, sorted.
    pub async fn nodes_with_labels(&self, selector: &str) -> Result<Vec<String>, ClusterError> {
        let (nodes, wanted) = (kube::Api::<Node>::all(self.client.clone()), ListParams::default().labels(selector));
        let found = self.ask(&format!("listing the nodes with `{selector}`"), nodes.list_metadata(&wanted)).await?;
        Ok(found.items.into_iter().filter_map(|node| node.metadata.name).collect())
    }

    pub(crate) async fn nodes(&self) -> Result<Vec<Node>, ClusterError> {
        let mut nodes = self.list_cached(Read::Nodes, &kube::Api::<Node>::all(self.client.clone())).await?;
        nodes.sort_by(|a, b| a.metadata.name.cmp(&b.metadata.name));
        Ok(nodes)
    }

    pub(crate) async fn node(&self, name: &str) -> Result<Node, ClusterError> {
        let action = format!("reading the node {name}");
        self.ask(&action, kube::Api::<Node>::all(self.client.clone()).get(name)).await
    }
}

/// The facts of a Node object.
pub(crate) fn node_facts(node: &Node) -> KubeNode {
    let labels = node.metadata.labels.iter().flatten();
    let roles = labels.filter_map(|(label, _)| label.strip_prefix(ROLE)).map(str::to_owned).collect();
    let true_conditions = || conditions(node).filter(|condition| condition.status == "True");
    let mut pressure: Vec<String> =
        true_conditions().map(|c| c.type_.clone()).filter(|kind| kind.ends_with("Pressure")).collect();
    pressure.sort();
    let annotations = node.metadata.annotations.as_ref();
    let info = node.status.as_ref().and_then(|status| status.node_info.as_ref());
    KubeNode {
        name: node.metadata.name.clone().unwrap_or_default(),
        uid: node.metadata.uid.clone().unwrap_or_default(),
        roles,
        address: address(node),
        other_addresses: other_addresses(node),
        kubelet: info.map(|info| info.kubelet_version.clone()).unwrap_or_default(),
        runtime: info.map(|info| info.container_runtime_version.clone()).unwrap_or_default(),
        encryption: Some(annotations.and_then(|all| all.get(ENCRYPTION)).cloned().unwrap_or_default()),
        told: annotations.and_then(reported_settings),
        ready: true_conditions().any(|condition| condition.type_ == "Ready"),
        unschedulable: node.spec.as_ref().and_then(|spec| spec.unschedulable).unwrap_or(false),
        tainted: node.spec.iter().flat_map(|spec| spec.taints.iter().flatten()).any(repels_coredns),
        pressure,
        password: None,
        certificates: None,
    }
}

/// The address at which a machine in the cluster's network reaches the node.
fn address(node: &Node) -> Option<String> {
    let addresses = node.status.as_ref()?.addresses.as_ref()?;
    let of_type = |kind: &str| addresses.iter().find(|one| one.type_ == kind && !one.address.is_empty());
    of_type("InternalIP").or_else(|| of_type("Hostname")).map(|one| one.address.clone())
}

fn other_addresses(node: &Node) -> Vec<String> {
    let first = address(node);
    let all = node.status.iter().flat_map(|status| status.addresses.iter().flatten());
    let others = all.filter(|one| one.type_.ends_with("IP") && Some(&one.address) != first.as_ref());
    others.map(|one| one.address.clone()).collect()
}

/// The settings with which K3s was started, if it has written them into the annotations.
fn reported_settings(annotations: &BTreeMap<String, String>) -> Option<Vec<ConfigKey>> {
    let arguments: Vec<String> = serde_json::from_str(annotations.get("k3s.io/node-args")?).ok()?;
    let environment = annotations.get("k3s.io/node-env").and_then(|text| serde_json::from_str(text).ok());
    Some(belay_config::told(&arguments, &environment.unwrap_or_default()))
}

fn conditions(node: &Node) -> impl Iterator<Item = &NodeCondition> {
    node.status.iter().filter_map(|status| status.conditions.as_ref()).flatten()
}

/// Whether the taint keeps CoreDNS off the node, according to the tolerations in K3s' `manifests/coredns.yaml`.
fn repels_coredns(taint: &Taint) -> bool {
    !matches!(
        (taint.key.as_str(), taint.effect.as_str()),
        (_, "PreferNoSchedule") | ("CriticalAddonsOnly", _) | ("node-role.kubernetes.io/control-plane", "NoSchedule")
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(name: &str, value: &str) -> ConfigKey {
        let source = "k3s.io/node-args".to_owned();
        ConfigKey { key: name.to_owned(), values: vec![value.to_owned()], source, line: 0, append: false }
    }

    #[test]
    fn the_facts_of_a_node_are_read() {
        let node: Node = serde_json::from_value(serde_json::json!({
            "metadata": { "name": "n1", "uid": "u1", "annotations": { "k3s.io/encryption-config-hash": "start-ab12",
                "k3s.io/node-args": "[\"server\",\"-t=s3cret\",\"--debug\"]" }, "labels": {
                "node-role.kubernetes.io/etcd": "true", "node-role.kubernetes.io/control-plane": "true", "kubernetes.io/os": "linux",
            } },
            "spec": { "unschedulable": true },
            "status": {
                "nodeInfo": { "kubeletVersion": "v1.36.1+k3s1", "architecture": "", "bootID": "", "containerRuntimeVersion": "containerd://2.2.0-k3s1",
                    "kernelVersion": "", "kubeProxyVersion": "", "machineID": "", "operatingSystem": "", "osImage": "", "systemUUID": "" },
                "addresses": [{ "type": "Hostname", "address": "n1" }, { "type": "InternalIP", "address": "192.0.2.1" },
                    { "type": "InternalIP", "address": "2001:db8::1" }],
                "conditions": [
                    { "type": "PIDPressure", "status": "True" }, { "type": "MemoryPressure", "status": "False" },
                    { "type": "DiskPressure", "status": "True" }, { "type": "Ready", "status": "Unknown" },
                ],
            },
        }))
        .unwrap();
        let expected = KubeNode {
            name: "n1".into(),
            uid: "u1".into(),
            roles: vec!["control-plane".into(), "etcd".into()],
            address: Some("192.0.2.1".into()),
            other_addresses: vec!["2001:db8::1".into()],
            kubelet: "v1.36.1+k3s1".into(),
            runtime: "containerd://2.2.0-k3s1".into(),
            encryption: Some("start-ab12".into()),
            told: Some(vec![key("token", "(secret)"), key("debug", "true")]),
            ready: false,
            unschedulable: true,
            tainted: false,
            pressure: vec!["DiskPressure".into(), "PIDPressure".into()],
            password: None,
            certificates: None,
        };
        assert_eq!(node_facts(&node), expected);
    }

    #[test]
    fn a_node_without_an_internal_address_is_reached_by_its_host_name() {
        let address = |addresses: serde_json::Value| {
            address(&serde_json::from_value(serde_json::json!({ "status": { "addresses": addresses } })).unwrap())
        };
        let host = serde_json::json!([{ "type": "ExternalIP", "address": "198.51.100.1" }, { "type": "Hostname", "address": "n1" }]);
        assert_eq!(address(host).as_deref(), Some("n1"));
        assert_eq!(address(serde_json::json!([])), None);
    }
}
