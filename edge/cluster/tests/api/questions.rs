use std::sync::Arc;
use std::time::Duration;

use belay_cluster::{ClusterError, agent_run};
use belay_facts::{Canary, Digest, DnsService, PodPart, Readiness};
use serde_json::{Value, json};

use crate::fake_cluster::{FakeCluster, failure};

const PODS: &str = "/api/v1/namespaces/kube-system/pods";
const MAPS: &str = "/api/v1/namespaces/kube-system/configmaps";
const LONG: Duration = Duration::from_secs(60);

fn cluster() -> Arc<FakeCluster> {
    let cluster = Arc::new(FakeCluster::default());
    cluster.answer_with("/version", 200, r#"{"gitVersion":"v1.36.1+k3s1"}"#);
    cluster.put("/api/v1/namespaces/kube-system", json!({ "metadata": { "name": "kube-system", "uid": "ab434ebf" } }));
    cluster.put(
        "/api/v1/nodes/n1",
        json!({
            "metadata": { "name": "n1", "uid": "8d398b33" },
            "status": { "images": [{ "names": ["docker.io/rancher/mirrored-pause:3.6"] }] },
        }),
    );
    cluster
}

/// The first page of the nodes comes from the cache of the API server. The token of a page determines the revision of
/// the next one.
const FIRST_PAGE: &str = "/api/v1/nodes?&resourceVersion=0&resourceVersionMatch=NotOlderThan";

fn list(items: &[Value], token: &str) -> String {
    json!({ "kind": "List", "apiVersion": "v1", "metadata": { "resourceVersion": "9", "continue": token }, "items": items })
        .to_string()
}

fn named(name: &str) -> Value {
    json!({ "metadata": { "name": name } })
}

#[tokio::test]
async fn only_facts_that_could_not_be_read_are_missing() {
    let cluster = cluster();
    cluster.answer_with("/readyz?verbose", 500, "[+]ping ok\n[-]etcd failed: reason withheld\n");
    cluster.answer_with("/metrics", 500, "broken");
    cluster.put("/api/v1/namespaces/kube-system/services/kube-dns", json!({ "spec": { "clusterIP": "10.43.0.10" } }));
    cluster.put("/apis/apps/v1/deployments/web", json!({
        "metadata": { "name": "web", "namespace": "shop" }, "spec": { "replicas": 3, "selector": {}, "template": {} },
        "status": { "readyReplicas": 2 },
    }));
    cluster.put("/apis/apps/v1/deployments/coredns", json!({
        "metadata": { "name": "coredns", "namespace": "kube-system" }, "status": { "readyReplicas": 1 }, "spec": { "selector": {},
            "template": { "spec": { "containers": [{ "name": "coredns", "image": "rancher/mirrored-coredns-coredns:1.14.2" }] } } },
    }));
    let (_server, api) = cluster.serve().await;
    let gathered = api.facts("n1", "CA", "cluster.local").await.unwrap();
    let facts = gathered.facts;
    assert_eq!((facts.id.as_str(), facts.ca), ("ab434ebf", Digest::of(b"CA")));
    assert_eq!(facts.version.unwrap().to_string(), "v1.36.1+k3s1");
    assert_eq!(facts.readiness, Some(Readiness { ok: false, failing: vec!["etcd".into()] }));
    assert_eq!(facts.dns, Some(DnsService { address: "10.43.0.10".into(), domain: "cluster.local".into() }));
    assert_eq!(facts.canary, Some(Canary { image: "docker.io/rancher/mirrored-pause:3.6".into() }));
    let workloads = facts.workloads.unwrap();
    assert_eq!((workloads.len(), workloads[1].desired, workloads[1].ready), (2, 3, 2));
    assert_eq!(workloads[0].images, ["rancher/mirrored-coredns-coredns:1.14.2"]);
    assert!(workloads[1].images.is_empty());
    let images: Vec<_> = facts.images.iter().flatten().map(|it| (it.tag.as_str(), it.workload.as_str())).collect();
    assert_eq!(images, [("1.14.2", "Deployment kube-system/coredns")]);
    assert_eq!(facts.upgrade_tools, Some(vec![]));
    assert_eq!(facts.deprecated_apis, None);
    assert_eq!(gathered.notes, ["requesting /metrics: HTTP 500: broken"]);
}

/// Pods are only read for the preview, so a check must not fail because of them.
#[tokio::test]
async fn pods_are_reported_even_if_their_budgets_could_not_be_read() {
    let pods = "/api/v1/pods?&fieldSelector=spec.nodeName%3Dn1&resourceVersion=0&resourceVersionMatch=NotOlderThan";
    let pod = json!({ "metadata": { "namespace": "shop", "name": "web" }, "spec": { "containers": [] } });
    let cluster = cluster();
    cluster.answer_with(pods, 200, list(&[pod], ""));
    cluster.answer_with("/apis/policy/v1/poddisruptionbudgets", 500, "broken");
    let (_server, api) = cluster.serve().await;
    let gathered = api.facts("n1", "CA", "cluster.local").await.unwrap();
    let pods_of_node = gathered.facts.pods.unwrap();
    assert_eq!(
        (pods_of_node.node.as_str(), pods_of_node.pods.len(), pods_of_node.unread.as_slice()),
        ("n1", 1, &[PodPart::Budgets][..])
    );
    assert!(
        gathered.notes.contains(&"listing the disruption budgets: HTTP 500: broken".to_owned()),
        "{:?}",
        gathered.notes
    );

    cluster.answer_with(pods, 403, "no");
    let gathered = api.facts("n1", "CA", "cluster.local").await.unwrap();
    assert_eq!(gathered.facts.pods, None);
    assert!(gathered.notes.iter().any(|note| note.starts_with("listing the pods of the node")), "{:?}", gathered.notes);
}

#[tokio::test]
async fn upgrade_tools_are_unknown_if_their_plans_could_not_be_read() {
    let cluster = cluster();
    let (code, text) = failure(500, "InternalError");
    cluster.answer_with("/apis/apiextensions.k8s.io/v1/customresourcedefinitions/plans.upgrade.cattle.io", code, text);
    let (_server, api) = cluster.serve().await;
    assert_eq!(api.facts("n1", "CA", "cluster.local").await.unwrap().facts.upgrade_tools, None);
}

#[tokio::test]
async fn all_pages_of_a_list_are_read() {
    let cluster = cluster();
    cluster.answer_with(FIRST_PAGE, 200, list(&[named("n3"), named("n2")], "more"));
    cluster.answer_with("/api/v1/nodes?&limit=500&continue=more", 200, list(&[named("n1")], ""));
    let (_server, api) = cluster.serve().await;
    let identity = api.identity().await.unwrap();
    assert_eq!((identity.id.as_str(), identity.nodes), ("ab434ebf", vec!["n1".into(), "n2".into(), "n3".into()]));
}

#[tokio::test]
async fn a_list_whose_pages_keep_expiring_is_an_error() {
    let cluster = cluster();
    cluster.answer_with(FIRST_PAGE, 200, list(&[named("n1")], "old"));
    let (code, text) = failure(410, "Expired");
    cluster.answer_with("/api/v1/nodes?&limit=500&continue=old", code, text);
    let (_server, api) = cluster.serve().await;
    assert!(matches!(api.identity().await.unwrap_err(), ClusterError::Status { status: 410, .. }));
}

#[tokio::test]
async fn the_state_of_a_node_is_read_from_its_lease_and_its_status() {
    let cluster = cluster();
    let (_server, api) = cluster.serve().await;
    assert_eq!(api.lease_renewed("n1").await.unwrap(), None);
    assert_eq!(api.kubelet_version("n1").await.unwrap(), None);
    assert!(!api.node_ready("n1").await.unwrap().ready);
    cluster.put(
        "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases/n1",
        json!({
            "metadata": { "name": "n1" }, "spec": { "renewTime": "2026-11-23T17:12:11.123456Z" },
        }),
    );
    cluster.put("/api/v1/nodes/n1", json!({ "metadata": { "name": "n1" }, "status": {
        "conditions": [{ "type": "Ready", "status": "True", "reason": "KubeletReady", "lastHeartbeatTime": "2026-11-23T17:12:11Z" },
            { "type": "DiskPressure", "status": "True" }],
        "nodeInfo": { "kubeletVersion": "v1.36.1+k3s1", "architecture": "", "bootID": "", "containerRuntimeVersion": "",
            "kernelVersion": "", "kubeProxyVersion": "", "machineID": "", "operatingSystem": "", "osImage": "", "systemUUID": "" },
    } }));
    assert_eq!(api.lease_renewed("n1").await.unwrap().unwrap().to_string(), "2026-11-23T17:12:11.123456Z");
    assert_eq!(api.kubelet_version("n1").await.unwrap().as_deref(), Some("v1.36.1+k3s1"));
    let ready = api.node_ready("n1").await.unwrap();
    assert!(ready.ready && ready.reason == "KubeletReady" && ready.heartbeat.is_some());
    assert_eq!(api.node_pressure("n1").await.unwrap(), ["DiskPressure"]);
    assert!(api.node_ready("n2").await.unwrap_err().is_absent());
}

#[tokio::test]
async fn a_written_object_is_read_back_and_deleted() {
    let cluster = cluster();
    let path = format!("{MAPS}/belay-r1-gate");
    cluster.put(&path, named("belay-r1-gate"));
    let (_server, api) = cluster.serve().await;
    let outcome = api.write_and_read("r1").await.unwrap();
    assert!(outcome.read_back && outcome.gone && outcome.revision > 0);
    assert!(!cluster.has(&path));
    assert_eq!(cluster.writes(), [format!("DELETE {path}"), format!("POST {MAPS}"), format!("DELETE {path}")]);
    assert!(api.revision().await.unwrap() >= outcome.revision);
}

#[tokio::test]
async fn another_object_in_the_read_is_reported() {
    let cluster = cluster();
    let path = format!("{MAPS}/belay-r1-gate");
    let (_server, api) = cluster.serve().await;
    cluster.answer_with(&path, 200, json!({ "metadata": { "name": "belay-r1-gate", "uid": "another" } }).to_string());
    let outcome = api.write_and_read("r1").await.unwrap();
    assert!(!outcome.read_back && !outcome.gone);
}

#[tokio::test]
async fn a_canary_runs_answers_and_is_deleted_after_an_old_one() {
    let cluster = cluster();
    let path = format!("{PODS}/belay-canary-r1");
    cluster.put(&path, named("belay-canary-r1"));
    cluster.set_pod_status(json!({ "phase": "Running",
        "conditions": [{ "type": "PodScheduled", "status": "True" }, { "type": "Ready", "status": "True" }] }));
    cluster.answer_with(&format!("{path}/log"), 200, "");
    let (_server, api) = cluster.serve().await;
    let outcome = api.canary_pod("r1", "n1", "pause:3.6", LONG).await;
    assert!(outcome.scheduled && outcome.running && outcome.ready && outcome.answered && outcome.gone, "{outcome:?}");
    assert_eq!(outcome.message, "");
    assert!(!cluster.has(&path));
    assert_eq!(cluster.writes(), [format!("DELETE {path}"), format!("POST {PODS}"), format!("DELETE {path}")]);
}

#[tokio::test]
async fn the_canary_fits_itself_to_a_quota_and_to_a_limit_range() {
    let cluster = cluster();
    cluster.set_pod_status(json!({ "phase": "Running", "conditions": [{ "type": "Ready", "status": "True" }] }));
    cluster.answer_with(&format!("{PODS}/belay-canary-r1/log"), 200, "");
    let (_server, api) = cluster.serve().await;
    for limit in [json!(null), json!("32Mi")] {
        cluster.refuse_memory(json!("4Mi"), limit);
        let outcome = api.canary_pod("r1", "n1", "pause:3.6", LONG).await;
        assert!(outcome.answered, "{outcome:?}");
    }
    assert_eq!(cluster.writes().iter().filter(|write| write.starts_with("POST")).count(), 2 + 3);
}

#[tokio::test]
async fn a_missing_image_of_the_canary_is_reported_immediately() {
    let cluster = cluster();
    cluster.set_pod_status(json!({ "phase": "Pending", "conditions": [{ "type": "PodScheduled", "status": "True" }],
        "containerStatuses": [{ "name": "canary", "image": "", "imageID": "", "ready": false, "restartCount": 0,
            "state": { "waiting": { "reason": "ErrImageNeverPull" } } }] }));
    let (_server, api) = cluster.serve().await;
    let outcome = api.canary_pod("r1", "n1", "pause:3.6", LONG).await;
    assert!(outcome.scheduled && !outcome.running && !outcome.answered && outcome.gone, "{outcome:?}");
    assert_eq!(outcome.message, "ErrImageNeverPull");
}

#[tokio::test]
async fn without_a_kubelet_the_canary_is_deleted_without_grace() {
    let cluster = cluster();
    let path = format!("{PODS}/belay-canary-r1");
    let (_server, api) = cluster.serve().await;
    let outcome = api.canary_pod("r1", "n1", "pause:3.6", Duration::from_millis(300)).await;
    assert!(!outcome.scheduled && !outcome.answered && outcome.gone, "{outcome:?}");
    assert!(outcome.message.starts_with("timed out after 300ms"), "{outcome:?}");
    assert!(!cluster.has(&path));
    assert_eq!(cluster.writes().iter().filter(|write| write.starts_with("DELETE")).count(), 3);
}

#[tokio::test]
async fn cleanup_names_removed_objects_and_leaves_other_runs_alone() {
    let cluster = cluster();
    cluster.set_pod_status(json!({}));
    for name in ["belay-canary-r1", "belay-canary-r1-after", "belay-canary-r2"] {
        cluster.put(&format!("{PODS}/{name}"), named(name));
    }
    cluster.put(&format!("{MAPS}/belay-r1-gate"), named("belay-r1-gate"));
    let (_server, api) = cluster.serve().await;
    let removed = api.cleanup("r1").await.removed;
    let pods = ["Pod kube-system/belay-canary-r1", "Pod kube-system/belay-canary-r1-after"];
    assert_eq!(removed, ["ConfigMap kube-system/belay-r1-gate", pods[0], pods[1]]);
    assert!(cluster.has(&format!("{PODS}/belay-canary-r2")));
    let again = api.cleanup("r1").await;
    assert!(again.removed.is_empty() && again.stopped.is_none(), "{again:?}");
    // Removed objects are reported even if the cleanup fails later.
    cluster.put(&format!("{MAPS}/belay-r1-gate"), named("belay-r1-gate"));
    cluster.answer_with("/apis/k3s.cattle.io/v1/etcdsnapshotfiles", 500, "broken");
    let interrupted = api.cleanup("r1").await;
    assert_eq!(interrupted.removed, ["ConfigMap kube-system/belay-r1-gate"]);
    assert!(interrupted.stopped.unwrap().to_string().contains("the etcd snapshot records"));
    assert!(cluster.has(&format!("{PODS}/belay-canary-r2")));
}

/// The runs of all nodes of a cluster have the same id. Without names of their own, the
/// cleanup of one would remove the canary pod of another.
#[tokio::test]
async fn two_agents_of_a_run_leave_each_others_objects_alone() {
    let cluster = cluster();
    cluster.set_pod_status(json!({}));
    let (ours, other) = (agent_run("r1", "a1"), agent_run("r1", "a2"));
    let pod = |run: &str| format!("{PODS}/belay-canary-{run}");
    for run in ["r1", &ours, &other] {
        cluster.put(&pod(run), named(&format!("belay-canary-{run}")));
    }
    let (_server, api) = cluster.serve().await;
    assert_eq!(api.cleanup(&ours).await.removed, [format!("Pod kube-system/belay-canary-{ours}")]);
    assert!(cluster.has(&pod("r1")) && cluster.has(&pod(&other)));
    assert_eq!(api.cleanup("r1").await.removed, ["Pod kube-system/belay-canary-r1"]);
    assert!(cluster.has(&pod(&other)));
}

/// When the disk is full, K3s keeps a record of each snapshot that it could not write. The cleanup removes those of its
/// run.
#[tokio::test]
async fn records_of_failed_snapshots_are_removed() {
    let cluster = cluster();
    cluster.set_pod_status(json!({}));
    let path = |snapshot: &str| format!("/apis/k3s.cattle.io/v1/etcdsnapshotfiles/local-{snapshot}");
    let full = json!({ "message": "no space left on device" });
    let (ours, stored) = ("belay-r1-n1-1795812527", "belay-r1-n1-1795812528");
    let others = ["belay-r2-n1-1795812527", "etcd-snapshot-n1-1795812527"];
    for (snapshot, error) in [(ours, &full), (stored, &Value::Null), (others[0], &full), (others[1], &full)] {
        cluster.put(
            &path(snapshot),
            json!({
                "metadata": { "name": format!("local-{snapshot}") },
                "spec": { "snapshotName": snapshot },
                "status": { "error": error },
            }),
        );
    }
    let (_server, api) = cluster.serve().await;
    assert_eq!(api.cleanup("r1").await.removed, [format!("ETCDSnapshotFile local-{ours}")]);
    assert!(!cluster.has(&path(ours)));
    assert!([stored, others[0], others[1]].iter().all(|snapshot| cluster.has(&path(snapshot))));
}

#[tokio::test]
async fn a_cache_that_is_not_ready_does_not_stop_the_cleanup() {
    let (cluster, records) = (cluster(), "/apis/k3s.cattle.io/v1/etcdsnapshotfiles");
    let (status, text) = crate::fake_cluster::failure(429, "storage is (re)initializing");
    cluster.answer_with(records, status, text);
    let (_server, api) = cluster.serve().await;
    assert!(api.cleanup("r1").await.stopped.is_some());
    cluster.answer_with(&format!("{records}?&limit=500"), 200, r#"{"metadata": {}, "items": []}"#);
    assert!(api.cleanup("r1").await.stopped.is_none());
}

/// Such a job fails if a new version of an add-on refuses the user's values. The upgrade itself may already be finished
/// then.
#[tokio::test]
async fn failing_chart_jobs_are_reported_with_their_last_log_line() {
    let cluster = cluster();
    let job = |name: &str, status: Value| {
        let metadata = json!({ "name": name, "namespace": "kube-system" });
        cluster.put(&format!("/apis/batch/v1/jobs/{name}"), json!({ "metadata": metadata, "status": status }));
    };
    job("helm-install-traefik", json!({ "active": 1 }));
    job("helm-install-traefik-crd", json!({ "conditions": [{ "type": "Complete", "status": "True" }] }));
    job("helm-delete-old", json!({ "active": 1 }));
    let waiting = json!({ "waiting": { "reason": "CrashLoopBackOff" } });
    let pod = json!({
        "metadata": { "name": "helm-install-traefik-x", "namespace": "kube-system",
            "labels": { "batch.kubernetes.io/job-name": "helm-install-traefik" } },
        "status": { "containerStatuses": [{ "name": "helm", "image": "klipper-helm", "imageID": "", "ready": false,
            "restartCount": 3, "state": waiting, "lastState": { "terminated": { "exitCode": 1 } } }] },
    });
    cluster.put("/api/v1/pods/helm-install-traefik-x", pod.clone());
    cluster.put(&format!("{PODS}/helm-install-traefik-x"), pod);
    cluster.answer_with(
        &format!("{PODS}/helm-install-traefik-x/log"),
        200,
        "+ helm upgrade\nError: UPGRADE FAILED: values don't meet the specifications of the schema\n\n",
    );
    let (_server, api) = cluster.serve().await;
    let jobs = api.chart_jobs().await.unwrap();
    let [job] = jobs.as_slice() else { panic!("{jobs:?}") };
    assert_eq!((job.name.as_str(), job.failures), ("kube-system/helm-install-traefik", 4));
    assert!(api.last_log_line(job).await.starts_with("Error: UPGRADE FAILED: values don't meet"));

    let removed = "unable to retrieve container logs for containerd://e5b7d40b";
    cluster.answer_with(&format!("{PODS}/helm-install-traefik-x/log"), 200, removed);
    assert_eq!(api.last_log_line(job).await, "", "the kubelet said this, and not the job");
}

#[tokio::test]
async fn pods_of_operators_and_volumes_in_use_count_as_workloads() {
    let cluster = cluster();
    let pod = |kind: &str| {
        let owner = json!({ "apiVersion": "v1", "kind": kind, "name": "own", "uid": "u", "controller": true });
        json!({ "metadata": { "name": kind, "namespace": "n", "ownerReferences": [owner] }, "status": { "phase": "Running" } })
    };
    let list = |items: Vec<serde_json::Value>| json!({ "metadata": {}, "items": items }).to_string();
    cluster.answer_with("/api/v1/pods", 200, list(["InstanceManager", "DaemonSet", "Job"].map(pod).into()));
    let volume = |name, state, robustness| json!({ "metadata": { "name": name, "namespace": "n" }, "status": { "state": state, "robustness": robustness } });
    let volumes = vec![
        volume("a", "attached", "healthy"),
        volume("b", "attached", "degraded"),
        volume("c", "detached", "unknown"),
    ];
    cluster.answer_with("/apis/longhorn.io/v1beta2/volumes", 200, list(volumes));
    let (_server, api) = cluster.serve().await;
    let found = api.operated_workloads("n1").await.unwrap();
    let found: Vec<String> = found.iter().map(|it| format!("{} {} {}", it.kind, it.name, it.ready)).collect();
    assert_eq!(found, ["InstanceManager own 0", "Volume a 1", "Volume b 0"]);
}

#[tokio::test]
async fn a_kubelet_behind_a_broken_tunnel_is_named() {
    let cluster = cluster();
    cluster.answer_with("/api/v1/nodes/a1/proxy/healthz", 200, "ok");
    cluster.answer_with("/api/v1/nodes/a2/proxy/healthz", 503, "no tunnel");
    let (_server, api) = cluster.serve().await;
    let answers = api.reach_kubelets(vec!["a1".into(), "a2".into()]).await;
    assert_eq!(answers, [("a1".to_owned(), None), ("a2".to_owned(), Some("status 503".to_owned()))]);
}
