//! Whether a pod's replacement could be scheduled on another node, according to the filters of the Kubernetes scheduler
//! (`pkg/scheduler/framework/plugins`).
//!
//! It does not consider preemption, which would only terminate another pod.

mod neighbours;
mod node_terms;

pub(crate) use node_terms::tolerates;

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::api::core::v1::{Node, PersistentVolume, Pod, PodSpec};
use kube::ResourceExt as _;

use crate::node_room::has_room;
use crate::pods::{claims_of, has_ended};
use neighbours::Neighbours;

/// The labels of each namespace.
pub(crate) type Namespaces = BTreeMap<String, BTreeMap<String, String>>;
/// The nodes, all pods, and the namespaces.
pub(crate) type Cluster<'a> = (&'a [Node], &'a [Pod], &'a Namespaces);

/// The nodes with their pods, while the pods of one node leave it one by one.
pub(crate) struct Placement<'a> {
    nodes: Vec<(&'a Node, Vec<&'a Pod>)>,
    volumes: &'a BTreeMap<(&'a str, &'a str), &'a PersistentVolume>,
    drained: &'a str,
    namespaces: &'a Namespaces,
}

impl<'a> Placement<'a> {
    /// `is_leaving` says which pods of the drained node count as gone.
    pub(crate) fn new(
        (nodes, pods, namespaces): Cluster<'a>,
        volumes: &'a BTreeMap<(&'a str, &'a str), &'a PersistentVolume>,
        drained: &'a str,
        is_leaving: impl Fn(&Pod) -> bool,
    ) -> Self {
        let mut by_node: BTreeMap<&str, Vec<&Pod>> = BTreeMap::new();
        for pod in pods {
            let is_gone = has_ended(pod) || (node_of(pod) == drained && is_leaving(pod));
            if !is_gone {
                by_node.entry(node_of(pod)).or_default().push(pod);
            }
        }
        let nodes =
            nodes.iter().map(|node| (node, by_node.remove(node.name_any().as_str()).unwrap_or_default())).collect();
        Self { nodes, volumes, drained, namespaces }
    }

    /// Puts the pod on the fitting node with the fewest pods, or says why none fits.
    pub(crate) fn place(&mut self, pod: &'a Pod) -> Result<(), &'static str> {
        let index = self.find_node(pod)?;
        if let Some((_, pods)) = self.nodes.get_mut(index) {
            pods.push(pod);
        }
        Ok(())
    }

    fn find_node(&self, pod: &Pod) -> Result<usize, &'static str> {
        let spec = match &pod.spec {
            Some(spec) if !names_its_node(pod) => spec,
            _ => return Err("it selects this node by name"),
        };
        let namespace = pod.namespace().unwrap_or_default();
        let claims = claims_of(pod);
        let volumes: Vec<&PersistentVolume> = claims
            .iter()
            .filter_map(|claim| self.volumes.get(&(namespace.as_str(), claim.as_str())).copied())
            .collect();
        let neighbours = LazyCell::new(|| Neighbours::new(pod, spec, &self.nodes, self.drained, self.namespaces));
        let filters: [Filter<'_>; 7] = [
            ("no other node is ready and schedulable", &|node, _| {
                node.name_any() != self.drained && node_terms::is_open(node, spec)
            }),
            ("its volume is on this node", &|node, _| volumes.iter().all(|volume| node_terms::reaches(node, volume))),
            ("its node selector or affinity matches no other node", &|node, _| node_terms::is_selected(node, spec)),
            ("it does not tolerate the taints of the other nodes", &|node, _| node_terms::is_tolerated(node, spec)),
            ("its host port is in use on the other nodes", &|_, node_pods| has_free_ports(spec, node_pods)),
            ("its pod affinity or spread constraints allow no other node", &|node, _| neighbours.allow(node)),
            ("no other node has room for it", &|node, node_pods| has_room(node, node_pods, pod)),
        ];
        let mut candidates: Vec<_> = self.nodes.iter().enumerate().collect();
        for (why, fits) in filters {
            candidates.retain(|(_, (node, node_pods))| fits(node, node_pods));
            if candidates.is_empty() {
                return Err(why);
            }
        }
        Ok(candidates.iter().min_by_key(|(_, (_, node_pods))| node_pods.len()).map_or(0, |(index, _)| *index))
    }
}

/// The reason to report if no node passes, and the predicate on a node and its pods.
type Filter<'a> = (&'static str, &'a dyn Fn(&Node, &[&Pod]) -> bool);

pub(crate) fn node_of(pod: &Pod) -> &str {
    pod.spec.as_ref().and_then(|spec| spec.node_name.as_deref()).unwrap_or_default()
}

/// Whether the pod's template sets `nodeName`. The field has no manager if the scheduler set it, and all of K3s' controllers use
/// the manager name `k3s`.
fn names_its_node(pod: &Pod) -> bool {
    let of_controllers = pod
        .managed_fields()
        .iter()
        .filter(|it| matches!(it.manager.as_deref(), Some("k3s" | "kube-controller-manager")));
    of_controllers.filter_map(|it| it.fields_v1.as_ref()).any(|fields| fields.0.pointer("/f:spec/f:nodeName").is_some())
}

fn has_free_ports(spec: &PodSpec, node_pods: &[&Pod]) -> bool {
    host_ports(spec).iter().all(|(port, protocol, address)| {
        let mut taken = node_pods.iter().filter_map(|pod| pod.spec.as_ref()).flat_map(host_ports);
        !taken.any(|(other_port, other_protocol, other_address)| {
            let addresses_overlap = other_address.zip(*address).is_none_or(|(a, b)| a == b);
            other_port == *port && other_protocol == *protocol && addresses_overlap
        })
    })
}

/// The port, the protocol, and the address unless it is a wildcard.
fn host_ports(spec: &PodSpec) -> BTreeSet<(i32, &str, Option<&str>)> {
    let sidecars = spec.init_containers.iter().flatten().filter(|it| it.restart_policy.as_deref() == Some("Always"));
    let ports = spec.containers.iter().chain(sidecars).flat_map(|it| it.ports.iter().flatten());
    ports
        .filter_map(|it| {
            Some((
                it.host_port.filter(|port| *port > 0)?,
                it.protocol.as_deref().unwrap_or("TCP"),
                it.host_ip.as_deref().filter(|ip| *ip != "0.0.0.0"),
            ))
        })
        .collect()
}

#[cfg(test)]
mod tests;
