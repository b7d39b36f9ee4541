//! Which pods a drain evicts, and how a plan predicts that.

use std::collections::{BTreeMap, BTreeSet};

use belay_facts::{NodePod, NodePods, Span};
use serde::{Deserialize, Serialize};

const DNS: &str = "Deployment kube-system/coredns";

/// The drain of one node, based on its pods when the plan was made. The `drain` step reads the pods again.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields, default)]
pub struct Drain {
    pub within: Span,
    /// No other node can take pods, so this one is not drained.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_left_out: bool,
    /// The pods could not be read, so the lists are empty.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_unread: bool,
    /// The workloads that move to other nodes, such as `Deployment shop/web`.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub moves: BTreeSet<String>,
    /// The moving workloads that lose the contents of an `emptyDir`.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub loses_files: BTreeSet<String>,
    /// Workloads that cannot move, each with the reason. Those that are tied to their node, such as DaemonSets, are omitted.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub stays: BTreeSet<String>,
    /// Workloads whose eviction a budget refuses now, each with that budget.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub blocks: BTreeSet<String>,
}

/// Why a drain leaves a pod where it is. Its containers keep running while K3s restarts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, derive_more::Display)]
pub enum Stay<'a> {
    #[display("it is tied to its node")]
    OfNode,
    #[display("no controller would recreate it")]
    NoController,
    #[display("it runs to completion")]
    Job,
    #[display("{_0}")]
    Bound(&'a str),
    /// K3s runs a single DNS pod, and every application depends on it.
    #[display("the cluster needs its DNS")]
    Dns,
}

impl<'a> Stay<'a> {
    /// `None` if a drain moves the pod.
    #[must_use]
    pub fn of(pod: &'a NodePod) -> Option<Self> {
        match pod.owner.as_deref().and_then(|owner| owner.split(' ').next()) {
            _ if pod.is_static => Some(Self::OfNode),
            // Longhorn's instance manager serves the volumes of the pods that stay.
            Some("DaemonSet" | "Node" | "InstanceManager") => Some(Self::OfNode),
            None => Some(Self::NoController),
            Some(_) if workload_of(pod) == DNS => Some(Self::Dns),
            Some("Job") => Some(Self::Job),
            Some(_) => pod.cannot_move.as_deref().map(Self::Bound),
        }
    }
}

/// Whether a controller would create a replacement pod that some node can run. A reboot evicts all such pods, even those whose
/// replacement must wait for the same node, so that they terminate gracefully and leave their Services first.
#[must_use]
pub fn may_leave(pod: &NodePod) -> bool {
    matches!(Stay::of(pod), None | Some(Stay::Bound(_)))
}

impl Drain {
    /// A reboot moves CoreDNS in a step of its own.
    pub(crate) fn count_dns_as_moved(&mut self) {
        if self.stays.remove(&format!("{DNS} ({})", Stay::Dns)) {
            self.moves.insert(DNS.to_owned());
        }
    }

    /// Predicts the drain of a node with these pods. `within` is its deadline.
    pub(crate) fn predict(within: Span, pods: Option<&NodePods>) -> Self {
        let mut drain = Self { within, is_unread: pods.is_none(), ..Self::default() };
        let Some(pods) = pods else { return drain };
        for pod in &pods.pods {
            let workload = workload_of(pod);
            match Stay::of(pod) {
                Some(Stay::OfNode) => {}
                Some(why) => drop(drain.stays.insert(format!("{workload} ({why})"))),
                None => {
                    if pod.ready
                        && let Some(budget) = refusing_budget(pods, pod)
                    {
                        drain.blocks.insert(format!("{workload}: {budget}"));
                    }
                    if !pod.empty_dirs.is_empty() {
                        drain.loses_files.insert(workload.clone());
                    }
                    drain.moves.insert(workload);
                }
            }
        }
        drain
    }
}

/// The pods that a drain evicts from its node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Moving {
    /// The number of evicted pods of each workload.
    replicas: BTreeMap<String, u32>,
    budgets: BTreeSet<String>,
}

impl Moving {
    #[must_use]
    pub fn of(pods: &NodePods) -> Self {
        let mut moving = Self::default();
        for pod in pods.pods.iter().filter(|pod| Stay::of(pod).is_none()) {
            *moving.replicas.entry(workload_of(pod)).or_default() += 1;
            moving.budgets.extend(pod.budgets.iter().map(|name| format!("{}/{name}", pod.namespace)));
        }
        moving
    }

    /// Why this drain must wait for those of other nodes, as a clause. `ready` says how many replicas each workload has ready.
    #[must_use]
    pub fn clash(&self, others: &[&Self], ready: &BTreeMap<String, u32>) -> Option<String> {
        if let Some(budget) = others.iter().flat_map(|other| &other.budgets).find(|it| self.budgets.contains(*it)) {
            return Some(format!("PodDisruptionBudget {budget} protects pods on both"));
        }
        let evicts_all_replicas = |(workload, here): &(&String, &u32)| {
            let elsewhere: u32 = others.iter().filter_map(|other| other.replicas.get(*workload)).sum();
            elsewhere > 0 && ready.get(*workload).is_none_or(|ready| *here + elsewhere >= *ready)
        };
        self.replicas
            .iter()
            .find(evicts_all_replicas)
            .map(|(workload, _)| format!("together they run all replicas of {workload}"))
    }
}

/// Such as `Deployment shop/web`. A pod without a controller is its own workload.
#[must_use]
pub fn workload_of(pod: &NodePod) -> String {
    let (kind, name) = pod.owner.as_deref().and_then(|owner| owner.split_once(' ')).unwrap_or(("Pod", &pod.name));
    format!("{kind} {}/{name}", pod.namespace)
}

/// Why the API refuses to evict this pod now, as a clause that names the budget.
#[must_use]
pub fn refusing_budget(pods: &NodePods, pod: &NodePod) -> Option<String> {
    if pod.budgets.len() > 1 {
        return Some(format!(
            "PodDisruptionBudgets {} all select it, and the API refuses to evict such a pod",
            pod.budgets.join(" and ")
        ));
    }
    let budget =
        pods.blocking_budgets.iter().find(|it| it.namespace == pod.namespace && pod.budgets.contains(&it.name))?;
    let (name, asks, healthy, expected) = (&budget.name, &budget.asks, budget.healthy, budget.expected);
    Some(format!("PodDisruptionBudget {name} allows no eviction ({asks}, {healthy} of {expected} healthy)"))
}
