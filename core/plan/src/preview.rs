//! Predicts what an upgrade does to the workloads of its node.

use belay_checks::{Finding, Knowledge};
use belay_facts::{ClusterFacts, Facts, K3sVersion, NodeFacts, ObjectFacts, PodPart};
use serde::{Deserialize, Serialize};

use crate::NodePlan;

mod expected;
mod fate;
mod group;
mod hold;
mod meanwhile;
mod measured_run;
mod stored;
mod workload;
mod workload_source;

pub use expected::{Basis, Expected, Range};
pub use fate::Fate;
pub use hold::Hold;
pub use measured_run::{MeasuredRun, MeasuredStep};
pub use workload::WorkloadPreview;
pub use workload_source::WorkloadSource;

/// The predicted effect of an upgrade on the workloads of its node. It is not part of the plan, because no step depends
/// on it and its measurements change from run to run (ADR 0018).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Preview {
    pub node: String,
    pub from: K3sVersion,
    pub to: K3sVersion,
    /// Whether the cluster has no other node to which a pod could move. `None` if the nodes could not be read.
    pub only_node: Option<bool>,
    pub told_by: WorkloadSource,
    /// The workloads on the node, the most disturbed ones first.
    pub workloads: Vec<WorkloadPreview>,
    pub expected: Expected,
    /// Sentences about what keeps working and what has to wait while the API is down.
    pub meanwhile: Vec<String>,
    /// What cannot be predicted, and why.
    pub unknown: Vec<String>,
}

/// The input of a preview.
#[derive(Clone, Copy, Debug)]
pub struct PreviewRequest<'a> {
    pub facts: &'a Facts,
    /// The findings for these facts and this target.
    pub findings: &'a [Finding],
    pub knowledge: &'a Knowledge,
    pub to: &'a K3sVersion,
    /// `None` if there is no plan yet; the estimates then come from the facts.
    pub plan: Option<&'a NodePlan>,
    /// Measured upgrades of this node, the latest first.
    pub measured: &'a [MeasuredRun],
}

impl Preview {
    /// Predicts the effect of an upgrade in place, in which K3s stops and starts. `None` if the
    /// facts do not have exactly one node, if its version is unknown, or if it already runs the target version.
    #[must_use]
    pub fn predict(request: PreviewRequest<'_>) -> Option<Self> {
        let PreviewRequest { facts, findings, to, .. } = request;
        let [node] = facts.nodes.as_slice() else { return None };
        let from = node.binary.as_ref()?.version.clone()?;
        if from == *to {
            return None;
        }
        let expected = Expected::of(node, request.plan, request.measured);
        let only_node = facts.cluster.as_ref().and_then(is_only_node);
        let judge = fate::Judge {
            node,
            to,
            shared: fate::fate_of_all_pods(findings, request.knowledge),
            gap: expected.api_gap.most,
        };
        let meanwhile =
            meanwhile::sentences(facts, judge.shared.as_ref(), request.plan.and_then(|plan| plan.add_ons.as_ref()));
        let (told_by, mut workloads) = match (pods_of_node(facts, node), &facts.objects) {
            (Some(pods), _) => (WorkloadSource::Api, group::workloads(pods, facts, &judge)),
            (None, Some(ObjectFacts::Read(inventory))) => {
                (WorkloadSource::Datastore, stored::workloads(inventory, &node.name, &judge))
            }
            (None, _) => (WorkloadSource::Nobody, Vec::new()),
        };
        let restarted = request.plan.and_then(|plan| plan.restarts.as_ref());
        for preview in
            workloads.iter_mut().filter(|it| restarted.is_some_and(|all| all.workloads.contains(&it.workload)))
        {
            let why = "Belay replaces a pod to verify that it starts, and the old pod serves meanwhile";
            preview.fate = Fate::Restarts;
            preview.why = Some(why.to_owned());
        }
        let drain = request.plan.and_then(|plan| plan.host.drain.as_ref());
        for moved in workloads.iter_mut().filter(|it| drain.is_some_and(|drain| drain.moves.contains(&it.workload))) {
            moved.fate = Fate::Moves;
            moved.why = Some("the drain evicts its pods".to_owned());
        }
        workloads.sort_by(|a, b| b.fate.cmp(&a.fate).then_with(|| a.workload.cmp(&b.workload)));
        let unknown = unknown_effects(facts, node, (&from, to), &workloads);
        let (node, to) = (node.name.clone(), to.clone());
        Some(Self { node, from, to, only_node, told_by, workloads, expected, meanwhile, unknown })
    }
}

/// Whether the cluster has only one node. `None` if there is no node at all, because then they could not be read.
fn is_only_node(cluster: &ClusterFacts) -> Option<bool> {
    (!cluster.nodes.is_empty()).then_some(cluster.nodes.len() == 1)
}

/// The pods of this node, if they were read from the API.
fn pods_of_node<'a>(facts: &'a Facts, node: &NodeFacts) -> Option<&'a belay_facts::NodePods> {
    facts.cluster.as_ref()?.pods.as_ref().filter(|pods| pods.node == node.name)
}

/// What the preview cannot predict, each as a clause with the reason.
fn unknown_effects(
    facts: &Facts,
    node: &NodeFacts,
    (from, to): (&K3sVersion, &K3sVersion),
    workloads: &[WorkloadPreview],
) -> Vec<String> {
    let mut unknown = Vec::new();
    let name = &node.name;
    let only_node = facts.cluster.as_ref().and_then(is_only_node) == Some(true);
    match (pods_of_node(facts, node), &facts.objects) {
        (Some(pods), _) => unknown.extend(pods.unread.iter().map(|part| match part {
            PodPart::Volumes => format!("which volumes bind pods to {name}: they could not be read"),
            PodPart::Budgets => "which disruption budgets would refuse an eviction: they could not be read".to_owned(),
            PodPart::Leases => "which pods are elected leaders: the leases could not be read".to_owned(),
        })),
        (None, Some(ObjectFacts::Read(_))) => unknown.push(format!(
            "what runs on {name}: its pods could not be read from the API. The list of workloads comes from \
             the datastore's objects and covers the whole cluster"
        )),
        (None, _) => unknown.push(format!("what runs on {name}: its pods could not be read from the API")),
    }
    let with_unknown_replicas: Vec<&str> = (workloads.iter())
        .filter(|preview| preview.elsewhere.is_none() && preview.may_have_replicas())
        .map(|preview| preview.workload.as_str())
        .collect();
    if !only_node && !with_unknown_replicas.is_empty() {
        unknown.push(format!("whether another node runs a replica of {}", with_unknown_replicas.join(", ")));
    }
    if !only_node && workloads.iter().any(WorkloadPreview::would_move) {
        unknown.push(
            "whether other nodes have room for the pods that would move, and accept them (affinity, taints)".to_owned(),
        );
    }
    if from.minor != to.minor && to.minor <= LAST_MINOR_TO_COMPARE_ALL_FIELDS {
        unknown.push(format!(
            "whether containers restart: a kubelet before 1.31 restarts a container if a release changes the default \
             of one of its fields. No such change is known between {from} and {to}"
        ));
    }
    unknown
}

/// The last minor whose kubelet restarts a container if any of its fields changes. Later ones only compare name and
/// image (kubernetes/kubernetes#124220).
const LAST_MINOR_TO_COMPARE_ALL_FIELDS: u32 = 30;
