//! What APIServices, Flux and Argo CD report is compared with the baseline. Only a sign of the upgrade rolls back.

use belay_operations::Exit;
use serde_json::{Value, json};

use crate::cluster::Cluster;
use crate::objects::key_of;
use crate::operations::{Ending, World, upgrade};
use crate::sandbox::in_sandbox;

const SCHEMA_ERROR: &str = "failed to calculate diff: .status.terminatingReplicas: field not declared in schema";

fn application(revision: &str, error: Option<&str>) -> Value {
    let conditions: Vec<Value> = error.iter().map(|it| json!({ "type": "ComparisonError", "message": it })).collect();
    let status = json!({ "conditions": conditions, "sync": { "revision": revision } });
    json!({ "metadata": { "namespace": "argocd", "name": "till" }, "status": status })
}

fn with_condition(kind: &str, status: &str, reason: &str) -> Value {
    let conditions = json!([{ "type": kind, "status": status, "reason": reason }]);
    json!({ "metadata": { "name": "v1.shop.example" }, "status": { "conditions": conditions } })
}

fn upgraded(servers: usize, resource: &str, before: Value, after: Value) -> Ending {
    let world = World::new(Cluster::of_servers(servers)).with(|cluster| {
        cluster.objects_on_new_version.insert(key_of(resource, &after), after);
        cluster.objects.insert(key_of(resource, &before), before);
    });
    world.run(&upgrade())
}

#[test]
fn a_failure_that_points_to_the_upgrade_rolls_back() {
    in_sandbox(|| {
        let available = |status, reason| with_condition("Available", status, reason);
        for (resource, before, after, says) in [
            ("applications", application("a1", None), application("a1", Some(SCHEMA_ERROR)), "Application argocd/till"),
            (
                "apiservices",
                available("True", ""),
                available("False", "FailedDiscoveryCheck"),
                "APIService v1.shop.example",
            ),
        ] {
            let ending = upgraded(1, resource, before, after);
            assert_eq!(ending.exit, Some(Exit::WentBack), "{}", ending.output);
            assert!(ending.output.contains(&format!("{says} is no longer healthy")), "{}", ending.output);
        }
    });
}

#[test]
fn a_failure_that_git_may_have_caused_is_left_open_also_by_later_servers() {
    in_sandbox(|| {
        let ready = |status, reason| with_condition("Ready", status, reason);
        for (servers, resource, before, after, says) in [
            (
                1,
                "applications",
                application("a1", None),
                application("b2", Some(SCHEMA_ERROR)),
                "Application argocd/till",
            ),
            (3, "kustomizations", ready("True", ""), ready("False", "ArtifactFailed"), "Kustomization v1.shop.example"),
        ] {
            let ending = upgraded(servers, resource, before, after);
            assert_eq!(ending.exit, Some(Exit::Done), "{}", ending.output);
            assert!(ending.output.contains(&format!("Left open: {says} is no longer healthy")), "{}", ending.output);
        }
    });
}

#[test]
fn what_had_failed_before_is_no_news() {
    in_sandbox(|| {
        let failed = application("a1", Some(SCHEMA_ERROR));
        let ending = upgraded(1, "applications", failed.clone(), failed);
        assert!(ending.exit == Some(Exit::Done) && !ending.output.contains("Left open"), "{}", ending.output);
    });
}
