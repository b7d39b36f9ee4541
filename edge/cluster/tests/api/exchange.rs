//! Exchanges pods of CoreDNS and Traefik on an API that stores pods, and has neither a ReplicaSet controller nor a kubelet.

use std::sync::{Arc, Mutex};

use belay_cluster::ExchangedAddOn::{CoreDns, Traefik};
use belay_cluster::{Api, Exchange, ExchangedAddOn, SpareOwner};
use belay_facts::Span;
use serde_json::{Value, json};

use crate::authority::Authority;
use crate::fake_cluster::failure;
use crate::server::{Received, Server};

const IMAGE: &str = "docker.io/rancher/proxy:1";
/// The API refuses any request of a pod with this memory limit, as a quota may.
const UNDER_QUOTA: &str = "77Mi";
const INSTANCE: &str = "app.kubernetes.io/instance";

struct Cluster {
    nodes: Vec<Value>,
    pods: Vec<Value>,
    /// The Deployment's spec, whose template is also that of its ReplicaSet.
    spec: Value,
    /// The pods as they were when they were deleted, each with the grace period that was asked for.
    deleted: Vec<(Value, Value)>,
}

impl Cluster {
    fn of(name: &str, replicas: usize) -> Self {
        let labels = match name {
            "coredns" => json!({ "k8s-app": "kube-dns", "pod-template-hash": "c4d" }),
            _ => json!({ "app.kubernetes.io/name": "traefik", INSTANCE: "traefik-kube-system",
                "app.kubernetes.io/managed-by": "Helm", "pod-template-hash": "c4d" }),
        };
        let containers = json!([{ "name": name, "image": "rancher/proxy:1" }]);
        let owners =
            json!([{ "apiVersion": "apps/v1", "kind": "ReplicaSet", "name": format!("{name}-c4d"), "uid": "7" }]);
        let pod = |nth| {
            json!({ "metadata": { "name": format!("old-{nth}"), "labels": labels, "ownerReferences": owners },
                "spec": { "nodeName": format!("a{nth}"), "containers": containers }, "status": ready() })
        };
        let spec = json!({ "selector": {}, "template": { "metadata": { "labels": labels }, "spec": { "containers": containers } } });
        Self { nodes: Vec::new(), pods: (0..replicas).map(pod).collect(), spec, deleted: Vec::new() }
    }

    fn answer(&mut self, request: &Received) -> (u16, String) {
        let url = url::Url::parse(&format!("https://api{}", request.path)).unwrap();
        let query = |name: &str| url.query_pairs().find(|(key, _)| key == name).map(|(_, value)| value.into_owned());
        let (mut body, last) =
            (serde_json::from_slice(&request.body).unwrap_or(Value::Null), url.path().rsplit('/').next().unwrap());
        let at = self.pods.iter().position(|pod| pod["metadata"]["name"] == last);
        let list = |items: Vec<&Value>| json!({ "metadata": {}, "items": items });
        let answer = match (request.method.as_str(), last, at) {
            ("GET", "nodes", _) => list(self.nodes.iter().collect()),
            ("GET", "pods", _) => {
                let selector = query("labelSelector").unwrap_or_default();
                let has = |pod: &Value, term: &str| match term.split_once('=') {
                    Some((label, value)) => pod["metadata"]["labels"][label] == value,
                    None => term.is_empty() || !pod["metadata"]["labels"][term].is_null(),
                };
                list(self.pods.iter().filter(|pod| selector.split(',').all(|term| has(pod, term))).collect())
            }
            ("GET", ..) if url.path().starts_with("/apis/apps/") => {
                json!({ "metadata": { "name": last }, "spec": self.spec })
            }
            ("POST", "pods", _) => {
                let resources = &body["spec"]["containers"][0]["resources"];
                if resources["limits"]["memory"] == UNDER_QUOTA && !resources["requests"].is_null() {
                    return failure(403, "Forbidden");
                }
                body["metadata"]["name"] = json!(format!("twin-{}", self.deleted.len()));
                self.pods.extend(query("dryRun").is_none().then(|| body.clone()));
                body
            }
            ("PATCH", _, Some(at)) => {
                let labels = self.pods[at]["metadata"]["labels"].as_object_mut().unwrap();
                labels.extend(body["metadata"]["labels"].as_object().unwrap().clone());
                labels.retain(|_, value| !value.is_null());
                self.pods[at].clone()
            }
            ("DELETE", _, Some(at)) => {
                let pod = self.pods.remove(at);
                self.deleted.push((pod.clone(), body["gracePeriodSeconds"].clone()));
                pod
            }
            (_, _, Some(at)) => self.pods[at].clone(),
            _ if last == "version" => json!({}),
            _ => return failure(404, "NotFound"),
        };
        (200, answer.to_string())
    }

    async fn serve(self) -> (Arc<Mutex<Self>>, Server, Api) {
        let (cluster, authority) = (Arc::new(Mutex::new(self)), Authority::new("k3s-server-ca"));
        let served = Arc::clone(&cluster);
        let server = Server::start(&authority, Arc::new(move |request| served.lock().unwrap().answer(&request))).await;
        let client = authority.client("system:admin");
        let api = Api::connect(server.at(), &authority.pem, &client.certificate, &client.key).await.unwrap();
        (cluster, server, api)
    }
}

fn ready() -> Value {
    json!({ "conditions": [{ "type": "Ready", "status": "True" }] })
}

fn owner() -> SpareOwner {
    SpareOwner { run: "r1".into(), turn: "r1".into(), life: Span::seconds(60) }
}

fn make_twin_ready(cluster: &Mutex<Cluster>) {
    cluster.lock().unwrap().pods.last_mut().unwrap()["status"] = ready();
}

#[tokio::test]
async fn a_pod_ends_only_after_its_twin_is_ready_and_it_has_left_the_service() {
    let exchange = async |add_on, name, label: &str| {
        let (cluster, _server, api) = Cluster::of(name, 1).serve().await;
        let labels = cluster.lock().unwrap().pods[0]["metadata"]["labels"].clone();
        assert_eq!(api.begin_exchange(add_on, IMAGE, &owner()).await.unwrap(), Exchange::Begun);
        assert!(!api.finish_exchange(add_on).await.unwrap());
        assert_eq!(cluster.lock().unwrap().pods[0]["metadata"]["labels"][label], labels[label], "it still serves");
        make_twin_ready(&cluster);
        assert!(api.finish_exchange(add_on).await.unwrap());
        assert_eq!(api.begin_exchange(add_on, IMAGE, &owner()).await.unwrap(), Exchange::Needless);
        let cluster = cluster.lock().unwrap();
        let ([twin], [(former, grace)]) = (cluster.pods.as_slice(), cluster.deleted.as_slice()) else { panic!() };
        assert_eq!((&former["metadata"]["labels"][label], grace), (&Value::Null, &Value::Null));
        assert_eq!(
            (&twin["metadata"]["labels"], &twin["metadata"]["ownerReferences"][0]["uid"]),
            (&labels, &json!("7"))
        );
        assert_eq!(twin["spec"]["containers"][0]["lifecycle"], json!({ "preStop": { "sleep": { "seconds": 5 } } }));
        assert_eq!(twin["spec"]["nodeName"], "a0");
    };
    tokio::join!(exchange(CoreDns, "coredns", "k8s-app"), exchange(Traefik, "traefik", INSTANCE));
}

/// The container of the twin, if the present pod's has these fields and the node has this many CPUs.
async fn container_of_twin(add_on: ExchangedAddOn, fields: Value, cpus: &str) -> Value {
    let mut cluster = Cluster::of(&add_on.to_string().to_lowercase(), 1);
    let container = cluster.spec["template"]["spec"]["containers"][0].as_object_mut().unwrap();
    container.extend(fields.as_object().unwrap().clone());
    cluster.pods[0]["spec"]["containers"][0] = container.clone().into();
    let allocatable = json!({ "cpu": cpus, "memory": "1Gi", "pods": "110" });
    cluster.nodes.push(json!({ "metadata": { "name": "a0" }, "status": { "allocatable": allocatable } }));
    let (cluster, _server, api) = cluster.serve().await;
    assert_eq!(api.begin_exchange(add_on, IMAGE, &owner()).await.unwrap(), Exchange::Begun);
    cluster.lock().unwrap().pods[1]["spec"]["containers"][0].clone()
}

#[tokio::test]
async fn the_twin_of_traefik_gets_time_to_load_its_routes() {
    let probe = |delay| json!({ "httpGet": { "path": "/ping", "port": 8080 }, "initialDelaySeconds": delay });
    for (add_on, given, expected) in [
        (Traefik, probe(2), probe(5)),
        (Traefik, probe(30), probe(30)),
        (Traefik, Value::Null, Value::Null),
        (CoreDns, probe(0), probe(0)),
    ] {
        let container = container_of_twin(add_on, json!({ "readinessProbe": given }), "2").await;
        assert_eq!(container["readinessProbe"], expected, "{given}");
    }
}

#[tokio::test]
async fn the_twin_of_traefik_requests_cpu_if_it_has_no_setting_and_the_node_keeps_room() {
    let (request, limit) = (|cpu| json!({ "requests": { "cpu": cpu } }), json!({ "limits": { "cpu": "50m" } }));
    let refused = json!({ "limits": { "memory": UNDER_QUOTA } });
    for (add_on, given, cpus, expected) in [
        (Traefik, json!({}), "2", request("100m")),
        (Traefik, json!({}), "400m", json!({})),
        (Traefik, request("20m"), "2", request("20m")),
        (Traefik, limit.clone(), "2", limit.clone()),
        (Traefik, refused.clone(), "2", refused.clone()),
        (CoreDns, json!({}), "2", json!({})),
    ] {
        let container = container_of_twin(add_on, json!({ "resources": given }), cpus).await;
        assert_eq!(container["resources"], expected, "{add_on}, {given}, {cpus}");
    }
}

#[tokio::test]
async fn the_other_replicas_are_no_successors_and_an_undo_restores_every_label() {
    let (cluster, _server, api) = Cluster::of("traefik", 2).serve().await;
    let before = cluster.lock().unwrap().pods.clone();
    assert_eq!(api.begin_exchange(Traefik, IMAGE, &owner()).await.unwrap(), Exchange::Begun);
    assert!(!api.finish_exchange(Traefik).await.unwrap());
    assert_eq!(api.begin_exchange(Traefik, IMAGE, &owner()).await.unwrap(), Exchange::Needless, "one at a time");
    // As after a kill.
    assert_eq!(api.remove_spares(|_, _| false).await.unwrap(), [""; 0]);
    assert_eq!(cluster.lock().unwrap().pods[..2], before);
}

#[tokio::test]
async fn after_a_kill_the_former_pod_leaves_the_service_before_it_is_removed() {
    let (cluster, _server, api) = Cluster::of("traefik", 1).serve().await;
    api.begin_exchange(Traefik, IMAGE, &owner()).await.unwrap();
    make_twin_ready(&cluster);
    assert_eq!(api.remove_spares(|_, _| false).await.unwrap(), ["Pod kube-system/old-0"]);
    let labels = cluster.lock().unwrap().deleted[0].0["metadata"]["labels"].clone();
    assert_eq!((&labels[INSTANCE], &labels["app.kubernetes.io/name"]), (&Value::Null, &json!("traefik")));
}

#[tokio::test]
async fn a_pod_stays_if_it_needs_no_twin_or_can_have_none() {
    let impossible = |why: &str| Exchange::Impossible(why.to_owned());
    type Change = fn(&mut Cluster);
    let cases: [(Change, Exchange); 9] = [
        (|it| it.pods[0]["spec"]["containers"][0]["image"] = json!("rancher/proxy:2"), Exchange::Needless),
        (|it| it.pods[0]["spec"]["containers"][0]["lifecycle"] = json!({ "preStop": {} }), Exchange::Needless),
        (
            |it| it.pods[0]["spec"]["containers"][0]["args"] = json!(["--a.requestAcceptGraceTimeout=5s"]),
            Exchange::Needless,
        ),
        (|it| it.pods[0]["metadata"]["ownerReferences"][0]["name"] = json!("traefik-own-c4d"), Exchange::Needless),
        (|it| it.spec["template"]["spec"]["hostNetwork"] = json!(true), impossible("it uses ports of its node")),
        (
            |it| {
                it.spec["template"]["spec"]["containers"][0]["ports"] = json!([{ "containerPort": 80, "hostPort": 80 }])
            },
            impossible("it uses ports of its node"),
        ),
        (
            |it| it.spec["strategy"] = json!({ "type": "Recreate" }),
            impossible("its update strategy allows no second pod"),
        ),
        (
            |it| it.spec["strategy"] = json!({ "rollingUpdate": { "maxSurge": 0 } }),
            impossible("its update strategy allows no second pod"),
        ),
        (
            |it| it.pods.push(json!({ "metadata": it.pods[0]["metadata"], "spec": it.pods[0]["spec"] })),
            impossible("one of its pods is not ready"),
        ),
    ];
    for (nth, (change, expected)) in cases.into_iter().enumerate() {
        let mut cluster = Cluster::of("traefik", 1);
        change(&mut cluster);
        let before = cluster.pods.clone();
        let (cluster, _server, api) = cluster.serve().await;
        assert_eq!(api.begin_exchange(Traefik, IMAGE, &owner()).await.unwrap(), expected, "{nth}");
        assert_eq!(cluster.lock().unwrap().pods, before, "{nth}");
    }
}
