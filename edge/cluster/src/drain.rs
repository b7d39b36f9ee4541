//! Cordons and evictions. Belay annotates its cordons with the run, and never removes a cordon that it did not set.

use std::collections::BTreeSet;

use belay_facts::NodePod;
use http::Request;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Node;
use kube::ResourceExt as _;
use kube::api::{Patch, PatchParams};
use serde_json::{Value, json};

use crate::{Api, ClusterError, Read};

const RUN: &str = "upgrade.belay/cordoned-by";
const UNTIL: &str = "upgrade.belay/cordoned-until";
const MANAGER: &str = "belay";
const CONFLICT: u16 = 409;

/// A cordon that Belay has set.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cordon {
    pub node: String,
    pub run: String,
    /// The run uncordons the node by this time, unless its Belay process has died.
    pub until: Timestamp,
}

impl Api {
    /// The nodes that are ready and not cordoned. Taints are evaluated separately for each pod.
    pub async fn open_nodes(&self) -> Result<BTreeSet<String>, ClusterError> {
        let nodes = self.list(Read::Nodes, &self.node_objects()).await?;
        Ok(nodes.iter().filter(|node| accepts_pods(node)).map(Node::name_any).collect())
    }

    /// Whether anybody has cordoned the node.
    pub async fn is_cordoned(&self, node: &str) -> Result<bool, ClusterError> {
        Ok(is_cordoned(&self.ask(&format!("reading the node {node}"), self.node_objects().get(node)).await?))
    }

    /// Cordons a node. Returns false, and changes nothing, if somebody else has cordoned it.
    pub async fn cordon(&self, cordon: &Cordon) -> Result<bool, ClusterError> {
        let action = format!("cordoning {}", cordon.node);
        let node = self.ask(&action, self.node_objects().get(&cordon.node)).await?;
        if is_cordoned(&node) && cordon_of(&node).is_none() {
            return Ok(false);
        }
        self.set_cordon(&action, &node, Some(cordon)).await.map(|()| true)
    }

    /// Removes Belay's cordons for which `is_over` is true, and returns them.
    pub async fn lift_cordons(&self, is_over: impl Fn(&Cordon) -> bool) -> Result<Vec<Cordon>, ClusterError> {
        let mut lifted = Vec::new();
        for node in self.list(Read::Nodes, &self.node_objects()).await? {
            if let Some(cordon) = cordon_of(&node).filter(&is_over) {
                self.set_cordon(&format!("uncordoning {}", cordon.node), &node, None).await?;
                lifted.push(cordon);
            }
        }
        Ok(lifted)
    }

    /// Evicts exactly this pod, and not a replacement with the same name. A PodDisruptionBudget refuses with status 429.
    pub async fn evict(&self, pod: &NodePod) -> Result<(), ClusterError> {
        let action = format!("evicting the pod {}/{}", pod.namespace, pod.name);
        // `kube` misspells `deleteOptions`, and so loses the precondition.
        let eviction = json!({
            "apiVersion": "policy/v1", "kind": "Eviction", "metadata": { "name": pod.name, "namespace": pod.namespace },
            "deleteOptions": { "preconditions": { "uid": pod.uid } },
        });
        let request = Request::post(format!("/api/v1/namespaces/{}/pods/{}/eviction", pod.namespace, pod.name))
            .header(http::header::CONTENT_TYPE, "application/json")
            .body(eviction.to_string().into_bytes())
            .map_err(|error| ClusterError::Unreadable { asking: action.clone(), why: error.to_string() })?;
        self.ask_for(&action, self.client.request::<Value>(request)).await.map(drop)
    }

    /// One write sets or removes both the cordon and its annotations. It fails if somebody has changed the node since it was read.
    async fn set_cordon(&self, action: &str, node: &Node, cordon: Option<&Cordon>) -> Result<(), ClusterError> {
        let (nodes, mut node) = (self.node_objects(), node.clone());
        let annotations = json!({ RUN: cordon.map(|it| &it.run), UNTIL: cordon.map(|it| it.until.to_string()) });
        let as_belay = PatchParams { field_manager: Some(MANAGER.to_owned()), ..PatchParams::default() };
        let mut conflicts = 0;
        loop {
            let patch = Patch::Merge(json!({
                "metadata": { "resourceVersion": node.resource_version(), "annotations": annotations },
                "spec": { "unschedulable": cordon.map(|_| true) },
            }));
            let patched = self.ask(action, nodes.patch(&node.name_any(), &as_belay, &patch)).await;
            if !matches!(patched, Err(ClusterError::Status { status: CONFLICT, .. })) || conflicts == 5 {
                return patched.map(drop);
            }
            // A conflict usually means only that the kubelet has updated the node's status.
            let current = self.ask(action, nodes.get(&node.name_any())).await?;
            if (is_cordoned(&current), cordon_of(&current)) != (is_cordoned(&node), cordon_of(&node)) {
                return patched.map(drop);
            }
            node = current;
            conflicts += 1;
        }
    }

    fn node_objects(&self) -> kube::Api<Node> {
        kube::Api::all(self.client.clone())
    }
}

fn is_cordoned(node: &Node) -> bool {
    node.spec.as_ref().and_then(|spec| spec.unschedulable).unwrap_or(false)
}

/// Belay's cordon of this node, if any. The annotations alone are no evidence: `kubectl uncordon` leaves them in place, so they
/// may still be there when someone else cordons the node later.
fn cordon_of(node: &Node) -> Option<Cordon> {
    let of_others = node.managed_fields().iter().filter(|entry| entry.manager.as_deref() != Some(MANAGER));
    let mut fields = of_others.filter_map(|entry| entry.fields_v1.as_ref());
    if fields.any(|fields| fields.0.pointer("/f:spec/f:unschedulable").is_some()) {
        return None;
    }
    let until = node.annotations().get(UNTIL).and_then(|until| until.parse().ok()).unwrap_or_default();
    Some(Cordon { node: node.name_any(), run: node.annotations().get(RUN)?.clone(), until })
}

/// Kubernetes gives a node that is not ready, or under pressure, a taint of its own.
fn accepts_pods(node: &Node) -> bool {
    let mut taints = node.spec.iter().flat_map(|spec| spec.taints.iter().flatten());
    !is_cordoned(node) && taints.all(|taint| !taint.key.starts_with("node.kubernetes.io/"))
}
