//! What Belay records about the objects that make up applications: names, UIDs, writers and digests, but no content.

use std::collections::{BTreeMap, BTreeSet};

use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::pods::{PodState, Pods};
use super::references::{controller_of, pull_secrets, used_by};
use super::writes::{Writer, read_writes};

const WORKLOADS: [&str; 3] = ["Deployment", "StatefulSet", "DaemonSet"];
/// A rollout that started longer ago is considered stuck, and its old pods must stay as healthy as any others.
const ROLLOUT_TIME: SignedDuration = SignedDuration::from_mins(15);
/// Many healthy containers exit a few times around a start of K3s.
const START_OF_K3S: SignedDuration = SignedDuration::from_mins(3);

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Snapshot {
    /// The kinds that were listed, each with the UID of its CRD if it has one.
    pub(super) kinds: BTreeMap<String, String>,
    /// By names such as `Deployment shop/web`.
    pub(super) objects: BTreeMap<String, TrackedObject>,
    pub(super) pods: BTreeMap<String, Pods>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
pub(super) struct TrackedObject {
    pub uid: String,
    pub content: String,
    pub writers: Vec<Writer>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub replicas: Option<u32>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_rolling_out: bool,
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub uses: BTreeSet<String>,
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub pull_secrets: BTreeSet<String>,
    /// The HelmChart, Service or custom resource from which a controller derives it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub source: Option<String>,
}

/// The workloads by namespace and by a label of their pods. The key without a label holds all workloads of the namespace, which is
/// what an empty selector matches.
type LabelIndex<'a> = BTreeMap<(&'a str, Option<(&'a str, &'a str)>), BTreeSet<String>>;

impl TrackedObject {
    pub fn chart(&self) -> Option<&str> {
        self.source.as_deref().filter(|source| kind_of(source) == "HelmChart")
    }
}

impl Snapshot {
    /// `objects` contains each object with its kind. For ConfigMaps and Secrets, the metadata is enough.
    #[must_use]
    pub fn new(
        kinds: BTreeMap<String, String>,
        objects: &[(String, Value)],
        pods: &[PodState],
        now: Timestamp,
    ) -> Self {
        let mut snapshot = Self { kinds, ..Self::default() };
        let charts = charts_by_release(objects);
        for (kind, object) in objects.iter().filter(|(_, it)| it.pointer("/metadata/deletionTimestamp").is_none()) {
            let annotation = |name| text(object, &format!("/metadata/annotations/meta.helm.sh~1release-{name}"));
            let chart = charts.get(&(annotation("namespace"), annotation("name")));
            let (content, writers) = read_writes(kind, object);
            let is_recent = writers.iter().any(|it| !it.content.is_empty() && now.duration_since(it.at) < ROLLOUT_TIME);
            let tracked = TrackedObject {
                uid: text(object, "/metadata/uid").to_owned(),
                content,
                writers,
                replicas: object.pointer("/spec/replicas").and_then(|it| u32::deserialize(it).ok()),
                is_rolling_out: is_recent && WORKLOADS.contains(&kind.as_str()) && is_rolling_out(object),
                uses: used_by(kind, object),
                pull_secrets: pull_secrets(object),
                source: controller_of(object).or_else(|| chart.cloned()),
            };
            snapshot.objects.insert(name_of(kind, object), tracked);
        }
        for pod in pods {
            snapshot.pods.entry(pod.workload.clone()).or_default().add(pod, now);
        }
        snapshot.add_indirect_uses(objects, &label_index(objects, pods));
        snapshot
    }

    /// Adds the dependencies that are expressed through labels and annotations.
    fn add_indirect_uses(&mut self, objects: &[(String, Value)], index: &LabelIndex) {
        let traefik_name =
            |name: &String| format!("{}@kubernetescrd", name.trim_start_matches("Middleware ").replace('/', "-"));
        let middlewares: BTreeMap<String, String> =
            self.names_of_kind("Middleware").map(|it| (traefik_name(it), it.clone())).collect();
        for (kind, object) in objects {
            let name = name_of(kind, object);
            match kind.as_str() {
                "Service" if labels(object, "/spec/selector").next().is_some() => {
                    self.add_uses(&name, selected_workloads(index, object, "/spec/selector"));
                }
                "NetworkPolicy" if items(object, "/spec/podSelector/matchExpressions").next().is_none() => {
                    for workload in selected_workloads(index, object, "/spec/podSelector/matchLabels") {
                        self.add_uses(&workload, [name.clone()]);
                    }
                }
                "EndpointSlice" => {
                    let service = text(object, "/metadata/labels/kubernetes.io~1service-name");
                    self.add_uses(&object_name("Service", namespace_of(&name), service), [name]);
                }
                "Ingress" => {
                    let named = text(object, "/metadata/annotations/traefik.ingress.kubernetes.io~1router.middlewares");
                    self.add_uses(&name, named.split(',').filter_map(|it| middlewares.get(it.trim())).cloned());
                }
                _ => {}
            }
        }
    }

    fn add_uses(&mut self, user: &str, used: impl IntoIterator<Item = String>) {
        if let Some(user) = self.objects.get_mut(user) {
            user.uses.extend(used);
        }
    }

    /// Drops what no comparison needs. `k3s_started` is when the running K3s process started.
    #[must_use]
    pub fn into_baseline(mut self, k3s_started: Option<Timestamp>) -> Self {
        let used: BTreeSet<String> = self.objects.values().flat_map(|it| &it.uses | &it.pull_secrets).collect();
        self.objects.retain(|name, _| !is_configuration(name) || used.contains(name));
        for pods in self.pods.values_mut() {
            pods.crash_loop
                .take_if(|ended| k3s_started.is_some_and(|started| ended.duration_since(started).abs() < START_OF_K3S));
        }
        self
    }

    /// Estimates the snapshot at an earlier time. Any later write looks like a change, so no health check may depend on the estimate.
    #[must_use]
    pub fn estimate_at(&self, time: Timestamp) -> Self {
        // Pods that crash just after a boot are worth waiting for.
        let mut earlier = Self { kinds: self.kinds.clone(), objects: self.objects.clone(), pods: BTreeMap::new() };
        for object in earlier.objects.values_mut() {
            object.content.clear();
            object.writers.retain(|writer| writer.at.as_second() < time.as_second());
        }
        earlier
    }

    pub(super) fn names_of_kind<'a>(&'a self, kind: &'a str) -> impl Iterator<Item = &'a String> {
        self.objects.range(format!("{kind} ")..).map(|(name, _)| name).take_while(move |name| kind_of(name) == kind)
    }
}

/// The HelmCharts, by the namespace and name of their release.
fn charts_by_release(objects: &[(String, Value)]) -> BTreeMap<(&str, &str), String> {
    let mut charts = BTreeMap::new();
    for (kind, chart) in objects.iter().filter(|(kind, _)| kind == "HelmChart") {
        let namespace = match text(chart, "/spec/targetNamespace") {
            "" => text(chart, "/metadata/namespace"),
            target => target,
        };
        charts.insert((namespace, text(chart, "/metadata/name")), name_of(kind, chart));
    }
    charts
}

/// A rollout that waits for a manual action does not count, because it may never finish.
fn is_rolling_out(workload: &Value) -> bool {
    let number = |pointer| workload.pointer(pointer).and_then(Value::as_u64).unwrap_or(0);
    let needs_manual_action = text(workload, "/spec/updateStrategy/type") == "OnDelete"
        || number("/spec/updateStrategy/rollingUpdate/partition") > 0
        || workload.pointer("/spec/paused") == Some(&Value::Bool(true));
    let has_old_pods = number("/status/updatedReplicas") < number("/status/replicas")
        || number("/status/updatedNumberScheduled") < number("/status/currentNumberScheduled");
    !needs_manual_action && (has_old_pods || number("/status/observedGeneration") < number("/metadata/generation"))
}

fn label_index<'a>(objects: &'a [(String, Value)], pods: &'a [PodState]) -> LabelIndex<'a> {
    let mut index = LabelIndex::new();
    for (kind, workload) in objects.iter().filter(|(kind, _)| WORKLOADS.contains(&kind.as_str())) {
        for label in labels(workload, "/spec/template/metadata/labels").map(Some).chain([None]) {
            index.entry((text(workload, "/metadata/namespace"), label)).or_default().insert(name_of(kind, workload));
        }
    }
    for pod in pods {
        for label in pod.labels.iter().map(|(name, value)| Some((name.as_str(), value.as_str()))).chain([None]) {
            index.entry((namespace_of(&pod.workload), label)).or_default().insert(pod.workload.clone());
        }
    }
    index
}

/// The workloads in the object's namespace whose pods have all labels of its selector.
fn selected_workloads<'a>(index: &LabelIndex<'a>, object: &'a Value, selector: &str) -> Vec<String> {
    let namespace = text(object, "/metadata/namespace");
    let sets: Option<Vec<_>> =
        labels(object, selector).map(Some).chain([None]).map(|it| index.get(&(namespace, it))).collect();
    let sets = sets.unwrap_or_default();
    let smallest = sets.iter().copied().min_by_key(|set| set.len());
    smallest.into_iter().flatten().filter(|name| sets.iter().all(|set| set.contains(*name))).cloned().collect()
}

fn labels<'a>(object: &'a Value, pointer: &str) -> impl Iterator<Item = (&'a str, &'a str)> + use<'a> {
    let labels = object.pointer(pointer).and_then(Value::as_object).into_iter().flatten();
    labels.filter_map(|(name, value)| Some((name.as_str(), value.as_str()?)))
}

/// Such as `Deployment shop/web` or `Node n1`.
#[must_use]
pub fn object_name(kind: &str, namespace: &str, name: &str) -> String {
    if namespace.is_empty() { format!("{kind} {name}") } else { format!("{kind} {namespace}/{name}") }
}

fn name_of(kind: &str, object: &Value) -> String {
    object_name(kind, text(object, "/metadata/namespace"), text(object, "/metadata/name"))
}

pub(super) fn kind_of(name: &str) -> &str {
    name.split(' ').next().unwrap_or_default()
}

pub(super) fn namespace_of(name: &str) -> &str {
    name.split_once(' ').and_then(|(_, rest)| rest.split_once('/')).map_or("", |(namespace, _)| namespace)
}

/// Takes a kind, or the name of an object.
pub(super) fn is_configuration(name: &str) -> bool {
    matches!(kind_of(name), "ConfigMap" | "Secret")
}

pub(super) fn items<'a>(value: &'a Value, pointer: &str) -> impl Iterator<Item = &'a Value> + use<'a> {
    value.pointer(pointer).and_then(Value::as_array).into_iter().flatten()
}

pub(super) fn text<'a>(value: &'a Value, pointer: &str) -> &'a str {
    value.pointer(pointer).and_then(Value::as_str).unwrap_or_default()
}
