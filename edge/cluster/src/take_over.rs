//! The requests with which Belay takes a cluster over from the system-upgrade-controller.

use belay_policy::SucPlan;
use k8s_openapi::api::core::v1::Node;
use kube::ResourceExt as _;
use kube::api::{Patch, PatchParams};
use kube::core::DynamicObject;
use serde_json::{Map, Value, json};

use crate::upgrade_tools::{DISABLED, label_of_plan, selected_nodes, without_credentials};
use crate::{Api, ClusterError, Read};

impl Api {
    /// All Plans, and the names of all nodes.
    ///
    /// # Errors
    /// If one of them cannot be listed.
    pub async fn suc_plans(&self) -> Result<(Vec<SucPlan>, Vec<String>), ClusterError> {
        let nodes = self.list(Read::Nodes, &kube::Api::<Node>::all(self.client.clone())).await?;
        let plans = self.upgrade_plans().await?.into_iter().map(|plan| describe(plan, &nodes)).collect();
        Ok((plans, nodes.iter().map(Node::name_any).collect()))
    }

    /// Extends a takeover to nodes that have joined since. A Plan counts as taken over if it is disabled on this server.
    ///
    /// # Errors
    /// If the API does not answer.
    pub async fn keep_plans_disabled(&self, server: &str, nodes: &[String]) -> Result<(), ClusterError> {
        let (plans, _) = self.suc_plans().await?;
        for plan in plans.into_iter().filter(SucPlan::upgrades_k3s) {
            let disabled = self.nodes_with_labels(&format!("{}={DISABLED}", label_of_plan(&plan.name))).await?;
            if disabled.iter().any(|node| node == server) && plan.at_work_on().is_empty() {
                for node in nodes.iter().filter(|node| !disabled.contains(node)) {
                    self.disable_plans_on(node, std::slice::from_ref(&plan)).await?;
                }
            }
        }
        Ok(())
    }

    /// Labels a node so that these Plans skip it.
    ///
    /// # Errors
    /// If the API does not accept the labels.
    pub async fn disable_plans_on(&self, node: &str, plans: &[SucPlan]) -> Result<(), ClusterError> {
        let labels: Map<String, Value> =
            plans.iter().map(|plan| (label_of_plan(&plan.name), DISABLED.into())).collect();
        let patch = Patch::Merge(json!({ "metadata": { "labels": labels } }));
        let nodes = kube::Api::<Node>::all(self.client.clone());
        self.ask(&format!("labelling the node {node}"), nodes.patch(node, &PatchParams::apply("belay"), &patch))
            .await
            .map(drop)
    }
}

fn describe(mut plan: DynamicObject, nodes: &[Node]) -> SucPlan {
    if let Some(Value::String(channel)) = plan.data.pointer_mut("/spec/channel") {
        *channel = without_credentials(channel);
    }
    let selected = selected_nodes(&plan, nodes);
    let label = label_of_plan(&plan.name_any());
    let held_back = selected.iter().filter(|node| node.labels().get(&label).is_some_and(|value| value == DISABLED));
    SucPlan {
        held_back: held_back.map(|node| node.name_any()).collect(),
        namespace: plan.namespace().unwrap_or_default(),
        name: plan.name_any(),
        selects_a_server: selected
            .iter()
            .any(|node| node.labels().contains_key("node-role.kubernetes.io/control-plane")),
        nodes: selected.into_iter().map(Node::name_any).collect(),
        applied_by: gitops_tool(&plan),
        body: plan.data,
    }
}

/// Argo CD 2 tracks objects by a label that Helm charts use too, so only its field manager identifies it.
fn gitops_tool(object: &DynamicObject) -> Option<&'static str> {
    let managers = object.managed_fields().iter().filter_map(|entry| entry.manager.as_ref());
    object.labels().keys().chain(object.annotations().keys()).chain(managers).find_map(|name| match name {
        _ if name.contains(".toolkit.fluxcd.io/") => Some("Flux"),
        _ if name.starts_with("argocd") => Some("Argo CD"),
        _ => None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flux_and_argo_cd_are_known_by_their_marks() {
        for (metadata, tool) in [
            (json!({ "labels": { "helm.toolkit.fluxcd.io/name": "upgrades" } }), Some("Flux")),
            (json!({ "annotations": { "argocd.argoproj.io/tracking-id": "a" } }), Some("Argo CD")),
            (json!({ "managedFields": [{ "manager": "argocd-controller" }] }), Some("Argo CD")),
            (
                json!({ "labels": { "app.kubernetes.io/instance": "a" }, "managedFields": [{ "manager": "helm" }] }),
                None,
            ),
        ] {
            let plan = serde_json::from_value(json!({ "metadata": metadata })).unwrap();
            assert_eq!(describe(plan, &[]).applied_by, tool, "{metadata}");
        }
    }
}
