//! Moves CoreDNS off a cordoned node that is about to reboot, without losing DNS queries (ADR 0040).

use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt as _;
use kube::api::{ListParams, ObjectMeta, Patch, PatchParams};
use serde_json::{Map, Value, json};

use crate::placement::node_of;
use crate::spare_dns::{DNS_SELECTOR_LABEL, ENDPOINT_REMOVAL_DELAY};
use crate::{Api, ClusterError, Read, SpareOwner, SpareState, canary_pod};

/// The name prefix of the temporary pod that answers queries in the meantime.
pub(crate) const TEMPORARY_DNS_PREFIX: &str = "belay-moved-dns-";

impl Api {
    /// The nodes with a ready pod behind the Service, each with whether that pod is Belay's.
    pub async fn dns_nodes(&self) -> Result<Vec<(String, bool)>, ClusterError> {
        let pods = self.serving_dns_pods().await?;
        Ok(pods
            .iter()
            .filter(|pod| canary_pod::progress(pod).ready)
            .map(|pod| (node_of(pod).to_owned(), canary_pod::is_of_belay(pod)))
            .collect())
    }

    /// Creates a temporary CoreDNS pod unless it exists. It keeps its priority, so that the replacement CoreDNS pod does not
    /// preempt it.
    pub async fn start_dns_elsewhere(&self, owner: &SpareOwner) -> Result<SpareState, ClusterError> {
        let name = format!("{TEMPORARY_DNS_PREFIX}{}", owner.turn);
        let action = format!("starting the Pod kube-system/{name}");
        if let Some(pod) = self.ask_for(&action, self.pods_of_kube_system().get(&name)).await? {
            return Ok(SpareState::of(&pod));
        }
        let deployments = kube::Api::<Deployment>::namespaced(self.client.clone(), "kube-system");
        let template = self.ask(&action, deployments.get("coredns")).await?.spec.unwrap_or_default().template;
        let metadata = ObjectMeta {
            name: Some(name),
            labels: template.metadata.and_then(|it| it.labels),
            ..ObjectMeta::default()
        };
        Ok(SpareState::of(&self.create_spare(Pod { metadata, spec: template.spec, status: None }, owner).await?))
    }

    /// Takes the node's pods out of the Service, and deletes them when they no longer receive queries. The same write marks each
    /// as a spare pod, so that none is left behind if Belay is killed.
    pub async fn end_dns_on(&self, node: &str, owner: &SpareOwner) -> Result<(), ClusterError> {
        let mut labels: Map<String, Value> =
            owner.labels().into_iter().map(|(key, value)| (key.to_owned(), value.into())).collect();
        labels.insert(DNS_SELECTOR_LABEL.to_owned(), Value::Null);
        let patch = Patch::Merge(json!({ "metadata": { "labels": labels } }));
        for name in self.serving_dns_pods().await?.iter().filter(|pod| node_of(pod) == node).map(Pod::name_any) {
            let action = format!("removing the Pod kube-system/{name} from the Service");
            self.ask_for(&action, self.pods_of_kube_system().patch(&name, &PatchParams::default(), &patch)).await?;
            tokio::time::sleep(ENDPOINT_REMOVAL_DELAY).await;
            self.remove_canary(&name).await?;
        }
        Ok(())
    }

    async fn serving_dns_pods(&self) -> Result<Vec<Pod>, ClusterError> {
        let serving = ListParams::default().labels(&format!("{DNS_SELECTOR_LABEL}=kube-dns"));
        let pods = self.pages(Read::Pods, &self.pods_of_kube_system(), &serving).await?;
        Ok(pods.into_iter().filter(|pod| pod.metadata.deletion_timestamp.is_none()).collect())
    }
}
