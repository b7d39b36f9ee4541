//! Reads what nodes report about themselves: in their Node objects, and through their kubelets.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use belay_facts::{ApiView, Cgroup, ComponentSetting, K3sVersion, ReportedNode};
use k8s_openapi::api::core::v1::Node;
use serde_json::Value;
use tokio::sync::Semaphore;
use tokio::task::JoinSet;

use crate::gather::{MAX_METRICS, Missing};
use crate::{Api, ClusterError, node};

/// The metrics of a server have several megabytes.
const MAX_CONCURRENT_NODES: usize = 6;
const SOURCE: &str = "the kubelet's /configz";
/// Feature gates that K3s sets itself in some versions or modes. It stops setting them when a version removes them.
const GATES_OF_K3S: [&str; 3] = ["CloudDualStackNodeIPs", "DevicePlugins", "KubeletInUserNamespace"];
/// Before this minor, `failCgroupV1` is false by default, so that value says nothing about the next minor.
const FAILS_CGROUP_V1_SINCE: u32 = 35;

impl Api {
    pub(crate) async fn reported_nodes(&self, nodes: &[Node], missing: &mut Missing) -> Vec<ReportedNode> {
        let (permits, mut requests) = (Arc::new(Semaphore::new(MAX_CONCURRENT_NODES)), JoinSet::new());
        let failures = Arc::new(AtomicUsize::new(0));
        for node in nodes {
            let failures = Arc::clone(&failures);
            let (api, permits, kube) = (self.clone(), Arc::clone(&permits), node::node_facts(node));
            let info = node.status.as_ref().and_then(|status| status.node_info.as_ref());
            let non_empty = |text: Option<&String>| text.filter(|text| !text.is_empty()).cloned();
            let mut reported = ReportedNode {
                name: kube.name,
                arch: non_empty(info.map(|it| &it.architecture)),
                kernel: non_empty(info.map(|it| &it.kernel_version)),
                os: non_empty(info.map(|it| &it.os_image)),
                cgroup: None,
                kubelet_settings: None,
            };
            requests.spawn(async move {
                let Ok(permit) = permits.acquire().await else { return (reported, Ok(())) };
                // A node that is not ready has a finding of its own.
                if !kube.ready {
                    return (reported, Ok(()));
                }
                let answer = api.ask_kubelet(&mut reported, &kube.kubelet).await;
                // Each failure uses up a permit, so that kubelet timeouts cannot add up to minutes.
                if answer.is_err() {
                    permit.forget();
                    if failures.fetch_add(1, Ordering::Relaxed) + 1 == MAX_CONCURRENT_NODES {
                        permits.close();
                    }
                }
                (reported, answer)
            });
        }
        let mut answers = requests.join_all().await;
        answers.sort_by(|a, b| a.0.name.cmp(&b.0.name));
        let mut reported_nodes = Vec::new();
        for (node, answer) in answers {
            if let Err(error) = answer {
                missing.add(ApiView::KUBELETS, &error);
            }
            reported_nodes.push(node);
        }
        reported_nodes
    }

    async fn ask_kubelet(&self, node: &mut ReportedNode, version: &str) -> Result<(), ClusterError> {
        let action = format!("querying the kubelet of {}", node.name);
        let configuration = self.kubelet_text(&action, &node.name, "configz").await?;
        let configuration = serde_json::from_str::<Value>(&configuration).ok();
        let configuration = configuration.as_ref().and_then(|it| it.get("kubeletconfig"));
        let unreadable =
            || ClusterError::Unreadable { asking: action.clone(), why: "it has no configuration".to_owned() };
        node.kubelet_settings = Some(settings(configuration.ok_or_else(unreadable)?, version));
        node.cgroup = cgroup(&self.kubelet_text(&action, &node.name, "metrics").await?);
        Ok(())
    }

    async fn kubelet_text(&self, action: &str, node: &str, page: &str) -> Result<String, ClusterError> {
        let path = format!("/api/v1/nodes/{node}/proxy/{page}");
        let (status, text) = self.get(action, &path, MAX_METRICS).await?;
        if status.is_success() {
            return Ok(text);
        }
        Err(ClusterError::of_status(action, status.as_u16(), &text)
            .with_missing_right(&"get nodes --subresource=proxy"))
    }
}

/// Only the settings that rules use. Others may be secret.
fn settings(configuration: &Value, version: &str) -> Vec<ComponentSetting> {
    let gates = configuration.get("featureGates").and_then(Value::as_object).into_iter().flatten();
    let gates = gates.filter(|(name, _)| !GATES_OF_K3S.contains(&name.as_str()));
    let is_chosen = version.parse::<K3sVersion>().is_ok_and(|version| version.minor >= FAILS_CGROUP_V1_SINCE);
    let cgroup = match configuration.get("failCgroupV1") {
        Some(value) if is_chosen => Some(("failCgroupV1".to_owned(), value)),
        _ => None,
    };
    let setting = |(name, value): (String, &Value)| {
        let (component, value) = ("kubelet".to_owned(), value.as_bool()?.to_string());
        Some(ComponentSetting { component, name, value, source: SOURCE.to_owned(), line: 0 })
    };
    gates.map(|(name, value)| (format!("featureGates.{name}"), value)).chain(cgroup).filter_map(setting).collect()
}

/// Kubelets have this metric since 1.31.
fn cgroup(metrics: &str) -> Option<Cgroup> {
    match metrics.lines().find_map(|line| line.strip_prefix("kubelet_cgroup_version "))? {
        "1" => Some(Cgroup::V1),
        "2" => Some(Cgroup::V2),
        _ => None,
    }
}
