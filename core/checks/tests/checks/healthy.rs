//! Healthy clusters that a rule once blocked, and what Belay says of a fact that it could not read.

use belay_checks::{Operation, Verdict, VersionChange, blocked_only_by_missing_facts, blocks, check_for};
use serde_json::{Value as Json, json};

use crate::fixture::{Fixture, knowledge, merge, policy, read};

fn config(keys: &[(&str, &str)]) -> Json {
    let key = |(key, value): &(&str, &str)| json!({ "key": key, "values": [value], "source": "config.yaml", "line": 2, "append": false });
    json!({ "keys": keys.iter().map(key).collect::<Vec<_>>() })
}

#[test]
fn none_of_these_servers_is_blocked() {
    let expired = |path, subject| {
        json!({ "certificates": [{ "path": path, "subject": subject, "is_ca": false,
        "not_before": "2024-01-01T00:00:00Z", "not_after": "2025-01-01T00:00:00Z", "days_left": -600 }] })
    };
    for node in [
        json!({ "datastore": { "integrity": null } }),
        expired("server/tls/temporary-certs/apiserver-loopback-client__.crt", "apiserver-loopback-client@1"),
        expired("server/tls/kube-scheduler/kube-scheduler.crt", "localhost@1"),
        json!({ "cgroup": "v1", "config": config(&[("kubelet-arg", "--fail-cgroupv1=False")]) }),
        json!({ "config": config(&[("cluster-init", "0")]) }),
        json!({ "config": config(&[("cluster-init", "true"), ("datastore-endpoint", "sqlite:///srv/k3s.db")]) }),
        json!({ "config": config(&[("cluster-reset", "False"), ("cluster-reset-restore-path", "")]) }),
    ] {
        let findings = Fixture::patched(json!({ "node": node })).check();
        assert!(!blocks(&findings), "{node}: {:?}", findings[0]);
    }
}

#[test]
fn an_agent_that_was_left_out_does_not_make_the_others_too_new() {
    let mut patch = read("fixtures/kubelet-newer-than-server-red.json");
    patch["cluster"]["nodes"][0]["kubelet"] = json!("v1.36.3+k3s1");
    assert_eq!(Fixture::patched(patch).finding("belay-kubelet-newer-than-server"), None);
}

#[test]
fn rancher_blocks_only_a_cluster_that_it_has_installed() {
    let mut patch = read("fixtures/rancher-watches-red.json");
    assert!(!blocks(&Fixture::patched(patch.clone()).check()));
    patch["node"] = json!({ "config": { "files": ["/etc/rancher/k3s/config.yaml.d/50-rancher.yaml"] } });
    assert_eq!(Fixture::patched(patch).finding("belay-other-upgrade-tool").unwrap().verdict, Verdict::Yes);
}

#[test]
fn a_member_of_etcd_needs_no_address_to_join() {
    let mut patch = read("fixtures/join-url-on-server-red.json");
    patch["node"]["datastore"] = json!({ "kind": "etcd" });
    assert_eq!(Fixture::patched(patch).finding("belay-join-url-on-server"), None);
}

/// Regression: Belay could not read etcd, and advised moving the cluster's keys away.
#[test]
fn a_missing_fact_has_its_own_cause_and_fix() {
    let unread = json!([{ "fact": "node.datastore.bootstrap", "why": "it was busy", "fix": "Check again." }]);
    let mut patch = json!({ "node": { "datastore": { "bootstrap": null }, "helper": { "unread": unread } } });
    let fixture = Fixture::patched(patch.clone());
    let found = fixture.finding("belay-bootstrap-files-newer").unwrap();
    assert_eq!([&found.evidence[1], &found.fix], ["it was busy", "Check again."]);
    assert!(blocked_only_by_missing_facts(&fixture.check()));
    patch["node"]["cgroup"] = json!("v1");
    assert!(!blocked_only_by_missing_facts(&Fixture::patched(patch).check()));
}

#[test]
fn no_rule_gives_the_cure_of_a_fault_that_it_has_not_seen() {
    let mut fixture = Fixture::base();
    (fixture.facts["nodes"], fixture.facts["cluster"]) = (json!([]), Json::Null);
    let unknown: Vec<_> = fixture.check().into_iter().filter(|it| it.verdict == Verdict::Unknown).collect();
    assert!(unknown.len() > 100);
    for finding in unknown.iter().filter(|it| knowledge().rule(&it.rule).unwrap().unknown().is_none()) {
        assert!(finding.fix.starts_with("This problem is not confirmed"), "{finding:?}");
    }
}

#[test]
fn a_reboot_has_the_warnings_that_concern_it_and_no_others() {
    let found = |rule: &str| {
        let mut patch = read(&format!("fixtures/{rule}-red.json"));
        merge(&mut patch, &json!({ "node": { "around": { "next_boot": {} } } }));
        let fixture = Fixture::patched(patch);
        let edge = VersionChange { to: None, ..fixture.edge.clone() };
        [Operation::Upgrade, Operation::Reboot].map(|operation| {
            check_for(operation, &fixture.facts(), &edge, knowledge(), &policy(vec![]))
                .iter()
                .any(|it| it.rule.ends_with(rule))
        })
    };
    assert_eq!(["node-ip-gone", "config-changed-since-start"].map(found), [[true, true]; 2]);
    assert_eq!(["storage-in-cluster", "mount-not-kept"].map(found), [[true, false], [false, true]]);
}

#[test]
fn a_database_that_is_busy_is_no_fault_and_one_that_refuses_is() {
    let verdict = |problem: &str| {
        let mut patch = read("fixtures/database-unreadable-red.json");
        patch["node"]["datastore"]["external"]["problem"] = json!(problem);
        patch["node"]["datastore"]["bootstrap"] = Json::Null;
        Fixture::patched(patch).finding("belay-database-unreadable").unwrap().verdict
    };
    assert_eq!([belay_facts::ExternalFacts::TIMED_OUT, "Access denied"].map(verdict), [Verdict::Unknown, Verdict::Yes]);
}
