//! Every upgrade evaluates the rules about objects, so a false alarm among them would reach every user.

use belay_checks::{Finding, Severity};
use serde_json::{Value as Json, json};

use crate::fixture::{Fixture, knowledge};

const PATCH: [&str; 2] = ["v1.36.4+k3s1", "v1.36.5+k3s1"];
const REMOVES_NO_API: [&str; 2] = ["v1.35.9+k3s1", "v1.36.5+k3s1"];
const REMOVES_APIS: [&str; 2] = ["v1.36.5+k3s1", "v1.37.1+k3s1"];

fn upgrade([from, to]: [&str; 2], objects: &Json) -> Fixture {
    Fixture::patched(json!({ "edge": { "from": from, "to": to }, "objects": objects }))
}

fn about_objects(fixture: &Fixture, least: Severity) -> Vec<String> {
    let counts = |it: &Finding| it.severity >= least && knowledge().rule(&it.rule).unwrap().needs_objects;
    fixture.check().into_iter().filter(counts).map(|it| it.rule).collect()
}

/// It was installed with 1.33, and has cert-manager and many etcd snapshots.
#[test]
fn a_stock_cluster_gets_no_warning() {
    let kind = |api_version: &str, kind: &str| json!({ "api_version": api_version, "kind": kind, "count": 33 });
    let objects = json!({
        "encrypted": 12,
        "kinds": [
            kind("apiextensions.k8s.io/v1beta1", "CustomResourceDefinition"),
            kind("k3s.cattle.io/v1", "ETCDSnapshotFile"),
            kind("networking.k8s.io/v1beta1", "IPAddress"),
            kind("networking.k8s.io/v1beta1", "ServiceCIDR"),
        ],
        "webhooks": [{
            "configuration": "MutatingWebhookConfiguration cert-manager-webhook", "name": "webhook.cert-manager.io",
            "fails_closed": true, "service": "cert-manager/webhook", "backend": { "ready": 1, "nodes": ["n1"] },
            "is_selective": false, "ignores_pods": true,
        }],
        "large": { "count": 1, "first": [{ "key": "configmaps/kube-system/k3s-etcd-snapshots", "bytes": 1_000_000 }] },
    });
    for edge in [PATCH, REMOVES_NO_API, REMOVES_APIS] {
        assert_eq!(about_objects(&upgrade(edge, &objects), Severity::Warn), [""; 0], "{edge:?}");
    }
}

#[test]
fn an_api_that_an_earlier_upgrade_removed_blocks_no_later_one() {
    let objects = json!({
        "releases": [{ "namespace": "shop", "name": "web", "revision": 4, "apis": ["batch/v1beta1 CronJob"] }],
        "named_apis": [{ "api_version": "batch/v1beta1", "kind": "CronJob", "by": "helm", "count": 1, "examples": [] }],
    });
    for edge in [PATCH, REMOVES_APIS] {
        assert_eq!(about_objects(&upgrade(edge, &objects), Severity::Warn), ["belay-release-api-gone-earlier"]);
    }
}

#[test]
fn unreadable_records_of_helm_block_only_an_upgrade_that_removes_an_api() {
    let blockers = |edge| about_objects(&upgrade(edge, &json!({ "releases": null })), Severity::Block);
    assert_eq!([PATCH, REMOVES_NO_API].map(blockers).concat(), [""; 0]);
    assert_eq!(blockers(REMOVES_APIS), ["belay-release-api-gone"]);
}
