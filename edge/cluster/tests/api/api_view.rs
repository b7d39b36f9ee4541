//! The facts of a check through the API alone.

use std::sync::Arc;

use belay_cluster::Right;
use belay_facts::{Cgroup, Facts, Inventory, ObjectFacts};
use serde_json::json;

use crate::fake_cluster::FakeCluster;
use crate::rights::{PUBLISHED, published_rights};

/// One node that runs `version`, two pages of pods, and a ServiceCIDR that was written in a beta version.
fn cluster(version: &str) -> Arc<FakeCluster> {
    let cluster = crate::rights::cluster();
    let status = json!({
        "conditions": [{ "type": "Ready", "status": "True" }],
        "nodeInfo": { "kubeletVersion": version, "architecture": "arm64", "kernelVersion": "6.6.51+rpt-rpi-v8" },
    });
    cluster.put("/api/v1/nodes/NODE", json!({ "metadata": { "name": "NODE" }, "status": status }));
    let gates = json!({ "CloudDualStackNodeIPs": true, "NodeSwap": true });
    let kubelet =
        json!({ "kubeletconfig": { "failCgroupV1": false, "featureGates": gates, "staticPodURLHeader": "secret" } });
    cluster.answer_with("/api/v1/nodes/NODE/proxy/configz", 200, kubelet.to_string());
    cluster.answer_with(
        "/api/v1/nodes/NODE/proxy/metrics",
        200,
        "# TYPE kubelet_cgroup_version gauge\nkubelet_cgroup_version 1\n",
    );
    let page = |name: &str, next: &str| {
        let pod = json!({ "metadata": { "name": name, "namespace": "shop" }, "spec": { "nodeName": "NODE" } });
        json!({ "metadata": { "continue": next }, "items": [pod] }).to_string()
    };
    cluster.answer_with("/api/v1/pods?&limit=500", 200, page("first", "2"));
    cluster.answer_with("/api/v1/pods?&limit=500&continue=2", 200, page("second", ""));

    let version = json!({ "groupVersion": "networking.k8s.io/v1", "version": "v1" });
    cluster.answer_with(
        "/apis",
        200,
        json!({ "groups": [{ "name": "networking.k8s.io", "versions": [version] }] }).to_string(),
    );
    let kind = json!({ "name": "servicecidrs", "singularName": "", "kind": "ServiceCIDR", "namespaced": false, "verbs": ["list"] });
    let kinds = json!({ "groupVersion": "networking.k8s.io/v1", "resources": [kind] });
    cluster.answer_with("/apis/networking.k8s.io/v1", 200, kinds.to_string());
    let managers = json!([{ "manager": "terraform", "apiVersion": "networking.k8s.io/v1beta1" }]);
    cluster.put(
        "/apis/networking.k8s.io/v1/servicecidrs/more",
        json!({ "metadata": { "name": "more", "managedFields": managers } }),
    );
    cluster
}

async fn read(cluster: &Arc<FakeCluster>) -> (Facts, Vec<String>) {
    let (_server, api, file) = cluster.serve_with_kubeconfig().await;
    let kinds = [("networking.k8s.io".to_owned(), "ServiceCIDR".to_owned())];
    api.facts_without_node(&file, &kinds, jiff::Timestamp::UNIX_EPOCH).await.unwrap()
}

fn inventory(facts: &Facts) -> &Inventory {
    let Some(ObjectFacts::Read(inventory)) = &facts.objects else { panic!("{:?}", facts.objects) };
    inventory
}

fn kubelet_settings(facts: &Facts) -> Vec<String> {
    let settings = facts.api.as_ref().unwrap().nodes[0].kubelet_settings.iter().flatten();
    settings.map(|it| format!("{}={}", it.name, it.value)).collect()
}

#[tokio::test]
async fn it_reads_nodes_and_all_pages_of_objects_and_writes_nothing() {
    let cluster = cluster("v1.36.1+k3s1");
    let (facts, notes) = read(&cluster).await;
    assert_eq!((&facts.unread, notes, cluster.writes()), (&vec![], vec![], vec![]));
    let view = facts.api.as_ref().unwrap();
    assert_eq!(
        (&*view.context, view.nodes[0].arch.as_deref(), view.nodes[0].cgroup),
        ("home", Some("arm64"), Some(Cgroup::V1))
    );
    assert_eq!(kubelet_settings(&facts), ["featureGates.NodeSwap=true", "failCgroupV1=false"]);
    let pods: Vec<&str> = inventory(&facts).bare_pods.first.iter().map(|pod| &*pod.name).collect();
    assert_eq!(pods, ["first", "second"]);
    let named = &inventory(&facts).named_apis[0];
    assert_eq!(
        (&*named.api_version, &*named.kind, &*named.by),
        ("networking.k8s.io/v1beta1", "ServiceCIDR", "terraform")
    );
    assert_eq!(Facts::from_json(&serde_json::to_string(&facts).unwrap()).unwrap(), facts);
}

#[tokio::test]
async fn the_default_of_an_older_kubelet_does_not_count_as_consent_to_cgroup_v1() {
    assert_eq!(kubelet_settings(&read(&cluster("v1.34.6+k3s1")).await.0), ["featureGates.NodeSwap=true"]);
}

#[tokio::test]
async fn the_published_roles_grant_all_but_helms_records_and_the_kubelets() {
    let cluster = cluster("v1.36.1+k3s1");
    read(&cluster).await;
    let mut granted = published_rights(PUBLISHED);
    granted.extend(published_rights(include_str!("../../../../docs/rbac/belay-check-api.yaml")));
    let is_granted =
        |right: &Right| granted.contains(right) || granted.contains(&Right { resource: "*", ..right.clone() });
    // Every user may use discovery.
    let is_discovery = |right: &Right| ["", "/apis"].contains(&right.resource);
    let rest = cluster.rights().into_iter().filter(|right| !is_granted(right) && !is_discovery(right));
    assert_eq!(
        rest.map(|right| right.to_string()).collect::<Vec<_>>(),
        ["get nodes/NODE", "list configmaps -A", "list secrets -A"]
    );
}

#[tokio::test]
async fn each_denied_read_is_named_and_each_failed_one_is_noted() {
    let cluster = cluster("v1.36.1+k3s1");
    read(&cluster).await;
    for right in cluster.rights().into_iter().filter(|right| !["", "/apis", "/version"].contains(&right.resource)) {
        cluster.deny(right.clone());
        let (facts, notes) = read(&cluster).await;
        cluster.allow_everything();
        let named = right.to_string().replace("nodes/NODE", "nodes --subresource=proxy");
        let denied = facts.api.unwrap().denied;
        assert!(!denied.is_empty() && denied.iter().all(|it| it.permission == named), "{right}: {denied:?}");
        assert_eq!((notes, facts.unread.is_empty()), (vec![], false), "{right}");
    }
    cluster.answer_with("/apis/discovery.k8s.io/v1/endpointslices", 500, "no leader");
    let (facts, notes) = read(&cluster).await;
    assert_eq!(notes, ["listing endpointslices.discovery.k8s.io: HTTP 500: no leader"]);
    let unread: Vec<&str> = facts.unread.iter().map(|it| &*it.fact).collect();
    assert_eq!((unread, facts.api.unwrap().denied), (vec!["objects.webhooks", "objects.definitions"], vec![]));
}

#[tokio::test]
async fn after_six_kubelets_have_failed_the_others_are_not_queried() {
    let cluster = cluster("v1.36.1+k3s1");
    for name in (0..40).map(|number| format!("silent-{number}")) {
        let status = json!({ "conditions": [{ "type": "Ready", "status": "True" }] });
        cluster.put(&format!("/api/v1/nodes/{name}"), json!({ "metadata": { "name": name }, "status": status }));
    }
    let (facts, notes) = read(&cluster).await;
    assert_eq!((facts.api.unwrap().nodes.len(), notes.len()), (41, 6), "{notes:?}");
}
