//! What two censuses of one clone come to.

use belay_rehearsal::{
    Census, Kind, Listed, Resource, Revisions, WeeklyDrill, compare, new_warnings, not_restored, refusals,
};
use serde_json::{Value, json};

const REVISIONS: Revisions = Revisions { backup: 100, kept: 200, put_back: 2000 };

fn resource(name: &str) -> Resource {
    let (plural, group) = name.split_once('.').unwrap_or((name, ""));
    Resource::new(group, plural)
}

fn kind<'a>(census: &'a mut Census, name: &str) -> &'a mut Kind {
    census.kinds.entry(resource(name)).or_insert(Kind { versions: ["v1".to_owned()].into(), objects: Ok([].into()) })
}

fn object<'a>(census: &'a mut Census, of: &str, name: &str) -> &'a mut Listed {
    kind(census, of).objects.as_mut().unwrap().entry(name.to_owned()).or_default()
}

fn census(objects: &[(&str, &str, u64)]) -> Census {
    let mut census = Census::default();
    for (of, name, revision) in objects {
        object(&mut census, of, name).revision = *revision;
    }
    census
}

#[test]
fn objects_that_only_the_old_version_serves_are_counted_and_named() {
    let mut old =
        census(&[("secrets", "a/b", 1), ("widgets.x.io", "w", 2), ("widgets.x.io", "v", 3), ("psps.policy", "p", 4)]);
    let mut new = census(&[("secrets", "a/b", 1)]);
    kind(&mut new, "widgets.x.io").objects = Err("cannot decode".to_owned());
    for both in [&mut old, &mut new] {
        kind(both, "pods.metrics.k8s.io").objects = Err("503".to_owned());
    }
    object(&mut old, "psps.policy", "p").managers = vec![("helm".into(), "v1".into()), ("flux".into(), "v2".into())];
    let found = compare(&old, &new, REVISIONS, &[]);
    assert_eq!((found.served, found.stored, found.deleted.len()), (1, 4, 0));
    assert_eq!(
        found.unserved,
        ["psps.policy (1 stored): this kind is no longer served", "widgets.x.io (2 stored): cannot decode"]
    );
    assert_eq!(json!(found.gone), json!([{ "api": "psps.policy v1", "users": ["helm"] }]));
}

#[test]
fn what_every_version_does_is_not_blamed_on_the_new_one() {
    let mut old = census(&[
        ("secrets", "a/each-start", 150),
        ("secrets", "a/changed", 5),
        ("secrets", "a/deleted", 6),
        ("pods", "a/evicted", 7),
    ]);
    object(&mut old, "secrets", "a/owned").may_go = true;
    object(&mut old, "namespaces", "ending").may_go = true;
    object(&mut old, "secrets", "ending/b");
    let mut new = census(&[
        ("secrets", "a/each-start", 201),
        ("secrets", "a/changed", 202),
        ("secrets", "a/new", 203),
        ("secrets", "a/before-the-stop", 200),
        ("pods", "a/new", 204),
    ]);
    old.rights.insert("system:node".into(), ["get pods".into(), "get nodes".into()].into());
    new.rights.insert("system:node".into(), ["get pods".into(), "list secrets".into()].into());
    let found = compare(&old, &new, REVISIONS, &[]);
    assert_eq!(found.written, ["changes secrets a/changed", "creates secrets a/new"]);
    assert_eq!(found.deleted, ["secrets a/deleted"]);
    assert_eq!(found.rights, ["system:node: list secrets"]);
}

#[test]
fn a_way_back_must_bring_every_object_and_nothing_of_the_abandoned_version() {
    let old = census(&[("secrets", "a/b", 5), ("secrets", "a/c", 150), ("secrets", "a/d", 7)]);
    let well = census(&[("secrets", "a/b", 5), ("secrets", "a/c", 200), ("secrets", "a/d", 2001)]);
    assert_eq!(not_restored(&old, &well, REVISIONS), [""; 0]);
    let ill = census(&[("secrets", "a/c", 99), ("secrets", "a/d", 201)]);
    assert_eq!(
        not_restored(&old, &ill, REVISIONS),
        [
            "secrets a/b is missing",
            "secrets a/c has lost a write",
            "secrets a/d still has changes from the rolled-back version"
        ]
    );
}

#[test]
fn a_webhook_is_named_only_if_it_can_refuse_a_write_of_the_new_version() {
    let mut old = census(&[("namespaces", "kube-system", 1)]);
    object(&mut old, "namespaces", "kube-system").labels.insert("name".into(), "kube-system".into());
    let is_named = |name: &str, (pointer, value): (&str, Value)| {
        let mut new = old.clone();
        object(&mut new, "things.x.io", name).revision = 201;
        let mut webhook = json!({ "name": "policy", "failurePolicy": "Fail", "namespaceSelector": {}, "objectSelector": {},
            "rules": [{ "apiGroups": ["*"], "resources": ["*"], "operations": ["CREATE"], "scope": "*" }] });
        *webhook.pointer_mut(pointer).unwrap() = value;
        !compare(&old, &new, REVISIONS, &[serde_json::from_value(webhook).unwrap()]).webhooks.is_empty()
    };
    let selector =
        |operator| json!({ "matchExpressions": [{ "key": "name", "operator": operator, "values": ["kube-system"] }] });
    for (pointer, value, expected) in [
        ("/failurePolicy", json!("Fail"), [true, true]),
        ("/failurePolicy", json!("Ignore"), [false, false]),
        ("/rules/0/scope", json!("Cluster"), [true, false]),
        ("/rules/0/scope", json!("Namespaced"), [false, true]),
        ("/rules/0/resources", json!(["*/*"]), [true, true]),
        ("/rules/0/resources", json!(["things/status"]), [false, false]),
        ("/rules/0/apiGroups", json!([""]), [false, false]),
        ("/rules/0/operations", json!(["UPDATE"]), [false, false]),
        ("/namespaceSelector", selector("NotIn"), [true, false]),
        ("/namespaceSelector", selector("In"), [true, true]),
        ("/objectSelector", selector("Exists"), [false, false]),
        ("/objectSelector", selector("DoesNotExist"), [true, true]),
        ("/objectSelector", json!({ "matchLabels": { "a": "b" } }), [false, false]),
    ] {
        assert_eq!(
            ["thing", "kube-system/thing"].map(|name| is_named(name, (pointer, value.clone()))),
            expected,
            "{pointer}: {value}"
        );
    }
}

#[test]
fn only_what_the_old_version_never_logged_is_named() {
    let old = "W1222 09:17:18.7 47 logging.go:55] Channel 7 is closed";
    let new = "W1222 09:19:18.7 51 logging.go:55] Channel 9 is closed\n\
               time=\"x\" level=warning msg=\"Unknown flag --a found in config.yaml\"\nError: unknown flag: --b";
    assert_eq!(new_warnings(old, new), ["\"Unknown flag --a found in config.yaml\""]);
    assert_eq!(refusals(old, new), ["unknown flag: --b"]);
}

#[test]
fn a_drill_is_due_after_a_week_or_a_day_after_one_that_did_not_hold() {
    let at = |day: &str| format!("{day}T03:00:00Z").parse().unwrap();
    let due = |held| {
        let drill = WeeklyDrill { node: None, begun: at("2026-12-01"), held };
        ["2026-12-01", "2026-12-02", "2026-12-07", "2026-12-08", "2020-01-01"].map(|day| drill.is_due(at(day)))
    };
    assert_eq!(due(true), [false, false, false, true, true]);
    assert_eq!(due(false), [false, true, true, true, true]);
}
