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

#[test]
fn helm_is_judged_without_the_datastore() {
    let apis = ["networking.k8s.io/v1beta1 ServiceCIDR"];
    let helm = json!({
        "pending_releases": [], "releases": [{ "namespace": "net", "name": "cidrs", "revision": 2, "apis": apis }],
    });
    let mut fixture = upgrade(REMOVES_APIS, &json!({}));
    fixture.facts["objects"] = json!({ "only-helm": helm });
    assert_eq!(about_objects(&fixture, Severity::Info), ["belay-release-api-gone"]);
    fixture.facts["objects"] = json!({ "unread": { "why": "page 7 is damaged", "helm": helm } });
    assert_eq!(about_objects(&fixture, Severity::Block), ["belay-release-api-gone"]);
    let unknown = fixture.finding("belay-webhook-unanswered").unwrap();
    assert_eq!(unknown.evidence, ["not known: objects.webhooks", "page 7 is damaged"]);
}

#[test]
fn a_record_that_cannot_be_decoded_is_named() {
    let fixture =
        upgrade(REMOVES_APIS, &json!({ "releases": [{ "namespace": "shop", "name": "web", "revision": 1 }] }));
    let found = fixture.finding("belay-release-api-gone").unwrap();
    assert!(found.evidence.iter().any(|it| it.contains("shop/web revision 1")), "{found:?}");
}

/// Otherwise an unreadable datastore would block every upgrade, and `belay check` would have to copy etcd.
#[test]
fn no_rule_that_needs_the_datastore_blocks() {
    let of_datastore = || knowledge().rules.iter().filter(|rule| rule.needs_inventory);
    assert!(of_datastore().count() > 10 && of_datastore().all(|rule| rule.severity < Severity::Block));
}
