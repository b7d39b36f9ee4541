//! Groups the pods of a node into workloads, and finds what *holds* each one: the reasons why it cannot simply move to another node.

use std::collections::BTreeMap;

use belay_facts::{DisruptionBudget, Facts, HeldLease, NodePod, NodePods};

use super::fate::Judge;
use crate::{Hold, WorkloadPreview};

/// The workloads on the node. Pods with the same controller are one workload; a pod without a controller is one, too.
pub(super) fn workloads(pods: &NodePods, facts: &Facts, judge: &Judge<'_>) -> Vec<WorkloadPreview> {
    let mut groups: BTreeMap<String, Vec<&NodePod>> = BTreeMap::new();
    for pod in &pods.pods {
        groups.entry(workload_name(pod)).or_default().push(pod);
    }
    let previews = groups.into_iter().map(|(workload, pods_of_it)| {
        let elsewhere = ready_elsewhere(&workload, &pods_of_it, facts);
        let leases: Vec<&HeldLease> = pods_of_it.iter().flat_map(|pod| &pod.leases).collect();
        let (fate, why) = judge.fate_of(&workload, &leases);
        let holds = holds_of(&workload, &pods_of_it, &pods.blocking_budgets, elsewhere);
        let pods = u64::try_from(pods_of_it.len()).ok();
        WorkloadPreview { workload, pods, elsewhere, fate, why, holds }
    });
    previews.collect()
}

fn workload_name(pod: &NodePod) -> String {
    let NodePod { namespace, name, .. } = pod;
    match pod.owner.as_deref().and_then(|owner| owner.split_once(' ')) {
        Some((kind, owner)) => format!("{kind} {namespace}/{owner}"),
        None => format!("Pod {namespace}/{name}"),
    }
}

/// The number of ready replicas on other nodes; `None` if it is unknown.
fn ready_elsewhere(workload: &str, pods: &[&NodePod], facts: &Facts) -> Option<u32> {
    let cluster = facts.cluster.as_ref()?;
    let ready_here = u32::try_from(pods.iter().filter(|pod| pod.ready).count()).unwrap_or(u32::MAX);
    let is_this = |one: &&belay_facts::Workload| {
        one.kind != "DaemonSet" && format!("{} {}/{}", one.kind, one.namespace, one.name) == workload
    };
    match cluster.workloads.iter().flatten().find(is_this) {
        _ if cluster.nodes.len() == 1 => Some(0),
        Some(known) => Some(known.ready.saturating_sub(ready_here)),
        None => None,
    }
}

/// What prevents the pods of a workload from moving to another node.
fn holds_of(workload: &str, pods: &[&NodePod], blocking: &[DisruptionBudget], elsewhere: Option<u32>) -> Vec<Hold> {
    // These pods exist only while their node does, so their volumes do not matter.
    if workload.starts_with("DaemonSet ") || pods.iter().all(|pod| pod.is_static) {
        return vec![Hold::Node];
    }
    let mut holds = Vec::new();
    if workload.starts_with("Pod ") {
        holds.push(Hold::NothingMakesItAgain);
    } else if elsewhere == Some(0) {
        holds.push(Hold::NoOtherReplica);
    }
    for pod in pods {
        for volume in pod.node_volumes.iter().cloned() {
            let belay_facts::NodeVolume { claim, volume, path } = volume;
            holds.push(Hold::Volume { claim, volume, path });
        }
        holds.extend(pod.host_paths.iter().map(|path| Hold::HostPath { path: path.clone() }));
        holds.extend(pod.empty_dirs.iter().map(|name| Hold::EmptyDir { name: name.clone() }));
        let selects_pod =
            |budget: &&DisruptionBudget| budget.namespace == pod.namespace && pod.budgets.contains(&budget.name);
        holds.extend(blocking.iter().filter(selects_pod).map(budget_hold));
        if pod.budgets.len() > 1 {
            holds.push(Hold::SeveralBudgets { names: pod.budgets.clone() });
        }
    }
    holds.sort();
    holds.dedup();
    holds
}

pub(super) fn budget_hold(budget: &DisruptionBudget) -> Hold {
    let DisruptionBudget { name, asks, healthy, expected, .. } = budget.clone();
    Hold::Budget { name, asks, healthy, expected }
}
