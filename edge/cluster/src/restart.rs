//! Replaces one pod of a Deployment without changing the Deployment, to test whether its application can start (ADR 0049).
//!
//! Belay takes the old pod out of its ReplicaSet, which creates a new one. The old pod is then deleted or, if the new one fails,
//! returned. Every pod that Belay creates or changes for such a test, including the copies of `pod_copy`, has one label that says what
//! is left to do. So [`Api::end_restarts`] can clean up after a kill at any point.

use belay_facts::{error_summary, shorten};
use belay_vitals::{NewPod, Stuck};
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::{ContainerStatus, Pod};
use k8s_openapi::api::discovery::v1::EndpointSlice;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use kube::ResourceExt as _;
use kube::api::{DeleteParams, ListParams, Patch, PatchParams};
use serde_json::{Value, json};

use crate::lingering_pod::{DELETION_COST, TEMPLATE_HASH_LABEL};
use crate::old_pod::{OldPod, set_of};
use crate::operators::selector_of;
use crate::pod_activity::{containers, stuck};
use crate::spare_dns::ENDPOINT_REMOVAL_DELAY;
use crate::{Api, ClusterError};

/// Its value is [`COPY`], [`ENDING`], or the template hash with which an old pod returns to its ReplicaSet.
pub(crate) const RESTART: &str = "upgrade.belay/restart";
pub(crate) const COPY: &str = "copy";
const ENDING: &str = "ending";

/// The time by which the restart ends, unless its Belay process has died.
pub(crate) const UNTIL: &str = "upgrade.belay/restart-until";
const LONGEST_RESTART: SignedDuration = SignedDuration::from_mins(30);
/// The labels that network policies most often select by.
const APP_NAME_LABELS: [&str; 3] = ["app", "app.kubernetes.io/name", "k8s-app"];

/// Which restarts to end.
#[derive(Clone, Copy, Debug)]
pub enum Ending<'a> {
    All,
    Only(&'a OldPod),
    /// The restarts that no Belay process can still be working on at this time.
    Overdue(Timestamp),
}

/// Where pods reach one API server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ApiEndpoint {
    pub address: String,
    pub port: i32,
}

impl Api {
    /// Takes the pod out of its ReplicaSet, which then creates another. Services do not select by that label, so it keeps serving.
    pub async fn release_pod(&self, old: &OldPod, now: Timestamp) -> Result<(), ClusterError> {
        let labels = json!({ TEMPLATE_HASH_LABEL: null, RESTART: old.pod.labels().get(TEMPLATE_HASH_LABEL) });
        self.patch_metadata(&old.pod, json!({ "labels": labels, "annotations": { UNTIL: until(now) }, "ownerReferences": owners(&old.pod, false) })).await
    }

    /// The pod that the ReplicaSet has created since.
    pub async fn replacement_of(&self, old: &OldPod) -> Result<Option<NewPod>, ClusterError> {
        let hash = old.pod.labels().get(TEMPLATE_HASH_LABEL).cloned().unwrap_or_default();
        let pods = self.pods_of_set(&old.namespace(), &old.set.name_any(), &hash).await?;
        Ok(pods.iter().find(|pod| !old.siblings.contains(&pod.name_any())).map(new_pod))
    }

    /// `name` includes the namespace.
    pub async fn new_pod(&self, name: &str) -> Result<Option<NewPod>, ClusterError> {
        Ok(self.pod_named(name).await?.filter(|pod| pod.metadata.deletion_timestamp.is_none()).as_ref().map(new_pod))
    }

    /// Takes the old pod out of its Services, and deletes it when they have stopped sending it requests.
    pub async fn retire_pod(&self, old: &OldPod) -> Result<(), ClusterError> {
        let services = self.services_in(&old.namespace()).await?;
        let selectors = services.iter().filter_map(|it| selector_of(it, &old.pod));
        // Removing one label for each Service is enough. The pod needs the others for its network policies.
        let labels_to_remove: Vec<&String> =
            selectors.filter_map(|it| it.keys().min_by_key(|key| APP_NAME_LABELS.contains(&key.as_str()))).collect();
        let labels =
            labels_to_remove.iter().map(|label| (label.as_str(), Value::Null)).chain([(RESTART, json!(ENDING))]);
        self.patch_metadata(&old.pod, json!({ "labels": labels.collect::<Value>() })).await?;
        if !labels_to_remove.is_empty() {
            tokio::time::sleep(ENDPOINT_REMOVAL_DELAY).await;
        }
        self.delete_pod(&old.pod).await
    }

    /// Deletes the copies and the pods that were being retired, and returns the other old pods to their ReplicaSets. Returns a
    /// sentence for each pod.
    pub async fn end_restarts(&self, which: Ending<'_>) -> Result<Vec<String>, ClusterError> {
        let pods = match which {
            Ending::Only(old) => self.pods_in(&old.namespace()),
            Ending::All | Ending::Overdue(_) => kube::Api::all(self.client.clone()),
        };
        let mut pods =
            self.ask("listing the pods of restarts", pods.list(&ListParams::default().labels(RESTART))).await?.items;
        let is_selected = |pod: &Pod| match which {
            Ending::All => true,
            Ending::Only(old) => pod.owner_references().iter().any(|it| it.name == old.set.name_any()),
            Ending::Overdue(now) => {
                pod.annotations().get(UNTIL).and_then(|it| it.parse().ok()).is_none_or(|until: Timestamp| until < now)
            }
        };
        pods.retain(|pod| is_selected(pod) && pod.metadata.deletion_timestamp.is_none());
        let mut done = Vec::new();
        for pod in &pods {
            match pod.labels().get(RESTART).map(String::as_str) {
                Some(COPY | ENDING) => {
                    self.delete_pod(pod).await?;
                    done.push(format!("removed Pod {}", full_name(pod)));
                }
                Some(hash) => {
                    self.return_to_set(pod, hash).await?;
                    done.push(format!("returned Pod {} to its ReplicaSet", full_name(pod)));
                }
                None => {}
            }
        }
        Ok(done)
    }

    /// The log line that best explains the failure of a pod. `None` if its log cannot be read.
    pub async fn failure_log_line(&self, name: &str) -> Option<String> {
        let pod = self.pod_named(name).await.ok()??;
        let container = &containers(&pod).max_by_key(|it| (it.restart_count, has_run(it), !it.ready))?.name;
        let path = format!(
            "/api/v1/namespaces/{}/pods/{}/log?container={container}&tailLines=200",
            pod.namespace()?,
            pod.name_any()
        );
        for previous in [true, false] {
            if let Ok((status, log)) = self.get("reading the log of a pod", &format!("{path}&previous={previous}"), 1 << 20).await
                && status.is_success()
                && let line = error_summary(&log)
                // The kubelet answers this with 200 if the container has been removed.
                && !(line.is_empty() || line.starts_with("unable to retrieve container logs"))
            {
                return Some(shorten(line));
            }
        }
        None
    }

    /// The API servers behind the Service `kubernetes`.
    pub async fn api_endpoints(&self) -> Result<Vec<ApiEndpoint>, ClusterError> {
        let slices = kube::Api::<EndpointSlice>::namespaced(self.client.clone(), "default");
        let slice = self.ask("reading the endpoints of the API", slices.get("kubernetes")).await?;
        let port = slice.ports.iter().flatten().find_map(|it| it.port);
        let addresses = slice.endpoints.into_iter().flatten().flat_map(|it| it.addresses);
        Ok(addresses.filter_map(|address| Some(ApiEndpoint { address, port: port? })).collect())
    }

    /// The ReplicaSet then has one pod too many. It deletes one that is not ready, or else the one with the lowest deletion cost.
    async fn return_to_set(&self, pod: &Pod, hash: &str) -> Result<(), ClusterError> {
        let set = pod.owner_references().iter().find(|it| it.kind == "ReplicaSet").map(|it| it.name.as_str());
        let others = self.pods_of_set(&pod.namespace().unwrap_or_default(), set.unwrap_or_default(), hash).await?;
        // The new pod may be ready between crashes, so lower its deletion cost.
        let newest = others.last().filter(|it| it.creation_timestamp() >= pod.creation_timestamp());
        if let Some(crashing) = newest.filter(|it| new_pod(it).crashes > 0) {
            self.patch_metadata(crashing, json!({ "annotations": { DELETION_COST: "-1" } })).await?;
        }
        let labels = json!({ TEMPLATE_HASH_LABEL: hash, RESTART: null });
        self.patch_metadata(
            pod,
            json!({ "labels": labels, "annotations": { UNTIL: null }, "ownerReferences": owners(pod, true) }),
        )
        .await
    }

    /// The oldest first.
    async fn pods_of_set(&self, namespace: &str, set: &str, hash: &str) -> Result<Vec<Pod>, ClusterError> {
        let (action, of_set) = (
            format!("listing the pods of {set}"),
            ListParams::default().labels(&format!("{TEMPLATE_HASH_LABEL}={hash}")),
        );
        let mut pods = self.ask(&action, self.pods_in(namespace).list(&of_set.match_any())).await?.items;
        pods.retain(|pod| set_of(pod) == Some(set) && pod.metadata.deletion_timestamp.is_none());
        pods.sort_by_key(Pod::creation_timestamp);
        Ok(pods)
    }

    async fn pod_named(&self, name: &str) -> Result<Option<Pod>, ClusterError> {
        let (namespace, pod) = name.split_once('/').unwrap_or_default();
        self.ask_for(&format!("reading the Pod {name}"), self.pods_in(namespace).get(pod)).await
    }

    async fn patch_metadata(&self, pod: &Pod, metadata: Value) -> Result<(), ClusterError> {
        let (pods, patch) =
            (self.pods_in(&pod.namespace().unwrap_or_default()), Patch::Merge(json!({ "metadata": metadata })));
        let action = format!("labelling the Pod {}", full_name(pod));
        self.ask_for(&action, pods.patch(&pod.name_any(), &PatchParams::default(), &patch)).await.map(drop)
    }

    async fn delete_pod(&self, pod: &Pod) -> Result<(), ClusterError> {
        let (action, pods) =
            (format!("deleting the Pod {}", full_name(pod)), self.pods_in(&pod.namespace().unwrap_or_default()));
        self.ask_for(&action, pods.delete(&pod.name_any(), &DeleteParams::default())).await.map(drop)
    }
}

/// The value of the annotation [`UNTIL`] for a restart that starts now.
pub(crate) fn until(now: Timestamp) -> String {
    now.checked_add(LONGEST_RESTART).unwrap_or(now).to_string()
}

pub(crate) fn full_name(pod: &Pod) -> String {
    format!("{}/{}", pod.namespace().unwrap_or_default(), pod.name_any())
}

/// The pod's owner references, with the ReplicaSet as its controller or not. It always stays an owner, because Argo CD would
/// prune a pod that has its labels and no owner.
pub(crate) fn owners(pod: &Pod, set_controls: bool) -> Vec<OwnerReference> {
    let mut owners = pod.owner_references().to_vec();
    owners.iter_mut().filter(|it| it.kind == "ReplicaSet").for_each(|set| set.controller = Some(set_controls));
    owners
}

pub(crate) fn has_run(container: &ContainerStatus) -> bool {
    let mut states = [&container.state, &container.last_state].into_iter().flatten();
    states.any(|state| state.running.is_some() || state.terminated.is_some())
}

fn new_pod(pod: &Pod) -> NewPod {
    let (status, stuck) = (pod.status.clone().unwrap_or_default(), stuck(pod));
    // A copy has a readiness gate that never passes, so only its containers can become ready.
    let ready_condition =
        if pod.labels().get(RESTART).is_some_and(|it| it == COPY) { "ContainersReady" } else { "Ready" };
    // Take the maximum, not the sum, because sidecars that hold leases all exit at the same time.
    let restarts = containers(pod).filter_map(|it| u32::try_from(it.restart_count).ok()).max().unwrap_or(0);
    let states = containers(pod).flat_map(|it| [&it.state, &it.last_state]).flatten();
    let is_oom_killed =
        states.filter_map(|it| it.terminated.as_ref()?.reason.as_ref()).any(|reason| reason == "OOMKilled");
    let mut waiting = containers(pod).filter_map(|it| it.state.as_ref()?.waiting.as_ref()?.reason.as_deref());
    // A pod of a Deployment fails only if its node refuses or evicts it.
    let refusal = (status.phase.as_deref() == Some("Failed")).then(|| {
        format!("was refused by its node: {}", status.message.clone().or(status.reason.clone()).unwrap_or_default())
    });
    NewPod {
        name: full_name(pod),
        has_run: containers(pod).any(has_run),
        is_ready: status.conditions.iter().flatten().any(|it| it.type_ == ready_condition && it.status == "True"),
        crashes: restarts + u32::from(matches!(stuck, Some(Stuck::Crashes { .. }))),
        stuck,
        runtime_fails: waiting.any(|reason| matches!(reason, "CreateContainerError" | "RunContainerError")),
        lacks_room: refusal.or(is_oom_killed.then(|| "ran out of memory".to_owned())),
    }
}
