//! Reads the pods of one node, and the objects that determine how node or API downtime affects them: volumes,
//! PodDisruptionBudgets and leases.

use std::collections::BTreeMap;

use belay_facts::{DisruptionBudget, HeldLease, NodePod, NodePods, NodeVolume, PodPart};
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::{PersistentVolume, Pod, Volume};
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use kube::ResourceExt as _;
use kube::api::ListParams;
use kube::core::{Selector, SelectorExt as _};

use crate::{Api, ClusterError, Read};

/// The annotation of pods that the kubelet created from a file on the node.
const MIRROR: &str = "kubernetes.io/config.mirror";
const HOSTNAME: &str = "kubernetes.io/hostname";
const TEMPLATE_HASH: &str = "pod-template-hash";

impl Api {
    /// Reads the pods of `node` and what binds them to it. Also returns a message for each list that could not be read.
    /// The four lists are read at the same time, all from the API server's cache, which has an index for the pods of a
    /// node.
    ///
    /// # Errors
    /// If the pods could not be listed.
    pub async fn node_pods(&self, node: &str) -> Result<(NodePods, Vec<String>), ClusterError> {
        let client = || self.client.clone();
        let (pods, volumes) = (kube::Api::<Pod>::all(client()), kube::Api::all(client()));
        let (budgets, leases) = (kube::Api::all(client()), kube::Api::all(client()));
        let on_node = on_node(node);
        let (pods, volumes, budgets, leases) = tokio::join!(
            self.pages(Read::Pods, &pods, &on_node),
            self.list_cached(Read::PersistentVolumes, &volumes),
            self.list_cached(Read::DisruptionBudgets, &budgets),
            self.list_cached(Read::Leases, &leases),
        );
        let mut missing = Missing::default();
        let related = Related {
            volumes: missing.or_none(PodPart::Volumes, volumes),
            budgets: missing.or_none(PodPart::Budgets, budgets),
            leases: missing.or_none(PodPart::Leases, leases),
        };
        let mut found = related.pods_of(node, &pods?);
        found.unread = missing.parts;
        Ok((found, missing.notes))
    }
}

/// Selects the pods of a node. The API server answers from its cache, which has an index for them.
pub(crate) fn on_node(node: &str) -> ListParams {
    ListParams::default().match_any().fields(&format!("spec.nodeName={node}"))
}

/// The lists that could not be read, and why.
#[derive(Default)]
struct Missing {
    parts: Vec<PodPart>,
    notes: Vec<String>,
}

impl Missing {
    /// The items of a list, or none if it could not be read.
    fn or_none<T>(&mut self, part: PodPart, list: Result<Vec<T>, ClusterError>) -> Vec<T> {
        list.unwrap_or_else(|error| {
            self.parts.push(part);
            self.notes.push(error.to_string());
            Vec::new()
        })
    }
}

/// The objects that are read in addition to the pods.
pub(crate) struct Related {
    pub volumes: Vec<PersistentVolume>,
    pub budgets: Vec<PodDisruptionBudget>,
    pub leases: Vec<Lease>,
}

impl Related {
    /// The facts of the pods that have not ended, each with its volumes, budgets and leases.
    pub(crate) fn pods_of(&self, node: &str, pods: &[Pod]) -> NodePods {
        let node_volumes_by_claim: BTreeMap<(&str, &str), NodeVolume> =
            self.volumes.iter().filter_map(bound_volume).collect();
        let mut blocking_budgets = Vec::new();
        let active: Vec<&Pod> = pods.iter().filter(|pod| !has_ended(pod)).collect();
        let mut found: Vec<NodePod> = active.iter().map(|pod| pod_facts(pod, &node_volumes_by_claim)).collect();
        for budget in &self.budgets {
            let mut selects_any = false;
            for (facts, _) in found.iter_mut().zip(&active).filter(|(_, pod)| selects(budget, pod)) {
                facts.budgets.push(budget.name_any());
                selects_any = true;
            }
            if selects_any && let Some(facts) = blocking(budget) {
                blocking_budgets.push(facts);
            }
        }
        for lease in &self.leases {
            assign_lease(&mut found, lease);
        }
        found.sort();
        blocking_budgets.sort();
        NodePods { node: node.to_owned(), pods: found, blocking_budgets, ..NodePods::default() }
    }
}

/// Adds a lease to the pod that holds it. The identity of the holder begins with a host name, which is the name of the
/// pod unless the pod uses the node's network. If several pods have that name, the one in the lease's namespace is the
/// holder.
fn assign_lease(pods: &mut [NodePod], lease: &Lease) {
    let Some(spec) = &lease.spec else { return };
    let Some(holder) = spec.holder_identity.as_deref().and_then(|id| id.split('_').next()) else { return };
    let (namespace, seconds) = (lease.namespace().unwrap_or_default(), spec.lease_duration_seconds);
    let is_ambiguous = pods.iter().filter(|pod| pod.name == holder).count() > 1;
    let mut named = pods.iter_mut().filter(|pod| pod.name == holder);
    if let Some(pod) = named.find(|pod| !is_ambiguous || pod.namespace == namespace) {
        let seconds = seconds.and_then(|seconds| u32::try_from(seconds).ok()).unwrap_or(0);
        pod.leases.push(HeldLease { lease: format!("{namespace}/{}", lease.name_any()), seconds });
    }
}

/// Whether the pod has ended, so that an upgrade cannot disturb it.
pub(crate) fn has_ended(pod: &Pod) -> bool {
    let phase = pod.status.as_ref().and_then(|status| status.phase.as_deref());
    matches!(phase, Some("Succeeded" | "Failed"))
}

pub(crate) fn pod_facts(pod: &Pod, node_volumes_by_claim: &BTreeMap<(&str, &str), NodeVolume>) -> NodePod {
    let (namespace, name) = (pod.namespace().unwrap_or_default(), pod.name_any());
    let conditions = pod.status.iter().filter_map(|status| status.conditions.as_ref()).flatten();
    let ready = conditions.filter(|condition| condition.type_ == "Ready").any(|condition| condition.status == "True");
    let volumes = || pod.spec.iter().filter_map(|spec| spec.volumes.as_ref()).flatten();
    let on_disk =
        |volume: &&Volume| volume.empty_dir.as_ref().is_some_and(|dir| dir.medium.as_deref() != Some("Memory"));

    let containers = pod.status.iter().filter_map(|status| status.container_statuses.as_ref()).flatten();
    let is_static = pod.annotations().contains_key(MIRROR);
    NodePod {
        uid: pod.uid().unwrap_or_default(),
        restarts: containers
            .map(|container| u32::try_from(container.restart_count).unwrap_or(0))
            .fold(0, u32::saturating_add),
        owner: if is_static { None } else { owner(pod) },
        ready,
        is_static,
        is_pinned: pod.spec.iter().flat_map(|spec| &spec.node_selector).any(|wanted| wanted.contains_key(HOSTNAME)),
        host_paths: volumes().filter_map(|volume| Some(volume.host_path.as_ref()?.path.clone())).collect(),
        empty_dirs: volumes().filter(on_disk).map(|volume| volume.name.clone()).collect(),
        node_volumes: claims_of(pod)
            .into_iter()
            .filter_map(|claim| node_volumes_by_claim.get(&(namespace.as_str(), claim.as_str())).cloned())
            .collect(),
        namespace,
        name,
        ..NodePod::default()
    }
}

pub(crate) fn claims_of(pod: &Pod) -> Vec<String> {
    let claim_name = |volume: &Volume| match (&volume.persistent_volume_claim, &volume.ephemeral) {
        (Some(claim), _) => Some(claim.claim_name.clone()),
        (None, Some(_)) => Some(format!("{}-{}", pod.name_any(), volume.name)),
        (None, None) => None,
    };
    pod.spec.iter().flat_map(|spec| spec.volumes.iter().flatten()).filter_map(claim_name).collect()
}

/// The controller of a pod, such as `StatefulSet db`. For a ReplicaSet of a Deployment it is the Deployment, as in
/// `core/objects`.
pub(crate) fn owner(pod: &Pod) -> Option<String> {
    let owners = pod.owner_references();
    let owner = owners.iter().find(|owner| owner.controller == Some(true)).or_else(|| owners.first())?;
    let hash = if owner.kind == "ReplicaSet" { pod.labels().get(TEMPLATE_HASH) } else { None };
    let deployment = hash.and_then(|hash| owner.name.strip_suffix(hash.as_str())?.strip_suffix('-'));
    Some(match deployment {
        Some(name) => format!("Deployment {name}"),
        None => format!("{} {}", owner.kind, owner.name),
    })
}

/// The claim and the facts of a volume that exists only on certain nodes, because of its kind or its node affinity.
/// `None` for any other volume, and for one without a claim.
fn bound_volume(volume: &PersistentVolume) -> Option<((&str, &str), NodeVolume)> {
    let spec = volume.spec.as_ref()?;
    let path = match (&spec.local, &spec.host_path) {
        (Some(local), _) => Some(&local.path),
        (None, Some(host)) => Some(&host.path),
        (None, None) => None,
    };
    let required = spec.node_affinity.as_ref().and_then(|affinity| affinity.required.as_ref());
    if path.is_none() && required.is_none() {
        return None;
    }
    let reference = spec.claim_ref.as_ref()?;
    let (namespace, claim) = (reference.namespace.as_deref()?, reference.name.as_deref()?);
    let facts =
        NodeVolume { claim: claim.to_owned(), volume: volume.name_any(), path: path.cloned().unwrap_or_default() };
    Some(((namespace, claim), facts))
}

/// Whether a budget selects a pod. Without a selector it selects nothing; with an empty one, all pods of its namespace.
/// A selector that cannot be read counts as selecting the pod, because the result is only used for warnings.
pub(crate) fn selects(budget: &PodDisruptionBudget, pod: &Pod) -> bool {
    let Some(selector) = budget.spec.as_ref().and_then(|spec| spec.selector.clone()) else { return false };
    let selector: Option<Selector> = selector.try_into().ok();
    budget.namespace() == pod.namespace() && selector.is_none_or(|selector| selector.matches(pod.labels()))
}

/// The facts of a budget that allows no disruption now; `None` if it allows one.
pub(crate) fn blocking(budget: &PodDisruptionBudget) -> Option<DisruptionBudget> {
    let number = |n: Option<i32>| n.and_then(|n| u64::try_from(n).ok()).unwrap_or(0);
    let requirement = budget.spec.as_ref().and_then(|spec| {
        let text = |value: &IntOrString| match value {
            IntOrString::Int(number) => number.to_string(),
            IntOrString::String(text) => text.clone(),
        };
        let min_available = spec.min_available.as_ref().map(|value| format!("minAvailable {}", text(value)));
        min_available.or_else(|| spec.max_unavailable.as_ref().map(|value| format!("maxUnavailable {}", text(value))))
    });
    let status = budget.status.as_ref().filter(|status| status.disruptions_allowed.unwrap_or(0) <= 0);
    status.map(|status| DisruptionBudget {
        namespace: budget.namespace().unwrap_or_default(),
        name: budget.name_any(),
        asks: requirement.unwrap_or_default(),
        healthy: number(status.current_healthy),
        expected: number(status.expected_pods),
    })
}

#[cfg(test)]
mod tests;
