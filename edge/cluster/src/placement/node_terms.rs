//! The constraints that a pod and its volumes place on a node, regardless of other pods.

use k8s_openapi::api::core::v1::{Node, NodeSelector, NodeSelectorRequirement, PersistentVolume, PodSpec, Taint};
use kube::ResourceExt as _;

/// Whether the node is ready, and either not cordoned or its cordon is tolerated.
pub(super) fn is_open(node: &Node, spec: &PodSpec) -> bool {
    let mut conditions = node.status.iter().flat_map(|status| status.conditions.iter().flatten());
    let is_cordoned = node.spec.as_ref().and_then(|it| it.unschedulable).unwrap_or(false);
    !conditions.any(|it| it.type_ == "Ready" && it.status != "True") && (!is_cordoned || tolerates_cordon(spec))
}

pub(super) fn tolerates_cordon(spec: &PodSpec) -> bool {
    tolerates(
        spec,
        &Taint { key: "node.kubernetes.io/unschedulable".into(), effect: "NoSchedule".into(), ..Taint::default() },
    )
}

/// Whether a pod on this node can use the volume. The scheduler would move a pod away from a `hostPath` volume without node
/// affinity, but the pod would find an empty directory.
pub(super) fn reaches(node: &Node, volume: &PersistentVolume) -> bool {
    volume.spec.as_ref().is_none_or(|spec| match spec.node_affinity.as_ref().and_then(|it| it.required.as_ref()) {
        Some(required) => matches(node, required),
        None => spec.host_path.is_none() && spec.local.is_none(),
    })
}

pub(super) fn is_selected(node: &Node, spec: &PodSpec) -> bool {
    let required = spec
        .affinity
        .as_ref()
        .and_then(|it| it.node_affinity.as_ref()?.required_during_scheduling_ignored_during_execution.as_ref());
    spec.node_selector.iter().flatten().all(|(key, value)| node.labels().get(key) == Some(value))
        && required.is_none_or(|required| matches(node, required))
}

pub(super) fn is_tolerated(node: &Node, spec: &PodSpec) -> bool {
    node.spec
        .iter()
        .flat_map(|it| it.taints.iter().flatten())
        .all(|taint| taint.effect == "PreferNoSchedule" || tolerates(spec, taint))
}

pub(crate) fn tolerates(spec: &PodSpec, taint: &Taint) -> bool {
    let is_empty_or_equal =
        |wanted: &Option<String>, found: &str| wanted.as_deref().is_none_or(|it| it.is_empty() || it == found);
    spec.tolerations.iter().flatten().any(|it| {
        let has_value = it.operator.as_deref() == Some("Exists")
            || it.value.as_deref().unwrap_or_default() == taint.value.as_deref().unwrap_or_default();
        is_empty_or_equal(&it.key, &taint.key) && is_empty_or_equal(&it.effect, &taint.effect) && has_value
    })
}

/// All requirements of at least one term must match. An empty term matches no node.
fn matches(node: &Node, selector: &NodeSelector) -> bool {
    selector.node_selector_terms.iter().any(|term| {
        let of_labels =
            term.match_expressions.iter().flatten().map(|it| meets_requirement(it, node.labels().get(&it.key)));
        let of_name = term.match_fields.iter().flatten().map(|it| meets_requirement(it, node.metadata.name.as_ref()));
        of_labels.chain(of_name).reduce(|a, b| a && b).unwrap_or(false)
    })
}

fn meets_requirement(requirement: &NodeSelectorRequirement, value: Option<&String>) -> bool {
    let values = requirement.values.as_deref().unwrap_or_default();
    let number = |text: Option<&String>| text?.parse::<i64>().ok();
    match requirement.operator.as_str() {
        "In" => value.is_some_and(|it| values.contains(it)),
        "NotIn" => !value.is_some_and(|it| values.contains(it)),
        "Exists" => value.is_some(),
        "DoesNotExist" => value.is_none(),
        "Gt" => number(value).zip(number(values.first())).is_some_and(|(a, b)| a > b),
        "Lt" => number(value).zip(number(values.first())).is_some_and(|(a, b)| a < b),
        _ => false,
    }
}
