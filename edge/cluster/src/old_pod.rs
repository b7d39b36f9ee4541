//! Chooses the pod of a Deployment that Belay copies or replaces to test whether an operator can start (ADR 0049), and verifies
//! that this is safe now.

use std::collections::BTreeSet;
use std::time::Duration;

use k8s_openapi::api::apps::v1::{Deployment, ReplicaSet};
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::{Node, Pod, Service};
use kube::ResourceExt as _;
use kube::api::{ListParams, PostParams};
use kube::core::Selector;

use crate::lingering_pod::TEMPLATE_HASH_LABEL;
use crate::operators::traffic_for_copy;
use crate::placement::node_of;
use crate::pods::{has_ended, on_node};
use crate::second_pod::{SecondPod, obstacle};
use crate::{Api, ClusterError, Read, canary_pod, node_room};

/// Limits the wait for a lease, and for `minReadySeconds`.
const LONGEST_WAIT: Duration = Duration::from_secs(150);

/// The pod that Belay copies or replaces.
#[derive(Clone, Debug)]
pub struct OldPod {
    pub(crate) pod: Pod,
    pub(crate) set: ReplicaSet,
    /// The names of all pods that the Deployment had.
    pub(crate) siblings: BTreeSet<String>,
    /// The leases of which it is the elected holder.
    pub(crate) leases: Vec<Lease>,
}

#[derive(Debug)]
pub enum Selection {
    Pod(Box<OldPod>),
    /// The Deployment was deleted, or scaled to zero.
    Gone,
    /// Contains the reason.
    Unsafe(String),
}

impl OldPod {
    /// How long a replacement pod may have to wait until it is elected leader.
    #[must_use]
    pub fn lease_time(&self) -> Duration {
        let seconds = self.leases.iter().filter_map(|it| it.spec.as_ref()?.lease_duration_seconds).max();
        Duration::from_secs(seconds.and_then(|it| u64::try_from(it).ok()).unwrap_or(0)).min(LONGEST_WAIT)
    }

    /// How long the Deployment wants a new pod to be ready before it counts.
    #[must_use]
    pub fn min_ready(&self) -> Duration {
        let seconds = self.set.spec.as_ref().and_then(|it| u64::try_from(it.min_ready_seconds?).ok());
        Duration::from_secs(seconds.unwrap_or(0)).min(LONGEST_WAIT)
    }

    pub(crate) fn namespace(&self) -> String {
        self.pod.namespace().unwrap_or_default()
    }
}

impl Api {
    /// Prefers the leader, because only a new leader shows that the operator works. `workload` has the form `Deployment shop/web`.
    pub async fn select_old_pod(&self, workload: &str, purpose: SecondPod) -> Result<Selection, ClusterError> {
        let (namespace, name) = workload.split_once(' ').and_then(|(_, it)| it.split_once('/')).unwrap_or_default();
        let (action, deployments) =
            (format!("reading {workload}"), kube::Api::<Deployment>::namespaced(self.client.clone(), namespace));
        let deployment = self.ask_for(&action, deployments.get(name)).await?;
        let Some(spec) = deployment.and_then(|it| it.spec).filter(|it| it.replicas != Some(0)) else {
            return Ok(Selection::Gone);
        };
        let refuse = |why: &str| Ok(Selection::Unsafe(why.to_owned()));
        if let Some(why) = obstacle(&spec, purpose) {
            return refuse(why);
        }
        let Ok(selector) = Selector::try_from(spec.selector) else { return refuse("its selector cannot be read") };
        let mut pods =
            self.ask(&action, self.pods_in(namespace).list(&ListParams::default().labels_from(&selector))).await?.items;
        let siblings = pods.iter().map(Pod::name_any).collect();
        // The selectors of two Deployments may overlap.
        let is_of_deployment = |pod: &Pod| {
            pod.labels().get(TEMPLATE_HASH_LABEL).is_some_and(|hash| set_of(pod) == Some(&format!("{name}-{hash}")))
        };
        pods.retain(|pod| is_of_deployment(pod) && pod.metadata.deletion_timestamp.is_none() && !has_ended(pod));
        let sets: BTreeSet<&str> = pods.iter().filter_map(set_of).collect();
        let is_complete = usize::try_from(spec.replicas.unwrap_or(1)).is_ok_and(|wanted| wanted == pods.len());
        let leases = self.list_cached(Read::Leases, &kube::Api::<Lease>::all(self.client.clone())).await?;
        let pod = pods.iter().max_by_key(|pod| leases.iter().any(|lease| is_held_by(lease, pod)));
        let is_stable = sets.len() == 1 && is_complete && pods.iter().all(|pod| canary_pod::progress(pod).ready);
        let pod = match pod {
            Some(pod) if is_stable => pod,
            _ => return refuse("it is rolling out, or not all of its pods are ready"),
        };
        if purpose == SecondPod::Copy {
            if let Some(why) = traffic_for_copy(&self.services_in(namespace).await?, pod) {
                return refuse(&why);
            }
        } else if !self.may_evict(pod).await? {
            return refuse("a PodDisruptionBudget allows no disruption");
        } else if !self.preempts_nothing(pod).await? {
            return refuse("its node is full, and a new pod would preempt others");
        }
        if let Some(why) = self.memory_shortage(pod).await? {
            return refuse(&why);
        }
        let sets = kube::Api::<ReplicaSet>::namespaced(self.client.clone(), namespace);
        let set = self.ask(&action, sets.get(set_of(pod).unwrap_or_default())).await?;
        let leases = leases.into_iter().filter(|lease| is_held_by(lease, pod)).collect();
        Ok(Selection::Pod(Box::new(OldPod { pod: pod.clone(), set, siblings, leases })))
    }

    /// Whether the old pod has ended, and other pods hold its leases.
    pub async fn has_handed_over(&self, old: &OldPod) -> Result<bool, ClusterError> {
        let action = format!("waiting for the successor of the Pod {}/{}", old.namespace(), old.pod.name_any());
        if self.ask_for(&action, self.pods_in(&old.namespace()).get(&old.pod.name_any())).await?.is_some() {
            return Ok(false);
        }
        for lease in &old.leases {
            let leases = kube::Api::<Lease>::namespaced(self.client.clone(), &lease.namespace().unwrap_or_default());
            let current = self.ask_for(&action, leases.get(&lease.name_any())).await?;
            if current.is_some_and(|current| holder(&current).is_empty() || is_held_by(&current, &old.pod)) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    async fn may_evict(&self, pod: &Pod) -> Result<bool, ClusterError> {
        let (name, pods) = (pod.name_any(), self.pods_in(&pod.namespace().unwrap_or_default()));
        let eviction = serde_json::json!({ "apiVersion": "policy/v1", "kind": "Eviction", "metadata": { "name": name },
            "deleteOptions": { "dryRun": ["All"] } });
        let dry_run = PostParams { dry_run: true, ..PostParams::default() };
        let request = pods.create_subresource::<_, serde_json::Value>("eviction", &name, &dry_run, &eviction);
        match self.ask(&format!("asking the budgets of the Pod {name}"), request).await {
            Err(ClusterError::Status { status: 429, message, .. }) if message.contains("disruption budget") => {
                Ok(false)
            }
            answer => answer.map(|_| true),
        }
    }

    /// The scheduler preempts only if no node has room, and only for a pod with a priority.
    async fn preempts_nothing(&self, pod: &Pod) -> Result<bool, ClusterError> {
        if pod.spec.as_ref().and_then(|spec| spec.priority).is_none_or(|priority| priority <= 0) {
            return Ok(true);
        }
        let nodes = kube::Api::<Node>::all(self.client.clone());
        let node = self.ask("reading a node", nodes.get(node_of(pod))).await?;
        let node_pods =
            self.pages(Read::Pods, &kube::Api::<Pod>::all(self.client.clone()), &on_node(node_of(pod))).await?;
        Ok(node_room::has_room(&node, &Vec::from_iter(node_pods.iter().filter(|it| !has_ended(it))), pod))
    }

    pub(crate) async fn services_in(&self, namespace: &str) -> Result<Vec<Service>, ClusterError> {
        let services = kube::Api::<Service>::namespaced(self.client.clone(), namespace);
        Ok(self.ask("listing the Services", services.list(&ListParams::default().match_any())).await?.items)
    }

    pub(crate) fn pods_in(&self, namespace: &str) -> kube::Api<Pod> {
        kube::Api::namespaced(self.client.clone(), namespace)
    }
}

/// The name of the ReplicaSet that controls the pod.
pub(crate) fn set_of(pod: &Pod) -> Option<&str> {
    let mut owners = pod.owner_references().iter();
    owners.find(|it| it.kind == "ReplicaSet" && it.controller == Some(true)).map(|it| it.name.as_str())
}

fn holder(lease: &Lease) -> &str {
    lease.spec.as_ref().and_then(|spec| spec.holder_identity.as_deref()).unwrap_or_default()
}

/// Whether the pod is the elected holder of the lease. A leader uses its host name in its identity. A lease that is named after
/// the pod does not count, because it is never handed over.
pub(crate) fn is_held_by(lease: &Lease, pod: &Pod) -> bool {
    let name = pod.name_any();
    holder(lease).contains(&name) && !lease.name_any().contains(&name)
}
