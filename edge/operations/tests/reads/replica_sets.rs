//! The ReplicaSet controller and the kubelet of the mock cluster, for the operators in the namespace `ops`.

use serde_json::{Value, json};

use crate::cluster::{Cluster, NEW};
use crate::objects::key_of;

pub const LAST_WORDS: &str = "fatal: cannot parse the version of the API server";
/// The image that each operator runs.
pub const IMAGE_ID: &str = "registry.example/operator@sha256:0f1e";
const HASH: &str = "pod-template-hash";

/// What happens to each new pod of an operator.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Start {
    Works,
    CrashesOnNewVersion,
    CrashesAlways,
    /// On the new version it is ready until it is the only pod.
    CrashesAsLeader,
    LacksImage,
    LacksImageOnNewVersion,
}

/// What the restarts have done to the cluster.
#[derive(Clone, Debug, Default)]
pub struct Restarts {
    pub operators: Vec<(String, Start)>,
    pub created_pods: usize,
    /// The pods that Belay has created itself.
    pub copies: Vec<Value>,
    pub lacks_memory: bool,
    pub most_extra_pods: usize,
    /// The operators that had no ready pod in their Service at some time.
    pub were_down: Vec<String>,
    pub writes: usize,
    /// Belay is killed when the API has applied this many writes in `ops`.
    pub kill_at: Option<usize>,
}

impl Cluster {
    pub fn add_operator(&mut self, name: &str, start: Start) {
        let (set, labels) = (format!("{name}-5d9"), json!({ "app": name, HASH: "5d9" }));
        let pod = json!({ "serviceAccountName": name, "nodeName": "n1", "containers": [{ "name": "main", "image": format!("{name}:1.0.0") }] });
        let spec = json!({ "replicas": 1, "selector": { "matchLabels": { "app": name } },
            "template": { "metadata": { "labels": labels }, "spec": pod } });
        let named = |name: &str| json!({ "namespace": "ops", "name": name, "uid": name, "generation": 1 });
        let binding = json!({ "metadata": named(name), "subjects": [{ "kind": "ServiceAccount", "name": name }],
            "roleRef": { "apiGroup": "", "kind": "Role", "name": name } });
        let rules = json!([{ "apiGroups": ["ops.example"], "resources": ["widgets"], "verbs": ["update"] }]);
        for (resource, object) in [
            ("customresourcedefinitions", json!({ "metadata": { "name": "widgets.ops.example", "uid": "widgets" } })),
            ("roles", json!({ "metadata": named(name), "rules": rules })),
            ("deployments", json!({ "metadata": named(name), "spec": spec })),
            ("replicasets", json!({ "metadata": named(&set), "spec": spec })),
            ("services", json!({ "metadata": named(name), "spec": { "selector": { "app": name } } })),
            ("rolebindings", binding),
        ] {
            self.objects.insert(key_of(resource, &object), object);
        }
        self.restarts.operators.push((name.to_owned(), start));
        self.reconcile();
        self.restarts.created_pods = 0;
    }

    pub fn pods_of_operators(&self) -> Vec<&Value> {
        self.objects.iter().filter(|(key, _)| key.0 == "pods" && key.1 == "ops").map(|(_, pod)| pod).collect()
    }

    /// What the kubelet reports. Each operator uses 1 GiB.
    pub fn memory_summary(&self) -> Value {
        let usage = |pod: &Value| json!({ "podRef": { "uid": pod["metadata"]["uid"] }, "memory": { "workingSetBytes": 1 << 30 } });
        let available: u64 = if self.restarts.lacks_memory { 700 << 20 } else { 4 << 30 };
        let pods: Value = self.pods_of_operators().into_iter().map(usage).collect();
        json!({ "node": { "memory": { "availableBytes": available } }, "pods": pods })
    }

    /// Brings each ReplicaSet to one pod, and writes the status of its pods and its Deployment.
    pub fn reconcile(&mut self) {
        self.reconcile_applications();
        for (name, start) in self.restarts.operators.clone() {
            let set = format!("{name}-5d9");
            let keys = |cluster: &Self, only_controlled: bool| -> Vec<_> {
                let is_own = |pod: &&Value| {
                    let owner = &pod["metadata"]["ownerReferences"][0];
                    owner["name"] == set && (!only_controlled || owner["controller"] == true && is_in_set(pod))
                };
                cluster.pods_of_operators().into_iter().filter(is_own).map(|pod| key_of("pods", pod)).collect()
            };
            match keys(self, true).as_slice() {
                [] => self.create_pod(&set),
                [_] => {}
                [.., newest] => drop(self.objects.remove(newest)),
            }
            let all = keys(self, false);
            for key in &all {
                let status = self.status(&self.objects[key], start, all.len() == 1);
                self.objects.get_mut(key).unwrap()["status"] = status;
            }
            let is_ready = |key: &&_| self.objects[*key]["status"]["conditions"][0]["status"] == "True";
            let ready = keys(self, true).iter().filter(is_ready).count();
            if !all.iter().filter(is_ready).any(|key| self.objects[key]["metadata"]["labels"]["app"] == name) {
                self.restarts.were_down.push(name.clone());
            }
            self.objects.get_mut(&("deployments".to_owned(), "ops".to_owned(), name)).unwrap()["status"] =
                json!({ "observedGeneration": 1, "replicas": 1, "updatedReplicas": 1, "readyReplicas": ready });
        }
        let extra = self.pods_of_operators().len().saturating_sub(self.restarts.operators.len());
        self.restarts.most_extra_pods = self.restarts.most_extra_pods.max(extra);
    }

    fn create_pod(&mut self, set: &str) {
        let mut pod =
            self.objects[&("replicasets".to_owned(), "ops".to_owned(), set.to_owned())]["spec"]["template"].clone();
        pod["metadata"]["generateName"] = json!(format!("{set}-"));
        pod["metadata"]["ownerReferences"] =
            json!([{ "apiVersion": "apps/v1", "kind": "ReplicaSet", "name": set, "uid": set, "controller": true }]);
        self.admit_pod(&mut pod);
        self.objects.insert(key_of("pods", &pod), pod);
    }

    /// Names the pod in the order of creation, and notes the version of the API server that it meets.
    pub fn admit_pod(&mut self, pod: &mut Value) {
        let last =
            self.pods_of_operators().iter().filter_map(|it| it["metadata"]["uid"].as_str()?.parse::<u32>().ok()).max();
        let (number, pinned) = (last.unwrap_or(1000) + 1, &pod["spec"]["containers"][0]["env"][0]["value"]);
        let is_new =
            self.nodes.iter().filter(|it| pinned.is_null() || *pinned == it.address).all(|it| it.version == NEW);
        let metadata = &mut pod["metadata"];
        metadata["name"] = json!(format!("{}{number}", metadata["generateName"].as_str().unwrap()));
        (metadata["namespace"], metadata["uid"]) = (json!("ops"), json!(number.to_string()));
        metadata["annotations"] =
            json!({ "met-new-version": is_new.to_string(), "is-first": (self.restarts.writes == 0).to_string() });
        self.restarts.created_pods += 1;
    }

    fn status(&self, pod: &Value, start: Start, is_alone: bool) -> Value {
        let annotations = &pod["metadata"]["annotations"];
        let is_new = annotations["met-new-version"] == "true" && self.nodes.iter().any(|it| it.version == NEW);
        let crashing = json!({ "waiting": { "reason": "CrashLoopBackOff" } });
        let no_image = json!({ "waiting": { "reason": "ErrImagePull", "message": "429 Too Many Requests" } });
        let state = match start {
            _ if annotations["is-first"] == "true" => json!({ "running": {} }),
            Start::CrashesAlways => crashing,
            Start::CrashesOnNewVersion if is_new => crashing,
            Start::CrashesAsLeader if is_new && is_alone => crashing,
            Start::LacksImage => no_image,
            Start::LacksImageOnNewVersion if is_new => no_image,
            _ => json!({ "running": {} }),
        };
        let (runs, crashes) = (state.get("running").is_some(), state["waiting"]["reason"] == "CrashLoopBackOff");
        let is_ready = runs && pod["spec"]["readinessGates"].is_null();
        let condition = |kind, holds| json!({ "type": kind, "status": if holds { "True" } else { "False" } });
        json!({
            "phase": "Running", "conditions": [condition("Ready", is_ready), condition("ContainersReady", runs)],
            "containerStatuses": [{
                "name": "main", "image": "operator", "imageID": IMAGE_ID, "ready": runs, "restartCount": if crashes { 2 } else { 0 }, "state": state,
                "lastState": if crashes { json!({ "terminated": { "exitCode": 1 } }) } else { json!({}) },
            }],
        })
    }
}

pub fn is_in_set(pod: &Value) -> bool {
    pod["metadata"]["labels"][HASH] == "5d9"
}

/// Applies a JSON merge patch.
pub fn merge(object: &mut Value, patch: &Value) {
    let Some(fields) = patch.as_object() else { return *object = patch.clone() };
    for (name, value) in fields {
        match (value, object.as_object_mut()) {
            (Value::Null, Some(object)) => drop(object.remove(name)),
            _ => merge(&mut object[name], value),
        }
    }
}
