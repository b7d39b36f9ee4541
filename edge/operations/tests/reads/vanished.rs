//! A run says that nothing was lost only after comparing, and names what was deleted with a CRD or Helm release.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use belay_operations::Exit;
use belay_wire::OwnedObjects;
use serde_json::{Value, json};

use crate::cluster::{Cluster, OLD};
use crate::objects::key_of;
use crate::operations::{Ending, World, upgrade};
use crate::reinstalls::{add_chart, helm_record};
use crate::sandbox::in_sandbox;

const ROUTES: &str = "ingressroutes.traefik.io";

fn definition(name: &str, uid: &str) -> (&'static str, Value) {
    ("customresourcedefinitions", json!({ "metadata": { "name": name, "uid": uid } }))
}

fn object(api_version: &str, kind: &str, uid: &str) -> Value {
    json!({ "apiVersion": api_version, "kind": kind, "metadata": { "namespace": "shop", "name": "web", "uid": uid } })
}

fn route() -> (&'static str, Value) {
    ("ingressroutes", object("traefik.io/v1alpha1", "IngressRoute", "first"))
}

fn claim(uid: &str) -> (&'static str, Value) {
    ("persistentvolumeclaims", object("v1", "PersistentVolumeClaim", uid))
}

/// What the helper finds in the backup for these deleted owners.
pub fn in_backup(owners: &Value) -> OwnedObjects {
    let mut found = OwnedObjects::default();
    for (kind, owner, (resource, object)) in
        [("definitions", ROUTES, route()), ("releases", "shop/wiki", claim("first"))]
    {
        if owners[kind].as_array().unwrap().contains(&json!(owner)) {
            let listed = json!({
                "api-version": object["apiVersion"], "kind": object["kind"], "resource": resource, "key": resource,
                "namespace": "shop", "name": "web", "uid": "first", "recreated": false,
            });
            found.objects.push(serde_json::from_value(listed).unwrap());
            found.values.0.insert(resource.to_owned(), STANDARD.encode(object.to_string()));
        }
    }
    found
}

/// Upgrades a cluster in which the first start of the new version deletes and creates objects. No rollback undoes that.
fn upgraded(servers: usize, deleted: &[(&str, Value)], created: &[(&str, Value)]) -> Ending {
    let world = World::new(Cluster::of_servers(servers)).with(|cluster| {
        add_chart(cluster, "deployed", None);
        let all = [definition(ROUTES, "first"), definition("unused.traefik.io", "first"), route(), claim("first")];
        cluster.objects.extend(all.map(|(resource, object)| (key_of(resource, &object), object)));
        let changes = &mut cluster.writes_of_new_version;
        changes.extend(deleted.iter().map(|(resource, object)| (key_of(resource, object), Value::Null)));
        changes.extend(created.iter().map(|(resource, object)| (key_of(resource, object), object.clone())));
    });
    world.run(&upgrade())
}

#[test]
fn an_object_that_is_deleted_with_its_crd_fails_the_run_and_can_be_reapplied() {
    in_sandbox(|| {
        let Ending { exit, output, world, .. } = upgraded(3, &[route()], &[definition(ROUTES, "second")]);
        assert_eq!(exit, Some(Exit::WentBack), "{output}");
        assert!(world.cluster.nodes.iter().all(|node| node.version == OLD), "{output}");
        let data = "Data: 1 of your objects was deleted with its CRD or Helm release: IngressRoute shop/web.";
        assert!(output.contains(data), "{output}");
        let file =
            output.lines().find_map(|it| it.split_once("from the run's backup: k3s kubectl apply -f ")).unwrap().1;
        let saved: Value = serde_json::from_slice(&std::fs::read(file).unwrap()).unwrap();
        assert_eq!(saved["items"][0]["metadata"], json!({ "namespace": "shop", "name": "web" }));
    });
}

#[test]
fn a_claim_that_a_reinstall_has_replaced_counts_as_lost() {
    in_sandbox(|| {
        let Ending { exit, output, .. } =
            upgraded(3, &[], &[("secrets", helm_record("deployed", "second")), claim("second")]);
        assert_eq!(exit, Some(Exit::WentBack), "{output}");
        assert!(
            output.contains("PersistentVolumeClaim shop/web (recreated). The run's backup has no volume data"),
            "{output}"
        );
        assert!(!output.contains("kubectl apply"), "{output}");
    });
}

#[test]
fn an_unused_crd_and_an_object_that_its_user_deletes_are_no_loss() {
    in_sandbox(|| {
        let Ending { exit, output, .. } = upgraded(1, &[definition("unused.traefik.io", "first"), route()], &[]);
        assert_eq!(exit, Some(Exit::Done), "{output}");
        assert!(output.contains("Data: Nothing was lost."), "{output}");
    });
}
