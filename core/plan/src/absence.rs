//! What the cluster loses while a node reboots. Every pod on the node stops, including those that a drain does not evict.

use std::collections::{BTreeMap, BTreeSet};

use belay_facts::{Blocker, BlockerKind, Facts, NodeFacts, NodePod, NodePods};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::{Stay, may_leave, refusing_budget, workload_of};

/// The rules that a user can accept to allow a reboot despite these risks.
pub const BUDGET_RULE: &str = "belay-budget-holds-node";
pub const LAST_REPLICA_RULE: &str = "belay-last-replica";

/// What Belay has read about the nodes that will reboot.
#[derive(Clone, Debug, Default)]
pub struct RebootSurvey {
    pub pods: Vec<NodePods>,
    /// Longhorn's objects of the kinds Volume and Replica.
    pub volumes: Vec<Value>,
    pub replicas: Vec<Value>,
}

/// The impact of rebooting one node, based on its pods when the plan was made.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields, default)]
pub struct Absence {
    /// Workloads without a ready pod until the node is back.
    pub away: BTreeSet<String>,
    /// Workloads on other nodes that use a volume served by this node. Omitted if empty, so that older plans keep their digest.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub stalled: BTreeSet<String>,
    pub ended_jobs: BTreeSet<String>,
    /// Volumes and shares that are still mounted at the shutdown.
    pub mounted: BTreeSet<String>,
    /// The PodDisruptionBudgets that do not allow the loss of the pods that stay on the node.
    pub blocks: BTreeSet<String>,
}

impl RebootSurvey {
    fn pods_of(&self, node: &str) -> Option<&NodePods> {
        self.pods.iter().find(|pods| pods.node == node)
    }

    /// The impact of rebooting this node. `None` if its pods were not read.
    pub(crate) fn absence(
        &self,
        facts: &Facts,
        node: &NodeFacts,
        is_drained: bool,
        moves_dns: bool,
    ) -> Option<Absence> {
        let pods = self.pods_of(&node.name)?;
        let mut absence = Absence::default();
        // For each workload, the number of ready pods that stop with the node.
        let mut lost = BTreeMap::<String, u32>::new();
        for pod in &pods.pods {
            match Stay::of(pod) {
                None if is_drained => {}
                Some(Stay::Dns) if moves_dns => {}
                Some(Stay::OfNode) => {}
                Some(Stay::Job) => drop(absence.ended_jobs.insert(workload_of(pod))),
                _ => *lost.entry(workload_of(pod)).or_default() += u32::from(pod.ready),
            }
            let is_evicted = is_drained && may_leave(pod);
            if !is_evicted {
                let volumes = pod.network_volumes.iter();
                absence
                    .mounted
                    .extend(volumes.map(|(volume, driver)| format!("{volume} of {} ({driver})", workload_of(pod))));
            }
        }
        let workloads = facts.cluster.iter().flat_map(|cluster| cluster.workloads.iter().flatten());
        let mut ready: BTreeMap<String, u32> =
            workloads.map(|it| (format!("{} {}/{}", it.kind, it.namespace, it.name), it.ready)).collect();
        // The facts have no replica count for pods that an operator manages, so assume that a ready pod elsewhere is enough.
        for pod in self.pods.iter().filter(|it| it.node != node.name).flat_map(|it| &it.pods).filter(|pod| pod.ready) {
            ready.entry(workload_of(pod)).or_insert(u32::MAX);
        }
        // A workload is down only if all of its ready pods are on this node.
        lost.retain(|name, here| *here > 0 && ready.get(name).is_none_or(|all| all <= here));
        absence.away = lost.into_keys().collect();
        absence.stalled = self.users_of_volumes_on(&node.name);
        absence
            .mounted
            .extend(node.around.iter().flat_map(|it| &it.next_boot).flat_map(|it| it.network_mounts.clone()));
        if has_several_nodes(facts) {
            absence.blocks = self.refusing_budgets(&node.name, is_drained);
        }
        Some(absence)
    }

    /// The workloads on other nodes that use a volume served by this node. A drain does not help them, because it also restarts the pod
    /// that serves the volume.
    fn users_of_volumes_on(&self, node: &str) -> BTreeSet<String> {
        let mut users = BTreeSet::new();
        for pod in self.pods.iter().filter(|it| it.node != node).flat_map(|it| &it.pods) {
            let served = pod.served_by.iter().filter(|(_, server)| server.as_str() == node);
            users.extend(served.map(|(volume, _)| format!("{} (volume {volume})", workload_of(pod))));
        }
        users
    }

    /// The PodDisruptionBudgets that do not allow losing all of this node's pods at once. With `is_drained`, pods that can move do not
    /// count.
    #[must_use]
    pub fn refusing_budgets(&self, node: &str, is_drained: bool) -> BTreeSet<String> {
        let Some(pods) = self.pods_of(node) else { return BTreeSet::new() };
        // Longhorn's budget for an instance manager allows no disruption while that pod runs any replica. `last_replicas` checks the
        // risk that this budget protects against.
        let is_of_longhorn = |pod: &NodePod| pod.owner.as_ref().is_some_and(|it| it.starts_with("InstanceManager "));
        let stopping_pods = pods
            .pods
            .iter()
            .filter(|pod| pod.ready && !is_of_longhorn(pod) && !(is_drained && Stay::of(pod).is_none()));
        let mut refusing = BTreeSet::new();
        let mut pods_per_budget = BTreeMap::<String, u32>::new();
        for (pod, name) in stopping_pods.flat_map(|pod| pod.budgets.iter().map(move |name| (pod, name))) {
            let pod_with_one_budget = NodePod { budgets: vec![name.clone()], ..pod.clone() };
            refusing.extend(
                refusing_budget(pods, &pod_with_one_budget).map(|budget| format!("{}: {budget}", workload_of(pod))),
            );
            *pods_per_budget.entry(format!("{}/{name}", pod.namespace)).or_default() += 1;
        }
        // Rook's OSD budget is meant per host: when the first OSD stops, Rook lifts the budget for the other OSDs on that host.
        for (budget, here) in pods_per_budget.into_iter().filter(|(budget, _)| !budget.ends_with("/rook-ceph-osd")) {
            let allowed = pods.allowed.get(&budget).filter(|allowed| **allowed < here);
            refusing.extend(allowed.map(|allowed| {
                format!(
                    "PodDisruptionBudget {budget}, which allows disrupting only {allowed} of its {here} pods on the \
                     node"
                )
            }));
        }
        refusing
    }

    /// The volumes that have no healthy replica elsewhere, and that another node uses, or will after the drain.
    #[must_use]
    pub fn last_replicas(&self, node: &str, is_drained: bool) -> Vec<String> {
        let mut healthy: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
        for replica in &self.replicas {
            let [since, failed, state] =
                ["/spec/healthyAt", "/spec/failedAt", "/status/currentState"].map(|it| text(replica, it));
            if !since.is_empty() && failed.is_empty() && state == "running" {
                healthy.entry(text(replica, "/spec/volumeName")).or_default().insert(text(replica, "/spec/nodeID"));
            }
        }
        let describe_if_last_replica = |volume: &Value| {
            let name = text(volume, "/metadata/name");
            healthy.get(name).filter(|nodes| nodes.iter().all(|it| *it == node))?;
            let mounts_volume = |pod: &&NodePod| {
                [name, text(volume, "/status/kubernetesStatus/pvName")]
                    .iter()
                    .any(|it| pod.network_volumes.contains_key(*it))
            };
            let nodes_of_users =
                self.pods.iter().filter(|it| it.pods.iter().any(|pod| mounts_volume(&pod))).map(|it| it.node.as_str());
            let user = [text(volume, "/status/currentNodeID")]
                .into_iter()
                .chain(nodes_of_users)
                .find(|it| !["", node].contains(it));
            let is_user_drained = is_drained
                && self
                    .pods_of(node)
                    .is_some_and(|it| it.pods.iter().filter(mounts_volume).any(|pod| Stay::of(pod).is_none()));
            let user = user.or(is_user_drained.then_some("a pod that the drain moves"))?;
            Some(format!("the last healthy replica of Longhorn volume {name}, which {user} uses"))
        };
        self.volumes.iter().filter_map(describe_if_last_replica).collect()
    }

    /// What would block the reboot of this node. Nothing does in a single-node cluster, because there is no other node to wait for.
    #[must_use]
    pub fn blockers(&self, facts: &Facts, node: &NodeFacts, is_drained: bool) -> Vec<Blocker> {
        if !has_several_nodes(facts) {
            return Vec::new();
        }
        let budgets = self.refusing_budgets(&node.name, is_drained).into_iter().map(|says| (BlockerKind::Budget, says));
        let replicas =
            self.last_replicas(&node.name, is_drained).into_iter().map(|says| (BlockerKind::LastReplica, says));
        let all = budgets.chain(replicas).chain(database_on(facts, node).map(|says| (BlockerKind::Database, says)));
        all.map(|(kind, says)| Blocker { kind, node: node.name.clone(), says }).collect()
    }
}

fn text<'a>(object: &'a Value, pointer: &str) -> &'a str {
    object.pointer(pointer).and_then(Value::as_str).unwrap_or_default()
}

fn has_several_nodes(facts: &Facts) -> bool {
    facts.cluster.as_ref().is_some_and(|cluster| cluster.nodes.len() > 1)
}

/// The address of the external database, if a server reaches it at an address of this node. If several servers reach it at a loopback
/// address, each is assumed to have a local proxy.
pub(crate) fn database_on(facts: &Facts, node: &NodeFacts) -> Option<String> {
    let databases =
        || facts.nodes.iter().filter_map(|server| Some((server, server.datastore.as_ref()?.external.as_ref()?)));
    let is_loopback = |address: &String| address.parse::<std::net::IpAddr>().is_ok_and(|it| it.is_loopback());
    let has_proxies = databases().filter(|(_, it)| it.host_addresses.iter().any(is_loopback)).count() > 1;
    let node_addresses: Vec<&String> = node.around.iter().flat_map(|it| it.addresses.iter().flatten()).collect();
    let is_here = |server: &NodeFacts, address| {
        node_addresses.contains(&address) || server.name == node.name && is_loopback(address) && !has_proxies
    };
    databases()
        .find(|(server, it)| it.host_addresses.iter().any(|address| is_here(server, address)))
        .map(|(_, it)| it.address.clone())
}

pub(crate) fn blockers_of(facts: &Facts, kind: BlockerKind) -> impl Iterator<Item = &Blocker> {
    facts.cluster.iter().flat_map(|cluster| &cluster.hindrances).filter(move |it| it.kind == kind)
}
