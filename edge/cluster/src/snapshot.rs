//! Reads the objects from which [`belay_vitals::Blame`] determines who changed what.

use std::collections::{BTreeMap, BTreeSet};

use belay_vitals::{LastRun, PodState, SHORT_LIVED_KINDS, Snapshot, object_name};
use http::{Request, header};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::{ContainerStatus, Pod};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use kube::ResourceExt as _;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::pod_activity::{containers, stuck};
use crate::pods::{has_ended, pod_facts};
use crate::{Api, ClusterError, canary_pod};

/// The API version, kind and resource of the objects that must be readable. Without the HelmCharts, for example, a change by a
/// Helm job would be attributed to the object's owner.
const REQUIRED: [[&str; 3]; 14] = [
    ["apps/v1", "Deployment", "deployments"],
    ["apps/v1", "StatefulSet", "statefulsets"],
    ["apps/v1", "DaemonSet", "daemonsets"],
    ["v1", "Service", "services"],
    ["v1", "Endpoints", "endpoints"],
    ["v1", "ConfigMap", "configmaps"],
    ["v1", "Secret", "secrets"],
    ["v1", "Node", "nodes"],
    ["discovery.k8s.io/v1", "EndpointSlice", "endpointslices"],
    ["networking.k8s.io/v1", "Ingress", "ingresses"],
    ["networking.k8s.io/v1", "NetworkPolicy", "networkpolicies"],
    ["apiregistration.k8s.io/v1", "APIService", "apiservices"],
    ["helm.cattle.io/v1", "HelmChart", "helmcharts"],
    ["helm.cattle.io/v1", "HelmChartConfig", "helmchartconfigs"],
];
/// These are read if the cluster has their CRD. A kind that cannot be read is never used to attribute a failure to a user's change.
const OPTIONAL: [[&str; 3]; 6] = [
    ["traefik.io/v1alpha1", "IngressRoute", "ingressroutes"],
    ["traefik.containo.us/v1alpha1", "IngressRoute", "ingressroutes"],
    ["traefik.io/v1alpha1", "Middleware", "middlewares"],
    ["gateway.networking.k8s.io/v1", "HTTPRoute", "httproutes"],
    ["gateway.networking.k8s.io/v1", "Gateway", "gateways"],
    ["longhorn.io/v1beta2", "Volume", "volumes"],
];
const DEFINITIONS: [&str; 3] = ["apiextensions.k8s.io/v1", "CustomResourceDefinition", "customresourcedefinitions"];
const ONLY_METADATA: &str = "application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1";

#[derive(Clone)]
struct Resource {
    api_version: String,
    kind: String,
    plural: String,
}

#[derive(Deserialize)]
struct List<T> {
    #[serde(default = "Option::default")]
    items: Option<Vec<T>>,
}

impl Resource {
    fn new([api_version, kind, plural]: [&str; 3]) -> Self {
        Self { api_version: api_version.to_owned(), kind: kind.to_owned(), plural: plural.to_owned() }
    }

    /// The name that its CRD would have.
    fn definition(&self) -> String {
        format!("{}.{}", self.plural, self.api_version.split('/').next().unwrap_or_default())
    }

    /// The API server answers this request from its cache. The selectors exclude objects that no user writes.
    fn request(&self) -> http::Result<Request<Vec<u8>>> {
        let root = if self.api_version == "v1" { "api" } else { "apis" };
        let selector = match self.kind.as_str() {
            "Secret" => "&fieldSelector=type%21%3Dhelm.sh%2Frelease.v1",
            "APIService" => "&labelSelector=%21kube-aggregator.kubernetes.io%2Fautomanaged",
            "Endpoints" => "&labelSelector=endpoints.kubernetes.io%2Fmanaged-by%21%3Dendpoint-controller",
            "EndpointSlice" => {
                "&labelSelector=endpointslice.kubernetes.io%2Fmanaged-by%21%3Dendpointslice-controller.k8s.io"
            }
            _ => "",
        };
        let only_metadata = matches!(self.kind.as_str(), "ConfigMap" | "Secret" | "CustomResourceDefinition");
        Request::get(format!("/{root}/{}/{}?resourceVersion=0{selector}", self.api_version, self.plural))
            .header(header::ACCEPT, if only_metadata { ONLY_METADATA } else { "application/json" })
            .header(header::USER_AGENT, "belay-changes")
            .body(Vec::new())
    }
}

impl Api {
    /// Of ConfigMaps and Secrets, this reads only the metadata.
    pub async fn snapshot(&self, now: Timestamp) -> Result<Snapshot, ClusterError> {
        let mut pods: Vec<Pod> = self.list_raw(&Resource::new(["v1", "Pod", "pods"])).await?;
        pods.retain(|pod| {
            !has_ended(pod) && pod.metadata.deletion_timestamp.is_none() && !canary_pod::is_of_belay(pod)
        });
        let mut controllers: Vec<OwnerReference> =
            pods.iter().flat_map(|pod| pod.owner_references().to_vec()).collect();
        let pods: Vec<PodState> = pods.into_iter().map(|pod| pod_state(&pod)).collect();

        let mut lists = Vec::new();
        // One at a time, so that a small server needs no further connections.
        for resource in REQUIRED.map(Resource::new) {
            let list = match self.list_raw::<Value>(&resource).await {
                // K3s runs without these CRDs if its Helm controller is disabled.
                Err(error) if error.is_absent() && resource.kind.starts_with("HelmChart") => Vec::new(),
                list => list?,
            };
            lists.push((resource, Some(list)));
        }
        let listed = lists.iter().flat_map(|(_, list)| list.iter().flatten());
        let references = listed.filter_map(|it| it.pointer("/metadata/ownerReferences")?.as_array()).flatten();
        controllers.extend(references.filter_map(|it| OwnerReference::deserialize(it).ok()));

        let mut definitions = self.live_definitions().await?;
        let mut custom = self.custom_resources_of(&controllers).await;
        custom.extend(OPTIONAL.map(Resource::new));
        custom.retain(|it| definitions.contains_key(&it.definition()));
        if !custom.is_empty() {
            for resource in custom {
                let list = self.list_raw(&resource).await.ok();
                lists.push((resource, list));
            }
            // Objects that have just vanished with their CRD must not look deleted by their owner.
            definitions = self.live_definitions().await?;
        }

        let unread: BTreeSet<String> =
            lists.iter().filter(|(_, list)| list.is_none()).map(|(it, _)| it.kind.clone()).collect();
        // The kinds that were read, each with the UIDs of its CRDs. A built-in kind has none.
        let mut kinds: BTreeMap<String, String> = BTreeMap::new();
        let mut objects = Vec::new();
        for (resource, list) in lists.into_iter().filter(|(it, _)| !unread.contains(&it.kind)) {
            let definition_uids = kinds.entry(resource.kind.clone()).or_default();
            if let Some(uid) = definitions.get(&resource.definition()) {
                definition_uids.push_str(uid);
            }
            objects.extend(list.into_iter().flatten().map(|object| (resource.kind.clone(), object)));
        }
        Ok(Snapshot::new(kinds, &objects, &pods, now))
    }

    /// The UID of each CRD that is not being deleted.
    async fn live_definitions(&self) -> Result<BTreeMap<String, String>, ClusterError> {
        let all: Vec<kube::core::DynamicObject> = self.list_raw(&Resource::new(DEFINITIONS)).await?;
        let live = all.iter().filter(|it| it.metadata.deletion_timestamp.is_none());
        Ok(live.map(|it| (it.name_any(), it.uid().unwrap_or_default())).collect())
    }

    /// The custom resources among these controllers, as far as their names can be looked up in the cluster.
    async fn custom_resources_of(&self, controllers: &[OwnerReference]) -> Vec<Resource> {
        let is_listed = |kind: &str| REQUIRED.iter().chain(&OPTIONAL).any(|[_, listed, _]| *listed == kind);
        let custom = controllers.iter().filter(|it| it.controller == Some(true) && it.api_version.contains('.'));
        let kinds: BTreeSet<(&str, &str)> = custom.map(|it| (it.api_version.as_str(), it.kind.as_str())).collect();
        let mut found = Vec::new();
        for (api_version, kind) in
            kinds.into_iter().filter(|(_, kind)| !is_listed(kind) && !SHORT_LIVED_KINDS.contains(kind))
        {
            if let Ok(Some((resource, _))) = self.find_kind("finding the kind of a controller", api_version, kind).await
            {
                found.push(Resource::new([api_version, kind, &resource.plural]));
            }
        }
        found
    }

    async fn list_raw<T: DeserializeOwned>(&self, resource: &Resource) -> Result<Vec<T>, ClusterError> {
        let listed =
            async { self.client.request::<List<T>>(resource.request().map_err(kube::Error::HttpError)?).await };
        let list = self.ask(&format!("listing the {}", resource.plural), listed).await?;
        Ok(list.items.unwrap_or_default())
    }
}

fn pod_state(pod: &Pod) -> PodState {
    let facts = pod_facts(pod, &BTreeMap::new());
    let (kind, name) = facts.owner.as_deref().and_then(|owner| owner.split_once(' ')).unwrap_or(("Pod", &facts.name));
    PodState {
        workload: object_name(kind, &facts.namespace, name),
        labels: pod.labels().clone(),
        node: pod.spec.as_ref().and_then(|spec| spec.node_name.clone()),
        created: pod.metadata.creation_timestamp.as_ref().map(|at| at.0),
        is_ready: facts.ready,
        stuck: stuck(pod),
        last_runs: containers(pod).filter_map(last_run).collect(),
    }
}

fn last_run(container: &ContainerStatus) -> Option<LastRun> {
    // A container that ended with its node has the reason `Unknown`.
    let run =
        container.last_state.as_ref()?.terminated.as_ref().filter(|it| it.reason.as_deref() != Some("Unknown"))?;
    let restarts = u32::try_from(container.restart_count).ok()?;
    Some(LastRun { restarts, started: run.started_at.as_ref()?.0, ended: run.finished_at.as_ref()?.0 })
}
