//! An upgrade never makes K3s uninstall a Helm release.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use belay_operations::Exit;
use serde_json::{Value, json};

use crate::cluster::{Cluster, NEW, OLD};
use crate::objects::key_of;
use crate::operations::{World, rollback, upgrade};
use crate::sandbox::in_sandbox;

pub fn helm_record(status: &str, uid: &str) -> Value {
    let labels = json!({ "owner": "helm", "name": "wiki", "status": status, "version": "2" });
    let metadata = json!({ "namespace": "shop", "name": "sh.helm.release.v1.wiki.v2", "uid": uid, "labels": labels });
    json!({ "metadata": metadata, "data": { "release": STANDARD.encode(STANDARD.encode(r#"{"manifest":""}"#)) } })
}

pub fn add_chart(cluster: &mut Cluster, status: &str, policy: Option<&str>) {
    if status == "failed" {
        let release = json!({ "namespace": "shop", "name": "wiki", "revision": 2, "status": status });
        cluster.inventory.insert("failed_releases".to_owned(), json!([release]));
    }
    let spec = json!({ "chart": "wiki", "targetNamespace": "shop", "failurePolicy": policy });
    let chart = json!({ "metadata": { "namespace": "kube-system", "name": "wiki" }, "spec": spec });
    for (resource, object) in [("helmcharts", chart), ("secrets", helm_record(status, "first"))] {
        cluster.objects.insert(key_of(resource, &object), object);
    }
}

#[test]
fn a_failed_release_blocks_an_upgrade_unless_its_policy_never_uninstalls() {
    in_sandbox(|| {
        let upgraded =
            |policy| World::new(Cluster::of_servers(1)).with(|it| add_chart(it, "failed", policy)).run(&upgrade());
        let ending = upgraded(None);
        assert_eq!(ending.world.cluster.changes, [""; 0], "{}", ending.output);
        assert!(ending.output.contains("shop/wiki"), "{}", ending.output);
        let ending = upgraded(Some("abort"));
        assert_eq!(ending.exit, Some(Exit::Done), "{}", ending.output);
    });
}

#[test]
fn a_release_that_fails_during_the_run_stops_it_before_the_next_server() {
    in_sandbox(|| {
        let world = World::new(Cluster::of_servers(3)).with(|cluster| {
            add_chart(cluster, "deployed", None);
            let failed = helm_record("failed", "first");
            cluster.objects_on_new_version.insert(key_of("secrets", &failed), failed);
        });
        let ending = world.run(&upgrade());
        let upgraded = ending.world.cluster.nodes.iter().filter(|node| node.version == NEW).count();
        assert_eq!((ending.exit, upgraded), (Some(Exit::WentBack), 1), "{}", ending.output);
        assert!(ending.output.contains("would uninstall the Helm release shop/wiki"), "{}", ending.output);

        let rolled_back = ending.world.run(&rollback(&ending.world));
        assert!(rolled_back.world.cluster.nodes.iter().all(|node| node.version == OLD), "{}", rolled_back.output);
    });
}
