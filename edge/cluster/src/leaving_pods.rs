//! Reads the pods of nodes that are about to be drained or rebooted, and whether they can be rescheduled.

use std::collections::{BTreeMap, BTreeSet};

use belay_facts::{NodePod, NodePods};
use k8s_openapi::api::core::v1::{Namespace, PersistentVolume, Pod, Service};
use kube::ResourceExt as _;
use kube::api::ListParams;

use crate::placement::{Cluster, Placement, node_of};
use crate::pods::{Related, claims_of};
use crate::volume_servers::{VolumeServers, has_address_of_server};
use crate::{Api, ClusterError, Read};

/// Substrings of the names of CSI drivers whose volumes block the kernel when the network or their server is down.
const NETWORK_DRIVERS: [&str; 7] = ["longhorn", "nfs", "smb", "iscsi", "ceph", "democratic-csi", "synology"];

impl Api {
    /// Evaluates each node as if it were the only one to go down. `may_leave` selects the pods that need another node.
    pub async fn leaving_pods(
        &self,
        names: &[&str],
        may_leave: fn(&NodePod) -> bool,
    ) -> Result<Vec<NodePods>, ClusterError> {
        let client = || self.client.clone();
        let (nodes, pods, volumes, budgets) =
            (kube::Api::all(client()), kube::Api::all(client()), kube::Api::all(client()), kube::Api::all(client()));
        let (nodes, pods, volumes, budgets) = tokio::try_join!(
            Box::pin(self.list(Read::Nodes, &nodes)),
            Box::pin(self.list_cached(Read::Pods, &pods)),
            Box::pin(self.list_cached(Read::PersistentVolumes, &volumes)),
            Box::pin(self.list(Read::DisruptionBudgets, &budgets)),
        )?;
        let namespaces = self
            .ask("listing the namespaces", kube::Api::<Namespace>::all(client()).list(&ListParams::default()))
            .await?;
        let namespaces = namespaces.into_iter().map(|it| (it.name_any(), it.labels().clone())).collect();
        let services = match has_address_of_server(&pods, &volumes) {
            true => {
                let (services, all) = (kube::Api::<Service>::all(client()), ListParams::default().match_any());
                self.ask("listing the services", services.list(&all)).await?.items
            }
            false => Vec::new(),
        };
        let servers = VolumeServers { nodes: &nodes, pods: &pods, services: &services };
        let related = Related { volumes, budgets, leases: Vec::new() };
        Ok(names
            .iter()
            .map(|name| of_node(name, (&nodes, &pods, &namespaces), &related, &servers, may_leave))
            .collect())
    }
}

/// The pods of one node. Each pod that has to leave is placed on another node in a simulation, or gets the reason why it cannot be.
fn of_node(
    node: &str,
    cluster: Cluster<'_>,
    related: &Related,
    servers: &VolumeServers<'_>,
    may_leave: fn(&NodePod) -> bool,
) -> NodePods {
    let (_, all_pods, _) = cluster;
    let node_pods: Vec<Pod> = all_pods.iter().filter(|pod| node_of(pod) == node).cloned().collect();
    let mut found = related.pods_of(node, &node_pods);
    let volumes = related.volumes.iter().filter_map(by_claim).collect();
    let by_uid: BTreeMap<String, &Pod> = node_pods.iter().filter_map(|pod| Some((pod.uid()?, pod))).collect();
    let mut leaving = Vec::new();
    for facts in &mut found.pods {
        let Some(pod) = by_uid.get(&facts.uid) else { continue };
        // A PodDisruptionBudget already counts a terminating pod as unavailable.
        facts.ready &= pod.metadata.deletion_timestamp.is_none();
        facts.network_volumes = network_volumes(pod, &volumes);
        facts.served_by = servers.of_pod(pod, &volumes);
        if may_leave(facts) {
            leaving.push((facts, *pod));
        }
    }
    // A workload that cannot move keeps running here, which may affect the affinities of the other pods, so evaluate those again.
    loop {
        let mut placement = Placement::new(cluster, &volumes, node, |pod| {
            leaving.iter().any(|(_, it)| it.metadata.uid == pod.metadata.uid)
        });
        // A pod with an affinity to another moving pod can be placed only in the second round.
        for is_first in [true, false] {
            for (facts, pod) in leaving.iter_mut().filter(|(it, _)| is_first || it.cannot_move.is_some()) {
                facts.cannot_move = placement.place(pod).err().map(str::to_owned);
            }
        }
        let workload = |pod: &NodePod| (pod.namespace.clone(), pod.owner.clone());
        let moving: BTreeSet<_> =
            leaving.iter().filter(|(it, _)| it.cannot_move.is_none()).map(|(it, _)| workload(it)).collect();
        let count_before = leaving.len();
        leaving.retain(|(it, _)| moving.contains(&workload(it)));
        if leaving.len() == count_before {
            break;
        }
    }
    for budget in &related.budgets {
        let allowed =
            budget.status.as_ref().and_then(|it| u32::try_from(it.disruptions_allowed?).ok()).filter(|it| *it > 0);
        if let Some(allowed) = allowed {
            found.allowed.insert(format!("{}/{}", budget.namespace().unwrap_or_default(), budget.name_any()), allowed);
        }
    }
    found
}

/// The volume, keyed by the namespace and name of its claim. `None` for a released volume: it still refers to its claim, whose
/// name a newer volume may be bound to.
fn by_claim(volume: &PersistentVolume) -> Option<((&str, &str), &PersistentVolume)> {
    let is_released = volume.status.as_ref().is_some_and(|it| it.phase.as_deref() == Some("Released"));
    if is_released {
        return None;
    }
    let claim = volume.spec.as_ref()?.claim_ref.as_ref()?;
    Some(((claim.namespace.as_deref()?, claim.name.as_deref()?), volume))
}

/// The driver of each of the pod's network volumes, by the volume's name.
fn network_volumes(pod: &Pod, volumes: &BTreeMap<(&str, &str), &PersistentVolume>) -> BTreeMap<String, String> {
    let built_in = |nfs: bool, iscsi: bool| nfs.then_some("nfs").or(iscsi.then_some("iscsi")).map(str::to_owned);
    let namespace = pod.namespace().unwrap_or_default();
    let claimed_volumes = claims_of(pod).into_iter().filter_map(|claim| {
        let volume = volumes.get(&(namespace.as_str(), claim.as_str()))?;
        let spec = volume.spec.as_ref()?;
        let driver = spec
            .csi
            .as_ref()
            .map(|it| it.driver.clone())
            .filter(|it| NETWORK_DRIVERS.iter().any(|part| it.contains(part)));
        Some((volume.name_any(), driver.or_else(|| built_in(spec.nfs.is_some(), spec.iscsi.is_some()))?))
    });
    let inline_volumes = pod.spec.iter().flat_map(|spec| spec.volumes.iter().flatten());
    claimed_volumes
        .chain(inline_volumes.filter_map(|it| Some((it.name.clone(), built_in(it.nfs.is_some(), it.iscsi.is_some())?))))
        .collect()
}
