//! Evaluates rules when only the API is available. A rule that needs more is skipped instead of being reported as unknown.

use std::collections::BTreeMap;

use belay_facts::{ApiView, ConfigFacts, Facts, KubeNode, ReportedNode, Unread};
use serde_json::{Value as Json, json};

use crate::check::variables::{configuration_variables, kernel_number};
use crate::config::arguments::{arguments, feature_gates};
use crate::findings::finding::{Finding, Verdict, is_from_tables};
use crate::rules::rule::Rule;

/// The fields of `node` that the API provides. Within `datastore`, it provides only `kind`.
const NODE_FIELDS_FROM_API: [&str; 15] = [
    "name",
    "role",
    "arch",
    "kernel",
    "kernel_number",
    "os",
    "cgroup",
    "config",
    "config_keys",
    "arguments",
    "args",
    "gates",
    "kubelet_args",
    "shared_settings",
    "node_ips",
];
/// The fields of `objects` that only the datastore provides.
const DATASTORE_ONLY_FIELDS: [&str; 3] = ["kinds", "bootstrap_keys", "large"];

/// The variable `node` for each node, with its name.
pub(crate) fn reported_nodes<'a>(facts: &'a Facts, view: &ApiView) -> Vec<(&'a String, Json)> {
    let reported: BTreeMap<&String, &ReportedNode> = view.nodes.iter().map(|node| (&node.name, node)).collect();
    let nodes = facts.cluster.iter().flat_map(|cluster| &cluster.nodes);
    nodes.filter_map(|kube| Some((&kube.name, node_variable(kube, reported.get(&kube.name)?)))).collect()
}

fn node_variable(kube: &KubeNode, node: &ReportedNode) -> Json {
    let mut variable = json!({
        "name": node.name,
        "role": kube.role(),
        "arch": node.arch,
        "kernel": node.kernel,
        "kernel_number": node.kernel.as_deref().and_then(kernel_number),
        "os": node.os,
        "cgroup": node.cgroup,
        "datastore": kube.reported_datastore().map(|kind| json!({ "kind": kind })),
    });
    if let (Json::Object(members), Some(config)) = (&mut variable, kube.reported_config()) {
        members.extend(configuration_variables(&with_kubelet_settings(config, node)));
        members.retain(|name, _| name == "datastore" || NODE_FIELDS_FROM_API.contains(&name.as_str()));
        // The kubelet's configuration file may allow cgroup v1.
        if node.kubelet_settings.is_none() {
            members.remove("kubelet_args");
        }
    }
    variable
}

/// The kubelet reports its settings after it has merged the flags into them. A flag must not count twice.
fn with_kubelet_settings(mut config: ConfigFacts, node: &ReportedNode) -> ConfigFacts {
    let gates = feature_gates(&config, &arguments(&config));
    let is_flag = |name: &str| gates.iter().any(|gate| gate.component == "kubelet" && gate.name == name);
    let settings = node.kubelet_settings.iter().flatten();
    config.components =
        settings.filter(|it| !it.name.strip_prefix("featureGates.").is_some_and(is_flag)).cloned().collect();
    config
}

/// Removes or replaces the shared variables whose placeholder values rules would mistake for facts.
pub(crate) fn limit_variables(variables: &mut Json, facts: &Facts, view: &ApiView) {
    let Json::Object(members) = variables else { return };
    let nodes: Vec<Json> = reported_nodes(facts, view).into_iter().map(|(_, node)| node).collect();
    // A server without an agent has no Node object.
    let has_server = facts.cluster.iter().flat_map(|cluster| &cluster.nodes).any(KubeNode::is_server);
    members.insert("nodes".to_owned(), if has_server { Json::Array(nodes) } else { Json::Null });
    // Rehearsals and drills are recorded on the machine that ran them.
    members.retain(|name, _| !matches!(name.as_str(), "rehearsed" | "drilled"));
    members.insert("denied".to_owned(), json!(permissions(view)));
    if let Some(Json::Object(objects)) = members.get_mut("objects") {
        objects.retain(|name, _| !DATASTORE_ONLY_FIELDS.contains(&name.as_str()));
    }
    for root in ["objects", "users"] {
        if let Some(variable) = members.get_mut(root) {
            *variable = super::unread::without_unread_facts(variable.take(), root, &facts.unread);
        }
    }
}

/// Returns the permissions that the API server denied, sorted and without duplicates.
fn permissions(view: &ApiView) -> Vec<&str> {
    let mut all: Vec<&str> = view.denied.iter().map(|denied| denied.permission.as_str()).collect();
    all.sort_unstable();
    all.dedup();
    all
}

/// The reads that failed for a reason other than a missing permission.
pub(crate) fn failed_reads(mut unread: Vec<Unread>, view: &ApiView) -> Vec<Unread> {
    unread.retain(|one| !view.is_denied(&one.fact));
    unread
}

/// Explains why the cgroup version of a node is missing, if its kubelet did not respond.
pub(crate) fn failed_reads_of(node: &Json, failed: &[Unread]) -> Vec<Unread> {
    let has_cgroup = node.get("cgroup").is_some_and(|cgroup| !cgroup.is_null());
    match failed.iter().find(|read| read.fact == ApiView::KUBELETS) {
        Some(kubelet_read) if !has_cgroup => vec![Unread { fact: "node.cgroup".to_owned(), ..kubelet_read.clone() }],
        _ => Vec::new(),
    }
}

/// Whether a finding is reported. An unknown finding is reported only if a failed read explains it, or if Belay's tables lack the
/// release.
pub(crate) fn is_reported(finding: &Finding, is_explained: bool) -> bool {
    let lacks_only_tables = !finding.missing.is_empty() && finding.missing.iter().all(|fact| is_from_tables(fact));
    finding.verdict != Verdict::Unknown || is_explained || lacks_only_tables
}

impl Rule {
    /// Whether the rule's result can depend on facts that the API does not provide.
    #[must_use]
    pub fn may_need_a_node(&self) -> bool {
        self.when.paths().any(|path| match path.iter().map(String::as_str).collect::<Vec<_>>().as_slice() {
            ["node", "datastore", "kind"] => false,
            ["node", member, ..] => !NODE_FIELDS_FROM_API.contains(member),
            ["objects", member, ..] => DATASTORE_ONLY_FIELDS.contains(member),
            ["nodes" | "rehearsed" | "drilled" | "failed_upgrades", ..] | ["cluster"] => true,
            _ => false,
        }) || self.when.source().contains(".certificates")
    }
}
