//! Replaces a CoreDNS or Traefik pod with a *twin* that keeps serving briefly after K3s terminates it (ADR 0035).
//!
//! Both close their ports immediately, while kube-proxy sends them requests for up to another second. A `preStop` hook cannot be
//! added to a running pod, and changing the template would terminate the pod in the same abrupt way. Belay therefore gives the
//! ReplicaSet a different pod. This is called an *exchange*, and the original is then the *former* pod.

use std::time::Duration;

use k8s_openapi::api::apps::v1::{Deployment, ReplicaSet};
use k8s_openapi::api::core::v1::{Node, Pod};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use kube::ResourceExt as _;
use kube::api::{DeleteParams, ListParams, Patch, PatchParams, PostParams};
use serde_json::{Value, json};

use crate::canary_pod::MANAGED_BY;
use crate::pods::has_ended;
use crate::spare_dns::{DNS_SELECTOR_LABEL, ENDPOINT_REMOVAL_DELAY};
use crate::twin_pod::{self, is_image};
use crate::{Api, ClusterError, Read, SpareOwner, canary_pod, node_room};

/// The label by which a ReplicaSet selects its pods. The Service does not select by it.
pub(crate) const TEMPLATE_HASH_LABEL: &str = "pod-template-hash";
/// Holds that label's value while the former pod is outside its ReplicaSet.
const FORMER_HASH: &str = "upgrade.belay/former-hash";
/// Stores the original value of the former pod's `managed-by` label, which is `belay` during the exchange.
const FORMER_MANAGER: &str = "upgrade.belay/former-manager";
/// How many pods the ReplicaSet had; one if the label is missing. The former pod can be removed when that many are ready again.
const FORMER_REPLICAS: &str = "upgrade.belay/former-replicas";
/// Of two pods in the same state, a ReplicaSet deletes the one with the lower cost.
pub(crate) const DELETION_COST: &str = "controller.kubernetes.io/pod-deletion-cost";
/// The same CPU request as a K3s Helm Job.
const CPU_REQUEST: &str = "100m";
/// For Traefik's twin, the spare and the new CoreDNS, the new metrics-server, and two Helm Jobs.
const CPU_OF_AN_UPGRADE: &str = "600m";
/// Traefik finishes open requests for 10 s by default.
const SHUTDOWN: Duration = Duration::from_secs(15);

/// An add-on whose pods are exchanged.
#[derive(Clone, Copy, Debug, PartialEq, Eq, derive_more::Display)]
pub enum ExchangedAddOn {
    #[display("CoreDNS")]
    CoreDns,
    Traefik,
}

/// The result of [`Api::begin_exchange`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Exchange {
    Begun,
    /// Every pod is new or already delays its shutdown, or an exchange is still in progress.
    Needless,
    /// Contains the reason.
    Impossible(String),
}

impl ExchangedAddOn {
    pub const ALL: [Self; 2] = [Self::CoreDns, Self::Traefik];

    /// Selects the pods behind its Service.
    const fn selector(self) -> &'static str {
        match self {
            Self::CoreDns => "k8s-app=kube-dns",
            Self::Traefik => "app.kubernetes.io/name=traefik,app.kubernetes.io/instance",
        }
    }

    /// Removing this label takes a pod out of the Service. Traefik's name label is kept, because network policies select by it.
    const fn serving_label(self) -> &'static str {
        match self {
            Self::CoreDns => DNS_SELECTOR_LABEL,
            Self::Traefik => "app.kubernetes.io/instance",
        }
    }

    /// Whether the pod belongs to the add-on itself. Users may run another Traefik beside K3s'.
    fn owns(self, pod: &Pod) -> bool {
        let set = pod.labels().get(TEMPLATE_HASH_LABEL).map(|hash| format!("traefik-{hash}"));
        let is_packaged =
            self == Self::CoreDns || pod.owner_references().iter().any(|it| Some(&it.name) == set.as_ref());
        is_packaged && !canary_pod::is_of_belay(pod)
    }

    /// Whether the add-on has as many ready pods as before the exchange, without the former pod.
    fn has_successor(self, former: &Pod, serving: &[Pod]) -> bool {
        let wanted = former.labels().get(FORMER_REPLICAS).and_then(|count| count.parse().ok()).unwrap_or(1);
        serving.iter().filter(|pod| self.owns(pod) && canary_pod::progress(pod).ready).count() >= wanted
    }
}

impl Api {
    /// Starts the exchange of one pod with this image. The former pod keeps serving as a spare pod. If Belay dies before it has
    /// created the twin, the ReplicaSet creates a pod itself.
    pub async fn begin_exchange(
        &self,
        add_on: ExchangedAddOn,
        image: &str,
        owner: &SpareOwner,
    ) -> Result<Exchange, ClusterError> {
        let (pods, action) = (self.pods_of_kube_system(), format!("replacing a {add_on} pod"));
        let serving = self.serving_pods(add_on).await?;
        let add_on_pods: Vec<&Pod> = serving.iter().filter(|pod| add_on.owns(pod)).collect();
        let original = add_on_pods
            .iter()
            .find(|pod| runs_image(pod, image) && canary_pod::progress(pod).ready && !delays_shutdown(pod));
        // CoreDNS' topology spread constraints may leave no room for another pod.
        let is_possible =
            !serving.iter().any(is_former) && (add_on != ExchangedAddOn::CoreDns || add_on_pods.len() == 1);
        let set = original.and_then(|pod| pod.owner_references().iter().find(|it| it.kind == "ReplicaSet"));
        let (Some(original), Some(set)) = (original, set) else { return Ok(Exchange::Needless) };
        if !is_possible {
            return Ok(Exchange::Needless);
        }
        let sets = kube::Api::<ReplicaSet>::namespaced(self.client.clone(), "kube-system");
        let set = self.ask(&action, sets.get(&set.name)).await?;
        let Some(mut twin) = twin_pod::of(add_on, original, set, image) else { return Ok(Exchange::Needless) };
        if add_on == ExchangedAddOn::Traefik {
            let deployments = kube::Api::<Deployment>::namespaced(self.client.clone(), "kube-system");
            if let Some(why) = why_no_second_pod(&self.ask(&action, deployments.get("traefik")).await?, &add_on_pods) {
                return Ok(Exchange::Impossible(why.to_owned()));
            }
        }
        // An admission policy may refuse the pod, and Kubernetes before 1.30 drops the hook.
        let dry_run = PostParams { dry_run: true, ..PostParams::default() };
        if !delays_shutdown(&self.ask(&action, pods.create(&dry_run, &twin)).await?) {
            return Ok(Exchange::Impossible("this Kubernetes version cannot delay a pod's termination".to_owned()));
        }
        let all = ListParams::default().match_any();
        let nodes = self.pages(Read::Nodes, &kube::Api::<Node>::all(self.client.clone()), &all).await?;
        let all_pods = self.pages(Read::Pods, &kube::Api::<Pod>::all(self.client.clone()), &all).await?;
        // The ReplicaSet may briefly have its own new pod, on any node, in addition to the twin. Both have a high priority, so on
        // a full node they would preempt a user's pod.
        if !node_room::all_can_take(&nodes, &all_pods, &[original, original]) {
            return Ok(Exchange::Impossible(format!("a node has no room for two more {add_on} pods")));
        }
        // K3s' Traefik requests no CPU, so on a small node it is starved while the Helm Jobs run.
        if add_on == ExchangedAddOn::Traefik
            && !twin_pod::has_cpu_setting(original)
            && let Some(twin_with_cpu) = with_spare_cpu(&twin, image, &nodes, &all_pods)
            && self.ask(&action, pods.create(&dry_run, &twin_with_cpu)).await.is_ok()
        {
            twin = twin_with_cpu;
        }
        let mut labels: Value = owner.labels().into_iter().collect();
        let (hash, manager) =
            (json!(original.labels().get(TEMPLATE_HASH_LABEL)), json!(original.labels().get(MANAGED_BY)));
        let replicas = json!(add_on_pods.len().to_string());
        merge(
            &mut labels,
            [
                (TEMPLATE_HASH_LABEL, Value::Null),
                (FORMER_HASH, hash),
                (FORMER_MANAGER, manager),
                (FORMER_REPLICAS, replicas),
            ],
        );
        self.set_labels(original, labels).await?;
        self.ask(&action, pods.create(&PostParams::default(), &twin)).await.map(|_| Exchange::Begun)
    }

    /// Removes the former pod once its replacement is ready. Returns true if no exchange is in progress any more.
    pub async fn finish_exchange(&self, add_on: ExchangedAddOn) -> Result<bool, ClusterError> {
        let serving = self.serving_pods(add_on).await?;
        let Some(former) = serving.iter().find(|pod| is_former(pod)) else { return Ok(true) };
        if !add_on.has_successor(former, &serving) {
            return Ok(false);
        }
        self.retire(add_on, former).await?;
        // Use the pod's own grace period, so that it can finish its requests.
        let (pods, name) = (self.pods_of_kube_system(), former.name_any());
        self.ask_for(&format!("deleting the Pod kube-system/{name}"), pods.delete(&name, &DeleteParams::background()))
            .await?;
        // If the kubelet does not remove the pod in time, the cleanup at the end of the run does.
        let _ = self.wait_until_gone(&pods, &name, SHUTDOWN).await;
        Ok(true)
    }

    /// Returns the former pod to its ReplicaSet, unless a replacement is ready. The ReplicaSet then deletes the replacement.
    pub async fn undo_exchange(&self, add_on: ExchangedAddOn) -> Result<(), ClusterError> {
        let serving = self.serving_pods(add_on).await?;
        for former in serving.iter().filter(|pod| is_former(pod) && !add_on.has_successor(pod, &serving)) {
            let added = SpareOwner::LABELS.into_iter().chain([FORMER_HASH, FORMER_MANAGER, FORMER_REPLICAS]);
            let mut labels: Value = added.map(|label| (label, Value::Null)).collect();
            let [hash, manager] = [FORMER_HASH, FORMER_MANAGER].map(|label| json!(former.labels().get(label)));
            merge(&mut labels, [(TEMPLATE_HASH_LABEL, hash), (MANAGED_BY, manager)]);
            self.set_labels(former, labels).await?;
        }
        Ok(())
    }

    /// Takes a former pod out of the Service, if an exchange has left one. Returns whether there was one.
    pub async fn retire_former(&self, add_on: ExchangedAddOn) -> Result<bool, ClusterError> {
        match self.serving_pods(add_on).await?.iter().find(|pod| is_former(pod)) {
            Some(former) => self.retire(add_on, former).await.map(|()| true),
            None => Ok(false),
        }
    }

    /// Takes the pod out of the Service, and waits until no node sends it requests.
    async fn retire(&self, add_on: ExchangedAddOn, pod: &Pod) -> Result<(), ClusterError> {
        self.set_labels(pod, json!({ add_on.serving_label(): null })).await?;
        tokio::time::sleep(ENDPOINT_REMOVAL_DELAY).await;
        Ok(())
    }

    /// Bypasses the cache, which may not yet reflect the changes of the last call.
    async fn serving_pods(&self, add_on: ExchangedAddOn) -> Result<Vec<Pod>, ClusterError> {
        let serving = ListParams::default().labels(add_on.selector());
        let listed = self.ask(&format!("listing the {add_on} pods"), self.pods_of_kube_system().list(&serving)).await?;
        Ok(listed.into_iter().filter(|pod| pod.metadata.deletion_timestamp.is_none() && !has_ended(pod)).collect())
    }

    async fn set_labels(&self, pod: &Pod, labels: Value) -> Result<(), ClusterError> {
        let (name, patch) = (pod.name_any(), Patch::Merge(json!({ "metadata": { "labels": labels } })));
        let (pods, action) = (self.pods_of_kube_system(), format!("labelling the Pod kube-system/{name}"));
        self.ask(&action, pods.patch(&name, &PatchParams::default(), &patch)).await.map(drop)
    }
}

/// The twin with a CPU request, if its node then still has room for the other pods of an upgrade.
fn with_spare_cpu(twin: &Pod, image: &str, nodes: &[Node], pods: &[Pod]) -> Option<Pod> {
    let name = &twin.spec.as_ref()?.node_name;
    let node = nodes.iter().find(|node| node.metadata.name == *name)?;
    let needed = twin_pod::with_cpu_request(twin, image, CPU_OF_AN_UPGRADE)?;
    let has_room = node_room::all_can_take(std::slice::from_ref(node), pods, &[&needed]);
    if has_room { twin_pod::with_cpu_request(twin, image, CPU_REQUEST) } else { None }
}

fn merge<const N: usize>(labels: &mut Value, more: [(&str, Value); N]) {
    if let Some(labels) = labels.as_object_mut() {
        labels.extend(more.map(|(label, value)| (label.to_owned(), value)));
    }
}

pub(crate) fn is_former(pod: &Pod) -> bool {
    pod.labels().contains_key(FORMER_HASH)
}

/// Whether the pod has a `preStop` hook, or Traefik's `requestAcceptGraceTimeout`, which has the same effect.
fn delays_shutdown(pod: &Pod) -> bool {
    pod.spec.iter().flat_map(|spec| &spec.containers).any(|container| {
        let is_grace_option = |argument: &String| argument.to_lowercase().contains("requestacceptgracetimeout");
        container.lifecycle.as_ref().is_some_and(|hooks| hooks.pre_stop.is_some())
            || container.args.iter().flatten().any(is_grace_option)
    })
}

fn runs_image(pod: &Pod, image: &str) -> bool {
    pod.spec.iter().flat_map(|spec| &spec.containers).any(|container| is_image(container.image.as_ref(), image))
}

/// Why a twin must not run alongside a pod of this Deployment, or could not be distinguished from its other pods.
fn why_no_second_pod(deployment: &Deployment, pods: &[&Pod]) -> Option<&'static str> {
    let spec = deployment.spec.as_ref()?;
    let pod = spec.template.spec.as_ref()?;
    let mut ports = pod.containers.iter().flat_map(|container| container.ports.iter().flatten());
    let strategy = spec.strategy.clone().unwrap_or_default();
    let surge = strategy.rolling_update.and_then(|it| it.max_surge);
    let has_no_surge = [IntOrString::Int(0), IntOrString::String("0%".to_owned())].map(Some).contains(&surge);
    if pod.host_network == Some(true) || ports.any(|port| port.host_port.is_some()) {
        Some("it uses ports of its node")
    } else if has_no_surge || strategy.type_.as_deref() == Some("Recreate") {
        Some("its update strategy allows no second pod")
    } else if let Some(why) = twin_pod::risk_of_new_traefik(pod) {
        Some(why)
    } else {
        (!pods.iter().all(|pod| canary_pod::progress(pod).ready)).then_some("one of its pods is not ready")
    }
}
