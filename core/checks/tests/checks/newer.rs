//! Tests releases that are newer than the tables: their findings and their upgrade paths.

use belay_checks::{Components, CurrentVersion, Finding, Knowledge, ReleaseGraph, Releases, Severity, Verdict, check};
use belay_facts::{DatastoreKind, K3sVersion};
use serde_json::json;

use crate::fixture::{Fixture, knowledge, policy};

const UNKNOWN: &str = "belay-release-unknown";
const ETCD_37: &str = "belay-etcd-37-from-36-11";

fn tag(numbers: &str) -> K3sVersion {
    format!("v{numbers}+k3s1").parse().unwrap()
}

/// A healthy server that runs this release and this etcd, and has values for Traefik's chart.
fn server(from: &str, etcd: &str, to: &str) -> Fixture {
    let minor = format!("{}.0", etcd.rsplit_once('.').unwrap().0);
    let etcd = json!({
        "cluster": "a7f3c36c4b26e66f", "server": etcd, "cluster_version": minor, "storage": minor,
        "members": [{"id": "252902638f78db76", "name": "n1-1fa1acb2", "learner": false}],
        "alarms": [], "healthy": true, "leader": true, "quota": 2_147_483_648_u64, "in_use": 9_929_792,
    });
    let datastore = json!({"kind": "etcd", "size": 20_000_000, "etcd": etcd});
    let mut fixture = Fixture::patched(json!({
        "node": {"binary": {"version": tag(from)}, "datastore": datastore},
        "cluster": {"version": tag(from), "chart_values": [{"chart": "traefik", "keys": ["deployment.replicas"]}]},
        "edge": {"from": tag(from), "to": tag(to)},
    }));
    fixture.facts["cluster"]["nodes"][0]["kubelet"] = json!(tag(from));
    fixture
}

fn alarms(fixture: &Fixture, knowledge: &Knowledge) -> Vec<String> {
    let is_alarm = |finding: &Finding| finding.severity > Severity::Info || finding.verdict == Verdict::Unknown;
    let findings = check(&fixture.facts(), &fixture.edge, knowledge, &policy(vec![]));
    findings.into_iter().filter(is_alarm).map(|finding| finding.rule).collect()
}

/// Regression: the first of these was blocked because etcd "must not go to 3.7", which no 1.36 has.
#[test]
fn a_release_that_the_tables_lack_gets_one_warning_and_no_block() {
    for (from, etcd, to) in [
        ("1.35.4", "3.6.7", "1.36.7"),
        ("1.36.7", "3.6.16", "1.36.8"),
        ("1.36.7", "3.6.14", "1.37.3"),
        ("1.37.2", "3.7.1", "1.38.0"),
        ("1.38.4", "3.8.0", "1.39.1"),
    ] {
        assert_eq!(alarms(&server(from, etcd, to), knowledge()), [UNKNOWN], "{from} → {to}");
    }
}

#[test]
fn a_listed_release_whose_notes_were_not_read_is_not_called_known() {
    let releases = &knowledge().releases;
    for (from, to) in [("1.35.9", "1.35.10"), ("1.36.5", "1.36.6"), ("1.36.5", "1.37.2")] {
        assert!(releases.exists(&tag(to)), "{to}");
        assert_eq!(releases.look_up(&tag(to)).etcd, None, "{to}");
        assert_eq!(alarms(&server(from, "3.6.14", to), knowledge()), [UNKNOWN], "{to}");
    }
}

#[test]
fn the_running_etcd_and_the_lower_bound_of_the_target_still_block_a_bad_step() {
    for from in ["1.36.1", "1.36.7"] {
        let finding = server(from, "3.6.7", "1.37.3").finding(ETCD_37).unwrap();
        assert_eq!((finding.verdict, finding.evidence), (Verdict::Yes, vec!["etcd 3.6.7 → 3.7.1".to_owned()]));
    }
}

#[test]
fn the_binary_of_the_target_overrules_its_lower_bound_but_not_the_tables() {
    let mut learned = knowledge().clone();
    for to in ["1.36.5", "1.36.7"] {
        learned.learn(&tag(to), Components { etcd: Some("3.7.2".into()), ..Components::default() });
    }
    assert_eq!(alarms(&server("1.35.4", "3.6.7", "1.36.7"), &learned), [ETCD_37, UNKNOWN]);
    assert_eq!(learned.releases.look_up(&tag("1.36.5")).etcd.as_deref(), Some("3.6.14"));
    assert_eq!(upgrade_path(&learned.releases, "1.35.4", None, "1.36.7").unwrap(), ["1.36.6", "1.36.7"].map(tag));
}

#[test]
fn a_flag_that_the_tables_lack_blocks_only_where_they_know_the_running_release() {
    let finding = |from, to| {
        let mut fixture = server(from, "3.6.14", to);
        fixture.facts["nodes"][0]["config"]["keys"] =
            json!([{"key": "brand-new", "values": ["x"], "source": "unit", "line": 0, "append": false}]);
        fixture.finding("belay-config-key-unknown-to-target")
    };
    assert_eq!(finding("1.36.7", "1.36.8"), None);
    assert!(finding("1.36.5", "1.36.8").is_some());
}

#[test]
fn only_the_containerd_of_k3s_counts_as_its_component() {
    let running = |runtime: &str| {
        let mut fixture = server("1.36.7", "3.6.16", "1.36.8");
        fixture.facts["cluster"]["nodes"][0]["runtime"] = json!(runtime);
        Components::running(&fixture.facts(), &tag("1.36.7"))
    };
    let own = running("containerd://2.3.5-k3s1");
    assert_eq!((own.etcd.as_deref(), own.containerd.as_deref()), (Some("3.6.16"), Some("2.3.5")));
    assert_eq!(running("containerd://1.7.2").containerd, None);
}

fn upgrade_path(releases: &Releases, from: &str, etcd: Option<&str>, to: &str) -> Option<Vec<K3sVersion>> {
    let standing =
        CurrentVersion { tag: tag(from), datastore: Some(DatastoreKind::Etcd), etcd: etcd.map(str::to_owned) };
    let route = ReleaseGraph::new(releases, &standing).route(&tag(to)).ok()?;
    Some(route.hops.into_iter().map(|hop| hop.tag).collect())
}

#[test]
fn an_upgrade_path_may_begin_and_end_beyond_the_tables() {
    for (from, etcd, hops) in [
        ("1.34.12", None, &["1.35.10", "1.36.7"][..]),
        ("1.36.1", None, &["1.36.6", "1.37.3"][..]),
        ("1.36.7", None, &["1.37.2", "1.38.0"][..]),
        ("1.36.7", Some("3.6.16"), &["1.36.8"][..]),
        ("1.38.1", Some("3.8.0"), &["1.39.0"][..]),
    ] {
        let found = upgrade_path(&knowledge().releases, from, etcd, hops.last().unwrap());
        assert_eq!(found, Some(hops.iter().copied().map(tag).collect()), "{from}");
    }
}

#[test]
fn a_hop_in_between_must_be_known_to_exist() {
    let mut releases = knowledge().releases.clone();
    // The known releases of 1.36 have an older etcd than the one that runs. For the newest, only its binary says so.
    releases.learn(&tag("1.36.6"), Components { etcd: Some("3.6.14".into()), ..Components::default() });
    let upgrade_paths = |releases: &Releases| {
        [upgrade_path(releases, "1.35.12", Some("3.6.16"), "1.37.4"), upgrade_path(releases, "1.37.2", None, "1.39.0")]
    };
    assert_eq!(upgrade_paths(&releases), [None, None]);
    for hop in ["1.36.9", "1.38.3"] {
        releases.learn(&tag(hop), Components::default());
    }
    let expected = [["1.36.9", "1.37.4"], ["1.38.3", "1.39.0"]];
    assert_eq!(upgrade_paths(&releases), expected.map(|hops| Some(hops.map(tag).to_vec())));
}
