use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};

use belay_cluster::{Api, Kubeconfig, Login, Right};
use belay_facts::Secret;
use http::Method;
use serde_json::{Value, json};

use crate::authority::Authority;
use crate::server::{Handler, Received, Server};

/// A fake API server. It stores objects by path, and behaves like the real one as far as the tests need.
#[derive(Default)]
pub struct FakeCluster {
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    objects: BTreeMap<String, Value>,
    /// Fixed answers for paths, with or without the query.
    fixed: BTreeMap<String, (u16, String)>,
    revision: u64,
    /// The requests of memory that a LimitRange or a quota refuses, each with its limit.
    refused_memory: Vec<(Value, Value)>,
    log: Vec<String>,
    /// The status that the kubelet sets on a new pod. `None` means that there is no kubelet, so pods are not deleted
    /// gracefully.
    kubelet: Option<Value>,
    /// The rights that were needed for the reads so far.
    read: BTreeSet<Right>,
    /// The rights that no user has.
    denied: BTreeSet<Right>,
}

impl FakeCluster {
    pub async fn serve(self: &Arc<Self>) -> (Server, Api) {
        let authority = Authority::new("k3s-server-ca");
        let cluster = Arc::clone(self);
        let handler: Handler = Arc::new(move |request| cluster.answer(&request));
        let server = Server::start(&authority, handler).await;
        let client = authority.client("system:admin");
        let api = Api::connect(server.at(), &authority.pem, &client.certificate, &client.key).await.unwrap();
        (server, api)
    }

    /// Like `serve`, but the client uses a token.
    pub async fn serve_with_token(self: &Arc<Self>, token: &str) -> (Server, Api) {
        let authority = Authority::new("k3s-server-ca");
        let (cluster, expected) = (Arc::clone(self), format!("Bearer {token}"));
        let handler: Handler = Arc::new(move |request| {
            assert!(request.client.is_none(), "a certificate was sent");
            if request.bearer.as_ref() == Some(&expected) {
                cluster.answer(&request)
            } else {
                failure(401, "Unauthorized")
            }
        });
        let server = Server::start(&authority, handler).await;
        let api = Api::connect_as(server.at(), &authority.pem, &Login::Token(Secret::new(token))).await.unwrap();
        (server, api)
    }

    /// Like `serve`, but the client uses a kubeconfig.
    pub async fn serve_with_kubeconfig(self: &Arc<Self>) -> (Server, Api, Kubeconfig) {
        let (authority, cluster) = (Authority::new("k3s-server-ca"), Arc::clone(self));
        let server = Server::start(&authority, Arc::new(move |request| cluster.answer(&request))).await;
        let dir = tempfile::tempdir().unwrap();
        let config = json!({
            "current-context": "home",
            "clusters": [{ "name": "c", "cluster": { "server": format!("https://{}", server.at()), "certificate-authority": "ca" } }],
            "users": [{ "name": "u", "user": { "token": "t" } }],
            "contexts": [{ "name": "home", "context": { "cluster": "c", "user": "u" } }],
        });
        std::fs::write(dir.path().join("ca"), &authority.pem).unwrap();
        std::fs::write(dir.path().join("config"), config.to_string()).unwrap();
        let file = Kubeconfig::read(&dir.path().join("config")).unwrap();
        let api = Api::connect_with(file.server(), &file).await.unwrap();
        (server, api, file)
    }

    pub fn deny(&self, right: Right) {
        self.state.lock().unwrap().denied.insert(right);
    }

    pub fn allow_everything(&self) {
        self.state.lock().unwrap().denied.clear();
    }

    /// The rights that were needed for the reads so far.
    pub fn rights(&self) -> BTreeSet<Right> {
        self.state.lock().unwrap().read.clone()
    }

    pub fn put(&self, path: &str, object: Value) {
        self.state.lock().unwrap().objects.insert(path.to_owned(), object);
    }

    /// Sets a fixed answer for a path, with or without a query.
    pub fn answer_with(&self, path: &str, status: u16, text: impl Into<String>) {
        self.state.lock().unwrap().fixed.insert(path.to_owned(), (status, text.into()));
    }

    pub fn has(&self, path: &str) -> bool {
        self.state.lock().unwrap().objects.contains_key(path)
    }

    /// Sets the status that the kubelet gives to new pods.
    pub fn set_pod_status(&self, status: Value) {
        self.state.lock().unwrap().kubelet = Some(status);
    }

    pub fn refuse_memory(&self, request: Value, limit: Value) {
        self.state.lock().unwrap().refused_memory.push((request, limit));
    }

    /// All writes, such as `POST path` and `DELETE path`.
    pub fn writes(&self) -> Vec<String> {
        self.state.lock().unwrap().log.clone()
    }

    fn answer(&self, request: &Received) -> (u16, String) {
        let mut state = self.state.lock().unwrap();
        let path = request.path.split('?').next().unwrap().to_owned();
        if request.method == Method::GET {
            let right = right_for(&path);
            let is_denied = state.denied.contains(&right);
            state.read.insert(right.clone());
            if is_denied {
                return failure(403, &format!("User \"watcher\" cannot {right}"));
            }
        }
        if let Some(fixed) = state.fixed.get(&request.path).or_else(|| state.fixed.get(&path)) {
            return fixed.clone();
        }
        let body: Value = serde_json::from_slice(&request.body).unwrap_or_default();
        if request.method != Method::GET {
            state.log.push(format!("{} {path}", request.method));
        }
        match request.method {
            Method::POST => state.create(&path, body),
            Method::DELETE => state.delete(&path, &body),
            _ => state.get(&path),
        }
    }
}

impl State {
    fn create(&mut self, collection: &str, mut object: Value) -> (u16, String) {
        let path = format!("{collection}/{}", object["metadata"]["name"].as_str().unwrap());
        if self.objects.contains_key(&path) {
            return failure(409, "AlreadyExists");
        }
        let resources = &object["spec"]["containers"][0]["resources"];
        if self
            .refused_memory
            .contains(&(resources["requests"]["memory"].clone(), resources["limits"]["memory"].clone()))
        {
            return failure(403, "failed quota");
        }
        self.revision += 1;
        object["metadata"]["uid"] = json!(format!("uid-{}", self.revision));
        object["metadata"]["resourceVersion"] = json!(self.revision.to_string());
        if collection.ends_with("/pods") {
            object["status"] = self.kubelet.clone().unwrap_or_else(|| json!({ "phase": "Pending" }));
        }
        self.objects.insert(path, object.clone());
        (201, object.to_string())
    }

    fn delete(&mut self, path: &str, options: &Value) -> (u16, String) {
        let Some(object) = self.objects.get(path).cloned() else { return failure(404, "NotFound") };
        let graceful = options["gracePeriodSeconds"].as_u64().is_some_and(|seconds| seconds > 0);
        if !(graceful && self.kubelet.is_none()) {
            self.objects.remove(path);
        }
        (200, object.to_string())
    }

    fn get(&self, path: &str) -> (u16, String) {
        if let Some(object) = self.objects.get(path) {
            return (200, object.to_string());
        }
        let under = format!("{path}/");
        let items: Vec<&Value> = self
            .objects
            .iter()
            .filter(|(key, _)| key.strip_prefix(&under).is_some_and(|name| !name.contains('/')))
            .map(|(_, object)| object)
            .collect();
        // The names of collections are plural and end in an s. The names of objects in these tests do not.
        if path.ends_with('s') {
            let metadata = json!({ "resourceVersion": self.revision.to_string() });
            (200, json!({ "kind": "List", "apiVersion": "v1", "metadata": metadata, "items": items }).to_string())
        } else {
            failure(404, "NotFound")
        }
    }
}

pub fn failure(code: u16, reason: &str) -> (u16, String) {
    let status = json!({
        "kind": "Status", "apiVersion": "v1", "status": "Failure", "code": code, "reason": reason, "message": reason,
    });
    (code, status.to_string())
}

/// The RBAC right that a GET of `path` needs.
fn right_for(path: &str) -> Right {
    let words: Vec<&'static str> = path.split('/').skip(1).map(|word| &*word.to_owned().leak()).collect();
    let (group, below) = match words.as_slice() {
        ["api", _version, below @ ..] => ("", below),
        ["apis", group, _version, below @ ..] => (*group, below),
        _ => {
            let resource = path.to_owned().leak();
            return Right { verb: "get", group: "", resource, namespace: None, name: None };
        }
    };
    let (namespace, below) = match below {
        ["namespaces", namespace, below @ ..] if !below.is_empty() => (Some(*namespace), below),
        below => (None, below),
    };
    match below {
        [resource] => Right { verb: "list", group, resource, namespace, name: None },
        // Only gates read subresources of an object, such as the log of a pod.
        [resource, name, ..] => Right { verb: "get", group, resource, namespace, name: Some((*name).to_owned()) },
        [] => Right { verb: "get", group, resource: "", namespace, name: None },
    }
}
