use std::collections::BTreeMap;

use belay_facts::Inventory;

use super::fate::Judge;
use super::group::budget_hold;
use crate::{Hold, WorkloadPreview};

/// The workloads according to the objects in the datastore, used if the pods cannot be read from the API. The list covers the whole
/// cluster, and is only a sample of the workloads that cannot move freely.
pub(super) fn workloads(inventory: &Inventory, node: &str, judge: &Judge<'_>) -> Vec<WorkloadPreview> {
    let mut holds_by_workload: BTreeMap<String, Vec<Hold>> = BTreeMap::new();
    let mut add_hold = |workload: String, by: Hold| holds_by_workload.entry(workload).or_default().push(by);
    for workload in &inventory.single_replicas.first {
        add_hold(workload.clone(), Hold::NoOtherReplica);
    }
    for pod in inventory.bare_pods.first.iter().filter(|pod| pod.node == node) {
        add_hold(format!("Pod {}/{}", pod.namespace, pod.name), Hold::NothingMakesItAgain);
    }
    for mount in inventory.host_paths.first.iter().filter(|mount| !mount.owner.starts_with("DaemonSet ")) {
        add_hold(mount.owner.clone(), Hold::HostPath { path: mount.path.clone() });
    }
    for owner in inventory.empty_dirs.first.iter().filter(|owner| !owner.starts_with("DaemonSet ")) {
        add_hold(owner.clone(), Hold::EmptyDir { name: "emptyDir".to_owned() });
    }
    let is_here = |nodes: &[String]| nodes.is_empty() || nodes.iter().any(|one| one == node);
    for volume in
        inventory.local_volumes.first.iter().filter(|volume| !volume.claim.is_empty() && is_here(&volume.nodes))
    {
        let claim = volume.claim.rsplit('/').next().unwrap_or_default().to_owned();
        let by = Hold::Volume { claim, volume: volume.name.clone(), path: volume.path.clone() };
        add_hold(format!("PersistentVolumeClaim {}", volume.claim), by);
    }
    for one in &inventory.blocking_budgets.first {
        add_hold(format!("PodDisruptionBudget {}/{}", one.namespace, one.name), budget_hold(one));
    }
    let previews = holds_by_workload.into_iter().map(|(workload, mut holds)| {
        let (fate, why) = judge.fate_of(&workload, &[]);
        holds.sort();
        holds.dedup();
        WorkloadPreview { workload, pods: None, elsewhere: None, fate, why, holds }
    });
    previews.collect()
}
