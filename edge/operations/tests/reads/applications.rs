//! The applications in the namespace `apps` of the mock cluster: how the API records writes to them, their controllers, and
//! the ingress controller in front of them.

use serde_json::{Value, json};

use crate::cluster::{Cluster, Defect, NEW};
use crate::objects::{key_of, now, pod};
use crate::replica_sets::merge;

pub const DOMAIN: &str = ".apps.example";
/// An image, a setting or a selector with this value breaks the application.
pub const TYPO: &str = "typo";
/// The application that the defects of a release break.
pub const VICTIM: &str = "victim";

fn key(resource: &str, name: &str) -> (String, String, String) {
    (resource.to_owned(), "apps".to_owned(), name.to_owned())
}

pub fn with_image(image: &str) -> Value {
    json!({ "spec": { "template": { "spec": { "containers": [{ "name": "main", "image": image }] } } } })
}

pub fn with_route(host: &str, service: &str) -> Value {
    let path = json!({ "path": "/", "pathType": "Prefix", "backend": { "service": { "name": service } } });
    json!({ "spec": { "rules": [{ "host": format!("{host}{DOMAIN}"), "http": { "paths": [path] } }] } })
}

/// The managed fields of a patch, with `leaf` for each value. Lists are atomic.
fn fields(patch: &Value, leaf: &Value) -> Value {
    match patch.as_object() {
        Some(object) => object.iter().map(|(name, value)| (format!("f:{name}"), fields(value, leaf))).collect(),
        None => leaf.clone(),
    }
}

fn release_fields(owned: &mut Value, taken: &Value) {
    owned.as_object_mut().unwrap().retain(|name, inner| match taken.get(name) {
        None => true,
        Some(Value::Null) => false,
        Some(taken) => {
            release_fields(inner, taken);
            *inner != json!({})
        }
    });
}

impl Cluster {
    pub fn add_ingress_controller(&mut self) {
        let service = json!({
            "metadata": { "namespace": "ingress", "name": "traefik", "uid": "traefik" },
            "spec": { "type": "LoadBalancer", "ports": [{ "port": 80 }] },
            "status": { "loadBalancer": { "ingress": [{ "ip": "127.0.0.11" }] } },
        });
        self.objects.insert(key_of("services", &service), service);
        self.site = Some(|_| 404);
    }

    /// Creates an application, or brings it back to its healthy form.
    pub fn deploy(&mut self, manager: &str, name: &str) {
        let volumes =
            json!([{ "name": "a", "configMap": { "name": name } }, { "name": "b", "secret": { "secretName": name } }]);
        let mut deployment = json!({ "spec": {
            "replicas": 1, "selector": { "matchLabels": { "app": name } },
            "template": { "metadata": { "labels": { "app": name } }, "spec": { "volumes": volumes } },
        }});
        merge(&mut deployment, &with_image("app:1"));
        self.write(manager, "configmaps", name, &json!({ "data": { "mode": "good" } }));
        self.write(manager, "secrets", name, &json!({ "data": { "mode": "good" } }));
        self.write(manager, "deployments", name, &deployment);
        self.write(manager, "services", name, &json!({ "spec": { "selector": { "app": name } } }));
        self.write(manager, "ingresses", name, &with_route(name, name));
    }

    /// Patches or creates an object. Like the API server, it records nothing if nothing changes.
    pub fn write(&mut self, manager: &str, resource: &str, name: &str, patch: &Value) {
        self.revision += 1;
        let new = json!({ "metadata": { "namespace": "apps", "name": name, "uid": self.revision.to_string(), "managedFields": [] } });
        let object = self.objects.entry(key(resource, name)).or_insert(new);
        let before = object.clone();
        merge(object, patch);
        if *object == before {
            return;
        }
        object["metadata"]["resourceVersion"] = json!(self.revision.to_string());
        let entries = object["metadata"]["managedFields"].as_array_mut().unwrap();
        if entries.iter().all(|it| it["manager"] != manager) {
            entries.push(json!({ "manager": manager, "operation": "Update", "fieldsV1": {} }));
        }
        for entry in entries {
            if entry["manager"] == manager {
                add_fields(&mut entry["fieldsV1"], &fields(patch, &json!({})));
                // What a test writes before its run is old.
                entry["time"] =
                    json!(if self.reads.seen.is_empty() { "2020-01-01T00:00:00Z".to_owned() } else { now() });
            } else {
                release_fields(&mut entry["fieldsV1"], &fields(patch, &Value::Null));
            }
        }
        self.reconcile_applications();
    }

    /// The same, unless the object is gone.
    pub fn patch(&mut self, manager: &str, resource: &str, name: &str, patch: &Value) {
        if self.objects.contains_key(&key(resource, name)) {
            self.write(manager, resource, name, patch);
        }
    }

    pub fn delete(&mut self, resource: &str, name: &str) {
        self.objects.remove(&key(resource, name));
        self.reconcile_applications();
    }

    pub fn join_agent(&mut self, name: &str, version: &str) {
        let status =
            json!({ "conditions": [{ "type": "Ready", "status": "True" }], "nodeInfo": { "kubeletVersion": version } });
        let node = json!({ "metadata": { "name": name, "uid": name }, "status": status });
        self.objects.insert(key_of("nodes", &node), node);
    }

    pub fn remove_agent(&mut self, name: &str) {
        self.objects.remove(&("nodes".to_owned(), String::new(), name.to_owned()));
    }

    fn names(&self, resource: &str) -> Vec<String> {
        self.objects.keys().filter(|it| it.0 == resource && it.1 == "apps").map(|it| it.2.clone()).collect()
    }

    /// Writes the status and the pod of each Deployment. The new version also fills in a new default.
    pub fn reconcile_applications(&mut self) {
        let is_new = self.nodes.iter().any(|node| node.version == NEW);
        self.objects.retain(|key, _| !(key.0 == "pods" && key.1 == "apps"));
        for name in self.names("deployments") {
            let is_configured = ["configmaps", "secrets"]
                .iter()
                .all(|resource| self.objects.get(&key(resource, &name)).is_some_and(|it| it["data"]["mode"] != TYPO));
            let is_hit = name == VICTIM && self.any_has_defect(Defect::CrashesApplication);
            let deployment = self.objects.get_mut(&key("deployments", &name)).unwrap();
            let template = &mut deployment["spec"]["template"]["spec"];
            merge(template, &json!({ "hostUsers": is_new.then_some(true) }));
            let works = is_configured && !is_hit && template["containers"][0]["image"] != TYPO;
            let replicas = deployment["spec"]["replicas"].as_u64().unwrap();
            deployment["status"] = json!({ "replicas": replicas, "updatedReplicas": replicas, "readyReplicas": if works { replicas } else { 0 } });
            if replicas > 0 {
                let mut pod = pod("apps", &name, works);
                merge(
                    &mut pod["status"]["containerStatuses"][0],
                    self.container_history.as_ref().unwrap_or(&json!({})),
                );
                self.objects.insert(key_of("pods", &pod), pod);
            }
        }
    }

    /// The status with which the ingress controller responds.
    pub fn route(&self, host: &str) -> u16 {
        let rules =
            self.names("ingresses").into_iter().map(|it| &self.objects[&key("ingresses", &it)]["spec"]["rules"][0]);
        let Some(rule) = rules.into_iter().find(|it| it["host"] == host) else { return 404 };
        if host.starts_with(VICTIM) && self.any_has_defect(Defect::ForgetsRoute) {
            return 404;
        }
        let named = |resource, name: &Value| self.objects.get(&key(resource, name.as_str()?));
        let service = named("services", &rule["http"]["paths"][0]["backend"]["service"]["name"]);
        let deployment = service.and_then(|it| named("deployments", &it["spec"]["selector"]["app"]));
        if deployment.is_some_and(|it| it["status"]["readyReplicas"] != 0) { 200 } else { 503 }
    }
}

fn add_fields(owned: &mut Value, more: &Value) {
    for (name, inner) in more.as_object().unwrap() {
        add_fields(owned.as_object_mut().unwrap().entry(name).or_insert(json!({})), inner);
    }
}
