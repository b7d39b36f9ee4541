//! Finds other tools that upgrade K3s, and could do so during a run: the system-upgrade-controller and Rancher.

use belay_facts::{UpgradeTool, Workload};
use k8s_openapi::api::core::v1::{Node, PodSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use kube::ResourceExt as _;
use kube::core::{ApiResource, DynamicObject, GroupVersionKind, Selector, SelectorExt as _};

use crate::placement::tolerates;
use crate::{Api, ClusterError, Read};

const PLANS: &str = "plans.upgrade.cattle.io";
/// The controller skips a node whose label for the Plan has this value.
pub(crate) const DISABLED: &str = "disabled";

impl Api {
    /// The Plans of the system-upgrade-controller; none if it is not installed.
    pub(crate) async fn upgrade_plans(&self) -> Result<Vec<DynamicObject>, ClusterError> {
        if self.definition(Read::UpgradePlanDefinition, PLANS).await?.is_none() {
            return Ok(Vec::new());
        }
        let kind = ApiResource::from_gvk(&GroupVersionKind::gvk("upgrade.cattle.io", "v1", "Plan"));
        let plans = kube::Api::<DynamicObject>::all_with(self.client.clone(), &kind);
        self.list(Read::UpgradePlans, &plans).await
    }
}

/// Finds other tools that may upgrade the nodes: Plans of the system-upgrade-controller that select a node, and
/// Rancher's agent, which creates such Plans.
pub(crate) fn find(nodes: &[Node], workloads: &[Workload], plans: &[DynamicObject]) -> Vec<UpgradeTool> {
    let mut found: Vec<UpgradeTool> = workloads.iter().filter_map(rancher).collect();
    found.extend(plans.iter().filter_map(|plan| upgrade_controller(plan, nodes)));
    found.sort();
    found
}

fn rancher(workload: &Workload) -> Option<UpgradeTool> {
    let is_rancher_namespace = ["cattle-system", "cattle-fleet-system"].contains(&workload.namespace.as_str());
    (is_rancher_namespace && workload.kind == "Deployment" && workload.name == "cattle-cluster-agent").then(|| {
        UpgradeTool {
            name: "rancher".to_owned(),
            at_work_on: Vec::new(),
            untolerated: Vec::new(),
            evidence: format!("Deployment {}/{}", workload.namespace, workload.name),
        }
    })
}

pub(crate) fn label_of_plan(name: &str) -> String {
    format!("plan.upgrade.cattle.io/{name}")
}

/// Without a selector a Plan selects nothing. If the selector cannot be read, the Plan counts as selecting all nodes,
/// because an overlooked Plan could restart K3s during an upgrade.
pub(crate) fn selected_nodes<'a>(plan: &DynamicObject, nodes: &'a [Node]) -> Vec<&'a Node> {
    let Some(selector) = plan.data.pointer("/spec/nodeSelector").filter(|selector| !selector.is_null()) else {
        return Vec::new();
    };
    let selector: Option<Selector> =
        serde_json::from_value::<LabelSelector>(selector.clone()).ok().and_then(|selector| selector.try_into().ok());
    nodes.iter().filter(|node| selector.as_ref().is_none_or(|selector| selector.matches(node.labels()))).collect()
}

/// Reports a Plan that selects a node on which it is not disabled.
fn upgrade_controller(plan: &DynamicObject, nodes: &[Node]) -> Option<UpgradeTool> {
    let label = label_of_plan(&plan.name_any());
    let is_enabled = |node: &&Node| node.labels().get(&label).is_none_or(|value| value != DISABLED);
    let nodes: Vec<&Node> = selected_nodes(plan, nodes).into_iter().filter(is_enabled).collect();
    let selected: Vec<String> = nodes.iter().map(|node| node.name_any()).collect();
    let applying = plan.data.pointer("/status/applying").cloned().unwrap_or_default();
    let at_work_on: Vec<String> = serde_json::from_value(applying).unwrap_or_default();
    (!selected.is_empty() || !at_work_on.is_empty()).then(|| UpgradeTool {
        name: "system-upgrade-controller".to_owned(),
        at_work_on,
        untolerated: untolerated_taints(plan, &nodes),
        evidence: format!(
            "Plan {}/{} selects {}{}",
            plan.namespace().unwrap_or_default(),
            plan.name_any(),
            selected.join(", "),
            intended_upgrade(plan)
        ),
    })
}

/// Leaves out the taints that Kubernetes sets for a condition, which have findings of their own.
fn untolerated_taints(plan: &DynamicObject, nodes: &[&Node]) -> Vec<String> {
    let tolerations = plan.data.pointer("/spec/tolerations").cloned().unwrap_or_default();
    let pod = PodSpec { tolerations: serde_json::from_value(tolerations).ok(), ..PodSpec::default() };
    let mut found = Vec::new();
    for node in nodes {
        for taint in node.spec.iter().flat_map(|spec| spec.taints.iter().flatten()) {
            let repels = taint.effect != "PreferNoSchedule" && !taint.key.starts_with("node.kubernetes.io/");
            if repels && !tolerates(&pod, taint) {
                found.push(format!("{}: {}:{}", node.name_any(), taint.key, taint.effect));
            }
        }
    }
    found
}

/// What the Plan would do: the version or the channel that it follows, and how many nodes it upgrades at once.
fn intended_upgrade(plan: &DynamicObject) -> String {
    let spec = plan.data.get("spec");
    let text = |field: &str| spec?.get(field)?.as_str().filter(|text| !text.is_empty());
    let target = match (text("version"), text("channel")) {
        (Some(version), _) => format!(", for version {version}"),
        (None, Some(channel)) => format!(", for the version of the channel {}", without_credentials(channel)),
        (None, None) => String::new(),
    };
    match spec.and_then(|spec| spec.get("concurrency")).and_then(serde_json::Value::as_u64) {
        Some(nodes) if nodes > 1 => format!("{target}, {nodes} nodes at once"),
        _ => target,
    }
}

/// Removes the user, the password and the query from an address, because they may be secret.
pub(crate) fn without_credentials(address: &str) -> String {
    let path = address.split(['?', '#']).next().unwrap_or_default();
    match path.split_once("://") {
        Some((scheme, rest)) => format!("{scheme}://{}", rest.rsplit_once('@').map_or(rest, |(_, host)| host)),
        None => path.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn node(name: &str, role: &str) -> Node {
        serde_json::from_value(json!({ "metadata": { "name": name, "labels": { role: "true" } } })).unwrap()
    }

    fn evidence(spec: Value) -> Option<String> {
        let plan: DynamicObject = serde_json::from_value(json!({
            "apiVersion": "upgrade.cattle.io/v1", "kind": "Plan",
            "metadata": { "namespace": "system-upgrade", "name": "server-plan" }, "spec": spec,
        }))
        .unwrap();
        let nodes = [node("n1", "node-role.kubernetes.io/control-plane"), node("w1", "worker")];
        upgrade_controller(&plan, &nodes).map(|tool| tool.evidence)
    }

    #[test]
    fn the_nodes_that_a_plan_selects_are_named() {
        let role = "node-role.kubernetes.io/control-plane";
        let server =
            json!({ "nodeSelector": { "matchExpressions": [{ "key": role, "operator": "In", "values": ["true"] }] } });
        assert_eq!(evidence(server).as_deref(), Some("Plan system-upgrade/server-plan selects n1"));
        let agent = json!({ "nodeSelector": { "matchExpressions": [{ "key": role, "operator": "DoesNotExist" }] } });
        assert_eq!(evidence(agent).as_deref(), Some("Plan system-upgrade/server-plan selects w1"));
        let all = json!({ "nodeSelector": {} });
        assert_eq!(evidence(all).as_deref(), Some("Plan system-upgrade/server-plan selects n1, w1"));
    }

    #[test]
    fn the_version_the_channel_and_the_concurrency_of_a_plan_are_named() {
        let all = |more: Value| {
            let mut spec = json!({ "nodeSelector": {} });
            spec.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
            evidence(spec).unwrap().trim_start_matches("Plan system-upgrade/server-plan selects n1, w1").to_owned()
        };
        let channel = "https://ada:s3cret@update.k3s.io/v1-release/channels/stable?key=s3cret";
        assert_eq!(
            all(json!({ "channel": channel, "concurrency": 2 })),
            ", for the version of the channel https://update.k3s.io/v1-release/channels/stable, 2 nodes at once"
        );
        assert_eq!(
            all(json!({ "version": "v1.36.3+k3s1", "channel": "x", "concurrency": 1 })),
            ", for version v1.36.3+k3s1"
        );
    }

    #[test]
    fn a_plan_that_selects_no_node_is_ignored() {
        assert_eq!(evidence(json!({ "nodeSelector": { "matchLabels": { "plan": "later" } } })), None);
        assert_eq!(evidence(json!({})), None);
    }

    #[test]
    fn a_selector_that_cannot_be_read_counts_as_selecting_all_nodes() {
        let odd = json!({ "nodeSelector": { "matchExpressions": [{ "key": "a", "operator": "Near" }] } });
        assert_eq!(evidence(odd).as_deref(), Some("Plan system-upgrade/server-plan selects n1, w1"));
    }

    #[test]
    fn only_the_value_disabled_for_this_plan_takes_a_node_out() {
        let plan = json!({ "metadata": { "namespace": "up", "name": "k3s" }, "spec": { "nodeSelector": {} } });
        let nodes =
            [("n1", "k3s", "disabled"), ("n2", "k3s", "4f1e"), ("n3", "os", "disabled")].map(|(name, plan, value)| {
                let labels = json!({ format!("plan.upgrade.cattle.io/{plan}"): value });
                serde_json::from_value(json!({ "metadata": { "name": name, "labels": labels } })).unwrap()
            });
        let found = upgrade_controller(&serde_json::from_value(plan).unwrap(), &nodes).unwrap();
        assert_eq!(found.evidence, "Plan up/k3s selects n2, n3");
    }

    #[test]
    fn only_taints_that_the_plan_does_not_tolerate_are_named() {
        let taints = json!([
            { "key": "gpu", "value": "a", "effect": "NoSchedule" },
            { "key": "soft", "effect": "PreferNoSchedule" },
            { "key": "node.kubernetes.io/unschedulable", "effect": "NoSchedule" },
        ]);
        let node =
            serde_json::from_value(json!({ "metadata": { "name": "n1" }, "spec": { "taints": taints } })).unwrap();
        let untolerated = |toleration: Value| {
            let plan = serde_json::from_value(json!({ "metadata": {}, "spec": { "tolerations": [toleration] } }));
            untolerated_taints(&plan.unwrap(), &[&node])
        };
        assert_eq!(untolerated(json!({ "key": "gpu", "value": "b" })), ["n1: gpu:NoSchedule"]);
        assert_eq!(untolerated(json!({ "operator": "Exists", "effect": "NoExecute" })), ["n1: gpu:NoSchedule"]);
        assert_eq!(untolerated(json!({ "key": "gpu", "value": "a" })), [""; 0]);
        assert_eq!(untolerated(json!({ "operator": "Exists" })), [""; 0]);
    }

    #[test]
    fn rancher_is_found_by_its_agent() {
        let agent = |namespace: &str| Workload {
            kind: "Deployment".into(),
            namespace: namespace.into(),
            name: "cattle-cluster-agent".into(),
            images: Vec::new(),
            desired: 1,
            ready: 1,
        };
        assert_eq!(rancher(&agent("cattle-system")).unwrap().evidence, "Deployment cattle-system/cattle-cluster-agent");
        assert_eq!(rancher(&agent("default")), None);
    }
}
