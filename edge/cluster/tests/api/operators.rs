//! Tests which workloads count as operators, and which can be restarted.

use std::sync::Arc;

use serde_json::{Value, json};

use crate::fake_cluster::FakeCluster;

fn workload(name: &str, strategy: Value, mut pod: Value) -> Value {
    pod["serviceAccountName"] = json!(name);
    pod["containers"] = pod.get("containers").cloned().unwrap_or(json!([]));
    let template = json!({ "metadata": { "labels": { "app": name } }, "spec": pod });
    json!({ "metadata": { "namespace": "a", "name": name }, "spec": { "selector": {}, "strategy": strategy, "template": template } })
}

#[tokio::test]
async fn an_operator_writes_custom_resources_holds_a_lease_or_is_called_by_the_api_server() {
    let cluster = Arc::new(FakeCluster::default());
    cluster.answer_with("/version", 200, "{}");
    let port = json!({ "containers": [{ "name": "c", "ports": [{ "containerPort": 80, "hostPort": 80 }] }] });
    let claim = json!({ "volumes": [{ "name": "v", "persistentVolumeClaim": { "claimName": "c" } }] });
    let mounted = |path: &str, kind: &str| {
        let container = json!({ "name": "c", "volumeMounts": [{ "name": "v", "mountPath": path }] });
        json!({ "containers": [container], "volumes": [{ "name": "v", kind: {} }] })
    };
    let plain =
        ["account", "user", "group", "webhook", "aggregated", "budget", "reader", "leader", "default", "edge", "peers"]
            .map(|it| (it, json!({}), json!({})));
    let special = [
        ("recreate", json!({ "type": "Recreate" }), json!({})),
        ("surge", json!({ "rollingUpdate": { "maxSurge": "0%" } }), json!({})),
        ("port", json!({}), port),
        ("claim", json!({}), claim),
        ("grafana", json!({}), mounted("/var/lib/grafana", "emptyDir")),
        ("scratch", json!({}), mounted("/tmp", "emptyDir")),
        ("host", json!({}), mounted("/db", "hostPath")),
    ];
    for (name, strategy, pod) in plain.into_iter().chain(special) {
        cluster.put(&format!("/apis/apps/v1/deployments/{name}"), workload(name, strategy, pod));
        let service = json!({ "metadata": { "namespace": "a", "name": name }, "spec": { "selector": { "app": name }, "publishNotReadyAddresses": name == "peers" } });
        cluster.put(&format!("/api/v1/services/{name}"), service);
    }
    cluster.put("/apis/apps/v1/statefulsets/account", workload("account", json!({}), json!({})));
    let subjects = json!([
        { "kind": "ServiceAccount", "name": "account" },
        { "kind": "ServiceAccount", "name": "group", "namespace": "b" },
        { "kind": "ServiceAccount", "name": "default" },
        { "kind": "ServiceAccount", "name": "peers" },
        { "kind": "User", "name": "system:serviceaccount:a:user" },
        { "kind": "Group", "name": "system:serviceaccounts:a" },
    ]);
    let account = |name: &str| json!([{ "kind": "ServiceAccount", "name": name }]);
    for (name, subjects, verb, group, resource) in [
        ("write", subjects, "patch", "shop.example", "orders/status"),
        ("view", account("reader"), "list", "*", "*"),
        ("core", account("reader"), "*", "", "*"),
        ("publish", account("edge"), "update", "networking.k8s.io", "ingresses/status"),
    ] {
        let metadata = json!({ "namespace": "a", "name": name });
        let rules = json!([{ "verbs": [verb], "apiGroups": [group], "resources": [resource] }]);
        let role = json!({ "apiGroup": "", "kind": "Role", "name": name });
        let rbac = "/apis/rbac.authorization.k8s.io/v1";
        cluster.put(&format!("{rbac}/roles/{name}"), json!({ "metadata": metadata, "rules": rules }));
        cluster.put(
            &format!("{rbac}/rolebindings/{name}"),
            json!({ "metadata": metadata, "roleRef": role, "subjects": subjects }),
        );
    }
    cluster.put(
        "/apis/apiextensions.k8s.io/v1/customresourcedefinitions/o",
        json!({ "metadata": { "name": "orders.shop.example" } }),
    );
    let leader = json!({ "namespace": "a", "name": "leader-5d9-x", "labels": { "pod-template-hash": "5d9" },
        "ownerReferences": [{ "kind": "ReplicaSet", "name": "leader-5d9" }] });
    cluster.put("/api/v1/pods/leader", json!({ "metadata": leader }));
    cluster.put(
        "/apis/coordination.k8s.io/v1/leases/l",
        json!({ "metadata": { "name": "l" }, "spec": { "holderIdentity": "leader-5d9-x_1" } }),
    );
    let service = |name| json!({ "service": { "namespace": "a", "name": name } });
    let webhooks = json!({ "metadata": {}, "webhooks": [{ "clientConfig": service("webhook") }] });
    cluster.put("/apis/admissionregistration.k8s.io/v1/mutatingwebhookconfigurations/w", webhooks);
    cluster
        .put("/apis/apiregistration.k8s.io/v1/apiservices/x", json!({ "metadata": {}, "spec": service("aggregated") }));
    let budget = json!({ "metadata": { "namespace": "a", "name": "keep" },
        "spec": { "selector": { "matchLabels": { "app": "budget" } } }, "status": { "disruptionsAllowed": 0 } });
    cluster.put("/apis/policy/v1/poddisruptionbudgets/keep", budget);

    let (_server, api) = cluster.serve().await;
    let found = api.restart_candidates().await.unwrap();
    let differing = found.iter().filter(|it| it.copy_obstacle != it.obstacle);
    assert_eq!(
        Vec::from_iter(differing.map(|it| (it.workload.as_str(), it.copy_obstacle.as_deref()))),
        [
            ("Deployment a/budget", None),
            ("Deployment a/grafana", None),
            ("Deployment a/peers", Some("Service peers would send traffic to a copy"))
        ]
    );
    let found: Vec<_> = found.iter().map(|it| (it.workload.as_str(), it.is_operator, it.obstacle.as_deref())).collect();
    assert_eq!(
        found,
        [
            ("Deployment a/account", true, None),
            ("Deployment a/aggregated", true, None),
            ("Deployment a/budget", false, Some("PodDisruptionBudget keep allows no disruption")),
            ("Deployment a/claim", false, Some("it has a volume claim")),
            ("Deployment a/edge", false, Some("it is an ingress controller")),
            ("Deployment a/grafana", false, Some("it keeps data in an emptyDir")),
            ("Deployment a/host", false, Some("two of its pods would write to the same files")),
            ("Deployment a/leader", true, None),
            ("Deployment a/peers", true, None),
            ("Deployment a/port", false, Some("it uses ports of its node")),
            ("Deployment a/recreate", false, Some("its strategy is Recreate")),
            ("Deployment a/surge", false, Some("its maxSurge is 0")),
            ("Deployment a/user", true, None),
            ("Deployment a/webhook", true, None),
            ("StatefulSet a/account", true, Some("its old pod must end before a new one starts")),
        ]
    );
    assert_eq!(cluster.writes(), [""; 0]);
}
