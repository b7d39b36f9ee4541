//! The constraints between a pod and other pods: required affinities, anti-affinities and topology spread constraints.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::api::core::v1::{Node, Pod, PodAffinityTerm, PodSpec, TopologySpreadConstraint};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use kube::ResourceExt as _;
use kube::core::{Selector, SelectorExt as _};

use super::Namespaces;
use super::node_terms::{is_selected, is_tolerated, tolerates_cordon};

type Nodes<'a> = [(&'a Node, Vec<&'a Pod>)];

/// Each constraint is reduced to values of one node label, such as zones or host names.
pub(super) struct Neighbours<'a> {
    /// A node must have none of these labels, each a key and a value.
    forbidden: BTreeSet<(&'a String, &'a String)>,
    /// For each of these label keys, a node must have one of the values.
    required: Vec<(&'a String, BTreeSet<&'a String>)>,
}

impl<'a> Neighbours<'a> {
    pub(super) fn new(
        pod: &'a Pod,
        spec: &'a PodSpec,
        nodes: &Nodes<'a>,
        drained: &str,
        namespaces: &Namespaces,
    ) -> Self {
        let selects = |term: &PodAffinityTerm, owner: &Pod, other: &Pod| selects(term, owner, other, namespaces);
        let placed_pods = || nodes.iter().flat_map(|(node, pods)| pods.iter().map(move |other| (*node, *other)));
        let mut forbidden = BTreeSet::new();
        for (node, other) in placed_pods() {
            let terms_of_pod = anti_affinity_terms(pod).iter().filter(|term| selects(term, pod, other));
            let terms = terms_of_pod.chain(anti_affinity_terms(other).iter().filter(|term| selects(term, other, pod)));
            forbidden.extend(terms.filter_map(|term| node.labels().get_key_value(&term.topology_key)));
        }
        let affinity_terms = spec
            .affinity
            .as_ref()
            .and_then(|it| it.pod_affinity.as_ref()?.required_during_scheduling_ignored_during_execution.as_deref())
            .unwrap_or_default();
        let matches_affinity = |other: &Pod| affinity_terms.iter().all(|term| selects(term, pod, other));
        let has_a_key = |node: &Node| affinity_terms.iter().any(|term| node.labels().contains_key(&term.topology_key));
        let mut affine_nodes: Vec<&Node> = placed_pods()
            .filter(|(node, other)| has_a_key(node) && matches_affinity(other))
            .map(|(node, _)| node)
            .collect();
        // The first of a group of pods with an affinity to each other can be placed anywhere.
        if affine_nodes.is_empty() && matches_affinity(pod) {
            affine_nodes = nodes.iter().map(|(node, _)| *node).collect();
        }
        let values = |key| (key, affine_nodes.iter().filter_map(|node| node.labels().get(key)).collect());
        let mut required: Vec<_> = affinity_terms.iter().map(|term| values(&term.topology_key)).collect();
        required.extend(
            spread_constraints(spec)
                .map(|spread| (&spread.topology_key, within_skew(spread, (pod, spec), nodes, drained))),
        );
        Self { forbidden, required }
    }

    pub(super) fn allow(&self, node: &Node) -> bool {
        !self.forbidden.iter().any(|(key, value)| node.labels().get(*key) == Some(value))
            && self
                .required
                .iter()
                .all(|(key, values)| node.labels().get(*key).is_some_and(|value| values.contains(value)))
    }
}

fn anti_affinity_terms(pod: &Pod) -> &[PodAffinityTerm] {
    let affinity = pod.spec.as_ref().and_then(|spec| spec.affinity.as_ref()?.pod_anti_affinity.as_ref());
    affinity.and_then(|it| it.required_during_scheduling_ignored_during_execution.as_deref()).unwrap_or_default()
}

fn spread_constraints(spec: &PodSpec) -> impl Iterator<Item = &TopologySpreadConstraint> {
    spec.topology_spread_constraints.iter().flatten().filter(|it| it.when_unsatisfiable == "DoNotSchedule")
}

fn has_labels(selector: Option<&LabelSelector>, labels: &BTreeMap<String, String>) -> bool {
    selector.and_then(|it| Selector::try_from(it.clone()).ok()).is_some_and(|it| it.matches(labels))
}

fn selects(term: &PodAffinityTerm, owner: &Pod, other: &Pod, namespaces: &Namespaces) -> bool {
    let is_in_namespace = match (term.namespaces.as_deref().unwrap_or_default(), &term.namespace_selector) {
        ([], None) => owner.metadata.namespace == other.metadata.namespace,
        (names, selector) => {
            let name = other.namespace().unwrap_or_default();
            names.contains(&name) || namespaces.get(&name).is_some_and(|labels| has_labels(selector.as_ref(), labels))
        }
    };
    is_in_namespace && has_labels(term.label_selector.as_ref(), other.labels())
}

/// The topology domains that can take one more pod. The drained node still counts as an empty one, unless the constraint honors taints.
fn within_skew<'a>(
    spread: &TopologySpreadConstraint,
    (pod, spec): (&Pod, &PodSpec),
    nodes: &Nodes<'a>,
    drained: &str,
) -> BTreeSet<&'a String> {
    let is_counted = |other: &Pod| {
        let mut match_labels =
            spread.match_label_keys.iter().flatten().filter_map(|key| pod.labels().get_key_value(key));
        pod.metadata.namespace == other.metadata.namespace
            && other.metadata.deletion_timestamp.is_none()
            && has_labels(spread.label_selector.as_ref(), other.labels())
            && match_labels.all(|(key, value)| other.labels().get(key) == Some(value))
    };
    let is_domain = |node: &Node| {
        let tolerates_node = || is_tolerated(node, spec) && (node.name_any() != drained || tolerates_cordon(spec));
        (spread.node_affinity_policy.as_deref() == Some("Ignore") || is_selected(node, spec))
            && (spread.node_taints_policy.as_deref() != Some("Honor") || tolerates_node())
            && spread_constraints(spec).all(|it| node.labels().contains_key(&it.topology_key))
    };
    let mut counts: BTreeMap<&String, usize> = BTreeMap::new();
    for (node, pods) in nodes.iter().filter(|(node, _)| is_domain(node)) {
        if let Some(domain) = node.labels().get(&spread.topology_key) {
            *counts.entry(domain).or_default() += pods.iter().filter(|other| is_counted(other)).count();
        }
    }
    let number = |given: i32| usize::try_from(given).unwrap_or(0);
    // As in the scheduler, the minimum counts as zero while there are fewer domains than `minDomains`.
    let has_enough_domains = counts.len() >= number(spread.min_domains.unwrap_or(1));
    let minimum = if has_enough_domains { counts.values().min().copied().unwrap_or(0) } else { 0 };
    let added = usize::from(is_counted(pod));
    counts
        .into_iter()
        .filter(|(_, count)| count + added <= minimum + number(spread.max_skew))
        .map(|(domain, _)| domain)
        .collect()
}
