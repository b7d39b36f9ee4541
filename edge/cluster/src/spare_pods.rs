//! Creates and removes *spare pods*: temporary pods that serve while K3s replaces an add-on such as CoreDNS (ADR 0035).

use belay_facts::Span;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt as _;
use kube::api::{ListParams, PostParams};
use tokio::task::JoinSet;

use crate::lingering_pod::is_former;
use crate::moved_dns::TEMPORARY_DNS_PREFIX;
use crate::{Api, ClusterError, ExchangedAddOn, canary_pod};

const COMPONENT: (&str, &str) = ("app.kubernetes.io/component", "spare");
const RUN: &str = "upgrade.belay/run";
const TURN: &str = "upgrade.belay/turn";

/// The run that owns some spare pods, and how long they may live.
#[derive(Clone, Debug)]
pub struct SpareOwner {
    pub run: String,
    /// Identifies the upgrade of one node within the run, and is part of the pods' names. It is the run ID or, in a cluster with
    /// several servers, the result of [`crate::agent_run`].
    pub turn: String,
    /// After this time the kubelet terminates the pod, so that none runs forever.
    pub life: Span,
}

impl SpareOwner {
    pub(crate) const LABELS: [&str; 4] = [canary_pod::MANAGED_BY, COMPONENT.0, RUN, TURN];

    pub(crate) fn labels(&self) -> [(&'static str, &str); 4] {
        [(canary_pod::MANAGED_BY, "belay"), COMPONENT, (RUN, &self.run), (TURN, &self.turn)]
    }
}

/// The state of a spare pod.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SpareState {
    Ready,
    /// Contains what the pod is waiting for.
    Starting(String),
    /// Contains the reason.
    Impossible(String),
}

impl SpareState {
    pub(crate) fn of(pod: &Pod) -> Self {
        match canary_pod::progress(pod) {
            progress if progress.ready => Self::Ready,
            progress if progress.failed => Self::Impossible(progress.message),
            progress => Self::Starting(progress.message),
        }
    }
}

impl Api {
    /// Creates a pod with the labels and the deadline of its owner.
    pub(crate) async fn create_spare(&self, mut pod: Pod, owner: &SpareOwner) -> Result<Pod, ClusterError> {
        pod.labels_mut().extend(owner.labels().map(|(key, value)| (key.to_owned(), value.to_owned())));
        pod.spec.get_or_insert_default().active_deadline_seconds = i64::try_from(owner.life.as_seconds()).ok();
        let action = format!("creating the Pod kube-system/{}", pod.name_any());
        let pods = self.pods_of_kube_system();
        let created = self.ask(&action, pods.create(&PostParams::default(), &pod)).await;
        if created.is_ok() {
            return created;
        }
        // A LimitRange may demand more than a spare pod asks for. It fills in its own values if there are none.
        pod.spec.iter_mut().flat_map(|spec| &mut spec.containers).for_each(|container| container.resources = None);
        self.ask(&action, pods.create(&PostParams::default(), &pod)).await.or(created)
    }

    /// Removes the spare pods that are no longer wanted, and returns their names. `is_wanted` gets each pod's run and `turn`.
    pub async fn remove_spares(&self, is_wanted: impl Fn(&str, &str) -> bool) -> Result<Vec<String>, ClusterError> {
        let (label, value) = COMPONENT;
        let of_belay = ListParams::default().labels(&format!("{label}={value}"));
        let spares = of_belay.clone().match_any();
        let found = self.ask_for("listing the spare pods", self.pods_of_kube_system().list(&spares)).await?;
        let is_unwanted = |pod: &Pod| {
            pod.labels().get(RUN).zip(pod.labels().get(TURN)).is_some_and(|(run, turn)| !is_wanted(run, turn))
        };
        let mut unwanted: Vec<Pod> = found.into_iter().flatten().filter(is_unwanted).collect();
        if unwanted.iter().any(is_former) {
            // A former pod may be the only one that works. If it returns to its ReplicaSet, it is no spare any more.
            for add_on in ExchangedAddOn::ALL {
                self.undo_exchange(add_on).await?;
            }
            let remaining = self.ask("listing the spare pods", self.pods_of_kube_system().list(&of_belay)).await?;
            unwanted = remaining.into_iter().filter(is_unwanted).collect();
            if unwanted.iter().any(is_former) {
                self.retire_former(ExchangedAddOn::Traefik).await?;
            }
        }
        let is_temporary_dns =
            |pod: &Pod| pod.name_any().starts_with(TEMPORARY_DNS_PREFIX) && canary_pod::progress(pod).ready;
        // The temporary pod is the cluster's only DNS server until CoreDNS' own pod is ready again.
        if unwanted.iter().any(is_temporary_dns) && self.dns_nodes().await?.iter().all(|(_, is_of_belay)| *is_of_belay)
        {
            unwanted.retain(|pod| !is_temporary_dns(pod));
        }
        let mut removals = JoinSet::new();
        for name in unwanted.iter().map(Pod::name_any) {
            let api = self.clone();
            removals.spawn(async move {
                api.retire_spare_dns(&name).await?;
                Ok(api.remove_canary(&name).await?.then(|| format!("Pod kube-system/{name}")))
            });
        }
        let removed: Result<Vec<Option<String>>, ClusterError> = removals.join_all().await.into_iter().collect();
        let mut removed: Vec<String> = removed?.into_iter().flatten().collect();
        removed.sort();
        Ok(removed)
    }
}
