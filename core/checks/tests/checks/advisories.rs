//! Tests what an upgrade closes, leaves and opens, and for which components that is counted.

use belay_checks::AdvisoryComponent::{self, Containerd, Coredns, Etcd, Flannel, K3s, Kubernetes, Runc, Traefik};
use belay_checks::{
    Acceptance, AdvisoryBalance, Components, Contents, CountedAdvisory, Knowledge, OsvRecord, Severity,
    advisory_balance, advisory_balance_after_run, check,
};
use serde_json::{Value as Json, json};

use crate::fixture::{Fixture, knowledge, policy};

const OPENED: &str = "belay-advisory-opened";

fn balance_with(patch: Json, knowledge: &Knowledge) -> AdvisoryBalance {
    let fixture = Fixture::patched(patch);
    advisory_balance(&fixture.facts(), &fixture.edge, knowledge, "2026-09-01".parse().unwrap())
}

fn balance(patch: Json) -> AdvisoryBalance {
    balance_with(patch, knowledge())
}

fn ids(advisories: &[CountedAdvisory]) -> Vec<&str> {
    advisories.iter().map(|advisory| advisory.id.as_str()).collect()
}

/// `2.2.0 2.3.2`, `unknown`, or `unused`.
fn versions(balance: &AdvisoryBalance, component: AdvisoryComponent) -> String {
    match balance.counted.iter().find(|counted| counted.component == component) {
        Some(counted) => format!("{} {}", counted.from, counted.to),
        None if balance.not_counted.contains(&component) => "unknown".to_owned(),
        None => "unused".to_owned(),
    }
}

fn config(key: &str, value: &str) -> Json {
    json!({"config": {"keys": [{"key": key, "values": [value], "source": "config.yaml", "line": 1, "append": false}]}})
}

fn workloads(images: &[&str]) -> Json {
    json!([{"kind": "Deployment", "namespace": "kube-system", "name": "x", "desired": 1, "ready": 1, "images": images}])
}

#[test]
fn only_what_the_cluster_uses_is_counted() {
    let plain = balance(json!({}));
    let counted: Vec<AdvisoryComponent> = plain.counted.iter().map(|it| it.component).collect();
    assert_eq!((counted, &plain.not_counted), (vec![K3s, Kubernetes, Containerd, Runc, Flannel, Coredns], &vec![]));
    assert_eq!(versions(&plain, Containerd), "2.2.0 2.3.2", "what runs overrules the table");
    assert!(plain.closes.iter().all(|advisory| ![Etcd, Traefik].contains(&advisory.component)));
    let etcd = balance(json!({"node": {"datastore": {"kind": "etcd"}}}));
    assert_eq!(versions(&etcd, Etcd), "3.6.7 3.6.14");
    assert!(ids(&etcd.closes).contains(&"CVE-2026-33413"));
    assert_eq!(versions(&balance(json!({"node": config("flannel-backend", "none")})), Flannel), "unused");
}

#[test]
fn a_runtime_of_the_machine_is_not_counted() {
    let with = |runtime: &str, node: Json| {
        let mut nodes = Fixture::base().facts["cluster"]["nodes"].take();
        nodes[0]["runtime"] = json!(runtime);
        let balance = balance(json!({"node": node, "cluster": {"nodes": nodes}}));
        [Containerd, Runc].map(|component| versions(&balance, component))
    };
    let own = config("container-runtime-endpoint", "unix:///run/containerd/containerd.sock");
    assert_eq!(with("containerd://1.7.24", own.clone()), ["unused", "unused"]);
    assert_eq!(with("", own), ["unused", "unused"]);
    assert_eq!(with("docker://27.3.1", config("docker", "true")), ["unused", "unused"]);
    assert_eq!(with("containerd://2.2.2-bd1.34", json!({})), ["2.2.2 2.3.2", "1.4.2 1.4.2"]);
}

#[test]
fn an_add_on_counts_in_the_version_that_runs() {
    let traefik = |image: &str, node: Json, keys: &[&str]| {
        let cluster = json!({"workloads": workloads(&[image]), "chart_values": [{"chart": "traefik", "keys": keys}]});
        versions(&balance(json!({"node": node, "cluster": cluster})), Traefik)
    };
    let (image, enabled) = ("nas:5000/rancher/mirrored-library-traefik:3.6.9", config("disable", "servicelb"));
    assert_eq!(traefik(image, enabled.clone(), &[]), "3.6.9 3.7.8");
    assert_eq!(traefik(image, enabled.clone(), &["image.tag"]), "3.6.9 3.6.9");
    assert_eq!(traefik(image, config("disable", "servicelb,traefik"), &[]), "unused");
    assert_eq!(traefik("traefik:3.6.9", enabled.clone(), &[]), "unused", "it is the user's own");
    assert_eq!(traefik("rancher/mirrored-library-traefik:latest", enabled, &[]), "unknown");
    assert_eq!(versions(&balance(json!({"cluster": {"workloads": null}})), Coredns), "unknown");
}

#[test]
fn a_release_beyond_the_tables_counts_only_with_what_it_tells_itself() {
    let to = |tag: &str| json!({"edge": {"to": tag}});
    let unknown = balance(to("v1.36.9+k3s1"));
    assert_eq!(unknown.not_counted, [Containerd, Runc, Flannel, Coredns]);
    assert!(unknown.closes.is_empty() && unknown.leaves.iter().all(|it| it.component == Kubernetes));
    let binary = Components { runc: Some("v1.4.3+dirty".into()), ..Components::default() };
    let told = Contents::of_release(Some(&binary), &["docker.io/rancher/mirrored-coredns-coredns:1.15.0".into()]);
    for (tag, not_counted) in [("v1.36.9+k3s1", vec![Containerd, Flannel]), ("v1.36.3+k3s1", vec![])] {
        let mut knowledge = knowledge().clone();
        knowledge.learn_contents(&tag.parse().unwrap(), &told);
        let known = balance_with(to(tag), &knowledge);
        assert_eq!([Runc, Coredns].map(|it| versions(&known, it)), ["1.4.2 1.4.3", "1.14.2 1.15.0"]);
        assert!(ids(&known.closes).contains(&"CVE-2026-41579") && known.not_counted == not_counted, "{tag}");
        assert_eq!(known.unlike_tables, tag == "v1.36.3+k3s1", "the tables have only this one, with another CoreDNS");
    }
}

#[test]
fn without_a_target_all_advisories_are_left() {
    let (now, upgrade) = (balance(json!({"edge": {"to": null}})), balance(json!({})));
    assert!(now.closes.is_empty() && now.opens.is_empty() && !upgrade.closes.is_empty());
    assert_eq!(now.leaves.len(), upgrade.closes.len() + upgrade.leaves.len());
    assert_eq!(now.list_days, (jiff::civil::date(2026, 9, 1) - now.list_as_of).get_days().max(0));
}

#[test]
fn an_opened_advisory_warns_once_and_its_old_rule_still_accepts_it() {
    let edge = json!({"from": "v1.31.14+k3s1", "to": "v1.32.5+k3s1"});
    let fixture = Fixture::patched(json!({"edge": edge, "node": config("docker", "true"),
        "cluster": {"workloads": [], "nodes": []}}));
    let accept = |id: &str| {
        let (rule, until) = (format!("belay-{id}"), "2027-01-01".parse().unwrap());
        assert_eq!(knowledge().rule(&rule).unwrap().id, OPENED);
        Acceptance { rule, reason: "fine".into(), by: "me".into(), until }
    };
    let is_accepted = |ids: &[&str]| {
        let found =
            check(&fixture.facts(), &fixture.edge, knowledge(), &policy(ids.iter().map(|id| accept(id)).collect()));
        let naming: Vec<_> = found.iter().filter(|it| it.evidence.concat().contains("CVE-2025-4563")).collect();
        assert_eq!((naming.len(), naming[0].rule.as_str(), naming[0].severity), (1, OPENED, Severity::Warn));
        naming[0].accepted.is_some()
    };
    assert!(!is_accepted(&[]) && !is_accepted(&["cve-2025-4563", "advisories-running"]));
    assert!(is_accepted(&["cve-2025-4563", "cve-2025-5187"]) && is_accepted(&["advisory-opened"]));
    assert!(knowledge().rule("belay-cve-2099-1").is_none());
}

#[test]
fn a_flaw_counts_once_under_all_its_names_and_in_all_its_components() {
    let record = |id: &str, aliases: &[&str], module: &str, fixed: &str| {
        let ranges = json!([{"type": "SEMVER", "events": [{"introduced": "0"}, {"fixed": fixed}]}]);
        json!({"id": id, "aliases": aliases, "affected": [{"package": {"name": module}, "ranges": ranges}]})
    };
    let records = json!([
        record("GO-2099-1", &[], "github.com/k3s-io/k3s", "1.36.0"),
        record("GHSA-aaaa", &["cve-2099-1"], "github.com/opencontainers/runc", "1.5.0"),
        record("OURS-1", &["GO-2099-1", "GHSA-aaaa"], "github.com/k3s-io/k3s", "1.36.0"),
        record("GHSA-xjvp-4fhw-gc47", &[], "github.com/opencontainers/runc", "1.4.3"),
    ]);
    let mut knowledge = knowledge().clone();
    knowledge.advisories.add_osv(&OsvRecord::parse_all(&records.to_string()).unwrap());
    let (before, after) = (balance(json!({})), balance_with(json!({}), &knowledge));
    assert_eq!((after.closes.len(), after.leaves.len()), (before.closes.len(), before.leaves.len() + 1));
    let left = after.leaves.iter().find(|advisory| advisory.id == "CVE-2099-1").unwrap();
    assert_eq!((left.component, left.aliases.join(" ")), (Runc, "GHSA-aaaa GO-2099-1 OURS-1".to_owned()));
}

#[test]
fn every_known_release_since_1_31_has_its_contents_with_the_etcd_of_the_other_table() {
    let releases = &knowledge().releases;
    for tag in releases.builds().into_iter().filter(|tag| tag.minor >= 31 && releases.look_up(tag).known) {
        let edge = json!({"from": tag, "to": tag});
        let balance = balance(json!({"edge": edge, "node": {"datastore": {"kind": "etcd"}}}));
        assert!(releases.contents(tag).is_complete(), "{tag}");
        let etcd = releases.look_up(tag).etcd;
        assert!(etcd.is_none_or(|etcd| versions(&balance, Etcd) == format!("{etcd} {etcd}")), "{tag}");
    }
}

#[test]
fn no_upgrade_to_the_newest_release_of_the_next_minor_opens_anything() {
    let newest: Vec<_> = knowledge().releases.latest().filter(|tag| tag.minor >= 33).collect();
    for pair in newest.windows(2) {
        let edge = json!({"from": pair[0], "to": pair[1]});
        let found = balance(json!({"edge": edge, "node": {"datastore": {"kind": "etcd"}}}));
        assert_eq!(ids(&found.opens), [""; 0], "{}", pair[1]);
    }
}

#[test]
fn after_a_run_only_what_has_really_changed_closes_an_advisory() {
    let with = |tag: &str| {
        let cluster = json!({"workloads": workloads(&[&format!("rancher/mirrored-library-traefik:{tag}")])});
        Fixture::patched(json!({"node": config("disable", "servicelb"), "cluster": cluster}))
    };
    let before = with("3.6.9");
    let seen = |tag| {
        advisory_balance_after_run(
            (&before.facts(), &with(tag).facts()),
            &before.edge,
            knowledge(),
            "2026-09-01".parse().unwrap(),
        )
    };
    assert_eq!(ids(&seen("3.6.9").closes), [""; 0]);
    let arrived = seen("3.7.1");
    assert_eq!(versions(&arrived, Traefik), "3.6.9 3.7.1");
    assert!(
        !arrived.closes.is_empty() && arrived.closes.iter().all(|it| it.component == Traefik),
        "the node is still old"
    );
}
