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
async fn an_operator_has_permissions_of_its_own_or_is_called_by_the_api_server() {
    let cluster = Arc::new(FakeCluster::default());
    cluster.answer_with("/version", 200, "{}");
    let port = json!({ "containers": [{ "name": "c", "ports": [{ "containerPort": 80, "hostPort": 80 }] }] });
    let claim = json!({ "volumes": [{ "name": "v", "persistentVolumeClaim": { "claimName": "c" } }] });
    let mounted = |path: &str, kind: &str| {
        let container = json!({ "name": "c", "volumeMounts": [{ "name": "v", "mountPath": path }] });
        json!({ "containers": [container], "volumes": [{ "name": "v", kind: {} }] })
    };
    let plain = ["account", "user", "group", "webhook", "aggregated", "budget"].map(|it| (it, json!({}), json!({})));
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
        let service =
            json!({ "metadata": { "namespace": "a", "name": name }, "spec": { "selector": { "app": name } } });
        cluster.put(&format!("/api/v1/services/{name}"), service);
    }
    cluster.put("/apis/apps/v1/statefulsets/account", workload("account", json!({}), json!({})));
    let subjects = json!([
        { "kind": "ServiceAccount", "name": "account" },
        { "kind": "ServiceAccount", "name": "group", "namespace": "b" },
        { "kind": "User", "name": "system:serviceaccount:a:user" },
        { "kind": "Group", "name": "system:serviceaccounts:a" },
    ]);
    let role = json!({ "apiGroup": "", "kind": "Role", "name": "r" });
    let binding = json!({ "metadata": { "namespace": "a" }, "roleRef": role, "subjects": subjects });
    cluster.put("/apis/rbac.authorization.k8s.io/v1/rolebindings/r", binding);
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
    let found: Vec<_> = found.iter().map(|it| (it.workload.as_str(), it.is_operator, it.obstacle.as_deref())).collect();
    assert_eq!(
        found,
        [
            ("Deployment a/account", true, None),
            ("Deployment a/aggregated", true, None),
            ("Deployment a/budget", false, Some("PodDisruptionBudget keep allows no disruption")),
            ("Deployment a/claim", false, Some("it has a volume claim")),
            ("Deployment a/grafana", false, Some("it keeps data in an emptyDir")),
            ("Deployment a/host", false, Some("two of its pods would write to the same files")),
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
