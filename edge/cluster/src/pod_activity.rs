//! Reads what the pods of all nodes are doing: which are becoming ready, which are pulling an image, and why others cannot start.

use std::collections::BTreeMap;

use belay_facts::NodePod;
use belay_vitals::{PodActivity, Stuck, UnreadyPod, registry_answer};
use k8s_openapi::api::core::v1::{ContainerStatus, Event, Pod};
use kube::ResourceExt as _;
use kube::api::ListParams;

use crate::chart_jobs::CHART;
use crate::pods::{has_ended, pod_facts};
use crate::{Api, ClusterError, canary_pod};

impl Api {
    /// What the pods are doing, without Belay's own.
    pub async fn pod_activity(&self) -> Result<PodActivity, ClusterError> {
        let (_, activity) = self.pods_with_activity().await?;
        Ok(activity)
    }

    /// The pods of applications that have not ended and are not ready, with the kubelet's or the scheduler's reason.
    pub async fn unready_pods(&self) -> Result<Vec<UnreadyPod>, ClusterError> {
        let (pods, mut activity) = self.pods_with_activity().await?;
        let is_unready = |pod: &&Pod| {
            !has_ended(pod) && !has_finished_starting(pod) && pod.namespace().as_deref() != Some("kube-system")
        };
        let describe = |pod: &Pod| {
            let NodePod { namespace, name, owner, .. } = pod_facts(pod, &BTreeMap::new());
            let (kind, owner) = owner.as_deref().and_then(|owner| owner.split_once(' ')).unwrap_or(("Pod", &name));
            let (workload, name) = (format!("{kind} {namespace}/{owner}"), format!("{namespace}/{name}"));
            let node = pod.spec.as_ref().and_then(|spec| spec.node_name.clone());
            UnreadyPod { stuck: activity.stuck.remove(&name), name, workload, node }
        };
        Ok(pods.iter().filter(is_unready).map(describe).collect())
    }

    async fn pods_with_activity(&self) -> Result<(Vec<Pod>, PodActivity), ClusterError> {
        let mut pods = self.all_from_cache("listing the pods", &kube::Api::<Pod>::all(self.client.clone())).await?;
        pods.retain(|pod| pod.metadata.deletion_timestamp.is_none() && !canary_pod::is_of_belay(pod));
        // Only events distinguish an image pull from a volume that cannot be mounted. They are not cached, so read them only if needed.
        let (pulls, warnings) = match pods.iter().any(|pod| images_awaited(pod).next().is_some()) {
            true => tokio::join!(self.events_of_pods("reason=Pulling"), self.events_of_pods("type=Warning")),
            false => Default::default(),
        };
        let activity = activity(&pods, &pulls, &warnings);
        Ok((pods, activity))
    }

    /// Why the kubelet does not start this pod in `kube-system`. The pod's own status says only `ContainerCreating`.
    pub(crate) async fn kubelet_reason(&self, name: &str) -> Option<String> {
        let pod = self.ask("reading a pod", self.pods_of_kube_system().get(name)).await.ok()?;
        last_warning(&pod, &self.events_of_pods(&format!("type=Warning,involvedObject.name={name}")).await)
    }

    /// Why a provisioner does not provide a volume for this claim in `kube-system`.
    pub(crate) async fn provisioner_reason(&self, claim: &str) -> Option<String> {
        let events = kube::Api::<Event>::namespaced(self.client.clone(), "kube-system");
        let of_claim = ListParams::default().fields(&format!("type=Warning,involvedObject.name={claim}"));
        let events = self.ask("listing the events of a claim", events.list(&of_claim)).await.ok()?.items;
        events.into_iter().max_by_key(|it| it.last_timestamp.clone())?.message.as_deref().map(belay_facts::shorten)
    }

    /// Empty if the API does not return them.
    async fn events_of_pods(&self, fields: &str) -> Vec<Event> {
        let (events, of_pods) = (
            kube::Api::<Event>::all(self.client.clone()),
            ListParams::default().fields(&format!("involvedObject.kind=Pod,{fields}")),
        );
        self.ask("listing the pod events", events.list(&of_pods)).await.map(|list| list.items).unwrap_or_default()
    }
}

fn activity(pods: &[Pod], pulls: &[Event], warnings: &[Event]) -> PodActivity {
    let mut found = PodActivity::default();
    for pod in pods {
        let namespace = pod.namespace().unwrap_or_default();
        if let Some(group) = progress_group(pod) {
            *found.ready.entry(group).or_default() += u64::from(has_finished_starting(pod));
            if pulls.iter().any(|event| event.involved_object.uid == pod.metadata.uid) {
                found.pulling.extend(images_awaited(pod).cloned());
            }
        }
        let why = stuck(pod).or_else(|| Some(Stuck::NoContainer { why: last_warning(pod, warnings)? }));
        if let Some(why) = why {
            found.stuck.insert(format!("{namespace}/{}", pod.name_any()), why);
        }
    }
    found
}

/// The group in which this pod's progress is counted: one for each version of an add-on, and one for all other pods. `None` for
/// the pods of CronJobs, workflows and the like, which would look like endless progress.
fn progress_group(pod: &Pod) -> Option<String> {
    let owner = pod.owner_references().first()?;
    let is_chart_job = pod.labels().contains_key(CHART);
    if !is_chart_job && !["ReplicaSet", "DaemonSet", "StatefulSet"].contains(&owner.kind.as_str()) {
        return None;
    }
    // The name of a ReplicaSet already identifies its version.
    let revision = pod.labels().get("controller-revision-hash").map(String::as_str).unwrap_or_default();
    let is_add_on = is_chart_job || pod.namespace().as_deref() == Some("kube-system");
    Some(if is_add_on { format!("{} {revision}", owner.name) } else { "applications".to_owned() })
}

fn has_finished_starting(pod: &Pod) -> bool {
    let Some(status) = &pod.status else { return false };
    let is_ready = status.conditions.iter().flatten().any(|it| it.type_ == "Ready" && it.status == "True");
    if pod.labels().contains_key(CHART) { status.phase.as_deref() == Some("Succeeded") } else { is_ready }
}

pub(crate) fn containers(pod: &Pod) -> impl Iterator<Item = &ContainerStatus> {
    pod.status.iter().flat_map(|it| it.init_container_statuses.iter().chain(&it.container_statuses).flatten())
}

/// The image of the first container that the kubelet is about to create, if none runs yet.
fn images_awaited(pod: &Pod) -> impl Iterator<Item = &String> {
    let next = containers(pod).find(|it| it.state.as_ref().is_none_or(|state| state.terminated.is_none()));
    let is_being_created = |it: &&ContainerStatus| {
        let reason = it.state.as_ref().and_then(|state| state.waiting.as_ref()?.reason.as_deref());
        matches!(reason, Some("ContainerCreating" | "PodInitializing"))
    };
    next.filter(is_being_created).map(|it| &it.image).into_iter()
}

/// Why the pod cannot start, if its status shows a reason.
pub(crate) fn stuck(pod: &Pod) -> Option<Stuck> {
    if has_ended(pod) {
        return None;
    }
    let mut conditions = pod.status.as_ref()?.conditions.iter().flatten();
    if let Some(refusal) = conditions.find(|it| it.type_ == "PodScheduled" && it.status == "False") {
        // The sentences after the first are about preemption.
        let why = refusal.message.as_deref()?.split(". ").next()?.trim_end_matches('.').to_owned();
        return Some(Stuck::NoNode { why });
    }
    containers(pod).find_map(|container| {
        let state = container.state.as_ref()?;
        let crashed = |ended: Option<&k8s_openapi::api::core::v1::ContainerStateTerminated>| {
            ended.filter(|end| end.exit_code != 0).map(|end| Stuck::Crashes { exit_code: end.exit_code })
        };
        let Some(waiting) = &state.waiting else { return crashed(state.terminated.as_ref()) };
        let message = waiting.message.clone().unwrap_or_default();
        match waiting.reason.as_deref()? {
            "ErrImagePull" | "ImagePullBackOff" | "ErrImageNeverPull" | "InvalidImageName" => {
                Some(Stuck::CannotPull { image: container.image.clone(), answer: registry_answer(&message) })
            }
            "CrashLoopBackOff" => crashed(container.last_state.as_ref()?.terminated.as_ref()),
            "ContainerCreating" | "PodInitializing" => None,
            _ => Some(Stuck::NoContainer { why: message }),
        }
    })
}

/// The kubelet's last warning, if it has still not created the pod's container.
fn last_warning(pod: &Pod, warnings: &[Event]) -> Option<String> {
    const MAX_LENGTH: usize = 400;
    images_awaited(pod).next()?;
    let is_of_kubelet =
        |it: &&Event| it.involved_object.uid == pod.metadata.uid && it.reason.as_deref() != Some("FailedScheduling");
    let last = warnings.iter().filter(is_of_kubelet).max_by_key(|it| &it.last_timestamp)?;
    Some(last.message.as_ref()?.chars().filter(|c| !c.is_control()).take(MAX_LENGTH).collect())
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn pod(name: &str, waiting: Value) -> Pod {
        let container = json!({ "name": "c", "image": format!("a/{name}:2"), "imageID": "", "ready": false, "restartCount": 0,
            "state": { "waiting": waiting } });
        let metadata = json!({ "name": name, "namespace": "kube-system", "uid": name,
            "ownerReferences": [{ "apiVersion": "", "kind": if name == "step" { "Workflow" } else { "ReplicaSet" }, "name": name, "uid": "" }] });
        serde_json::from_value(json!({ "metadata": metadata, "status": { "containerStatuses": [container] } })).unwrap()
    }

    #[test]
    fn a_pod_pulls_only_if_its_kubelet_says_so_and_a_refusal_is_named() {
        let creating = || json!({ "reason": "ContainerCreating" });
        let refusal =
            "failed to pull \"a/lb:2\": unexpected status from HEAD request to http://nas/v2/a: 429 Too Many Requests";
        let pods = [
            pod("dns", creating()),
            pod("volume", creating()),
            pod("step", creating()),
            pod("lb", json!({ "reason": "ErrImagePull", "message": refusal })),
        ];
        let pull =
            |uid: &str| serde_json::from_value(json!({ "metadata": {}, "involvedObject": { "uid": uid } })).unwrap();
        let found = activity(&pods, &[pull("dns"), pull("lb"), pull("step")], &[]);
        assert_eq!(Vec::from_iter(found.pulling), ["a/dns:2"]);
        assert_eq!(Vec::from_iter(found.ready.keys()), ["dns ", "lb ", "volume "], "a workflow is never progress");
        let stuck: Vec<String> = found.stuck.iter().map(|(pod, why)| why.describe(pod)).collect();
        assert_eq!(stuck, ["pod kube-system/lb cannot pull a/lb:2: 429 Too Many Requests"]);
    }

    #[test]
    fn a_pod_that_stays_in_container_creating_has_the_last_reason_of_its_kubelet() {
        let warning = |uid: &str, message: &str, minute: u8| {
            let at = format!("2026-12-28T02:0{minute}:00Z");
            serde_json::from_value(
                json!({ "metadata": {}, "involvedObject": { "uid": uid }, "message": message, "lastTimestamp": at }),
            )
            .unwrap()
        };
        let warnings =
            [warning("dns", "no sandbox", 2), warning("dns", "no volume", 1), warning("other", "no room", 3)];
        let found = activity(&[pod("dns", json!({ "reason": "ContainerCreating" }))], &[], &warnings);
        assert_eq!(found.stuck["kube-system/dns"].describe("dns"), "pod dns cannot start: no sandbox");
    }
}
