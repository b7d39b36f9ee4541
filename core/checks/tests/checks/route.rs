//! Tests the search for an upgrade path: properties of the upgrade paths between all known releases, and the known cases in which a patch
//! release decides. The tests read problems and etcd versions from the tables themselves, so that an error in the search shows.

use std::collections::BTreeMap;

use belay_checks::{CurrentVersion, NoRoute, Release, ReleaseGraph, Route, Severity};
use belay_facts::{DatastoreKind, K3sVersion};

use crate::fixture::knowledge;

fn tag(text: &str) -> K3sVersion {
    text.parse().unwrap()
}

fn find(from: &str, to: &str, datastore: Option<DatastoreKind>) -> Result<Route, Box<NoRoute>> {
    let releases = &knowledge().releases;
    ReleaseGraph::new(releases, &CurrentVersion { tag: tag(from), datastore, etcd: None }).route(&tag(to))
}

fn upgrade_path(route: &Route) -> Vec<String> {
    route.hops.iter().map(|hop| hop.tag.tag()).collect()
}

#[test]
fn upgrade_paths_obey_the_rules_of_etcd_between_patch_releases() {
    let etcd = Some(DatastoreKind::Etcd);
    for (from, to, hops) in [
        // etcd 3.5.21 and 3.5.25 must not go to 3.6, neither with a patch release of 1.33 nor with the next minor.
        ("v1.33.6+k3s1", "v1.33.13+k3s2", vec!["v1.33.10+k3s1", "v1.33.13+k3s2"]),
        ("v1.33.7+k3s1", "v1.34.3+k3s1", vec!["v1.33.10+k3s1", "v1.34.3+k3s1"]),
        ("v1.33.0+k3s1", "v1.34.13+k3s1", vec!["v1.33.10+k3s1", "v1.34.13+k3s1"]),
        ("v1.33.7+k3s3", "v1.34.13+k3s1", vec!["v1.34.13+k3s1"]),
        ("v1.33.10+k3s1", "v1.33.11+k3s1", vec!["v1.33.11+k3s1"]),
        ("v1.32.11+k3s1", "v1.33.11+k3s1", vec!["v1.33.10+k3s1", "v1.33.11+k3s1"]),
        ("v1.32.11+k3s3", "v1.33.11+k3s1", vec!["v1.33.11+k3s1"]),
        // etcd 3.6.7 must not go to 3.7.
        ("v1.36.0+k3s1", "v1.37.2+k3s1", vec!["v1.36.6+k3s1", "v1.37.2+k3s1"]),
        ("v1.36.1+k3s1", "v1.37.0+k3s1", vec!["v1.36.6+k3s1", "v1.37.0+k3s1"]),
        ("v1.36.2+k3s1", "v1.37.2+k3s1", vec!["v1.37.2+k3s1"]),
        // From the oldest to the newest minor with these rules.
        (
            "v1.33.6+k3s1",
            "v1.37.2+k3s1",
            vec!["v1.33.10+k3s1", "v1.34.13+k3s1", "v1.35.10+k3s1", "v1.36.6+k3s1", "v1.37.2+k3s1"],
        ),
    ] {
        let found = find(from, to, etcd).unwrap_or_else(|no| panic!("{from} → {to}: {no}"));
        assert_eq!(upgrade_path(&found), hops, "{from} → {to}");
        assert_eq!(found.not_at_once.is_some(), hops.len() > 1, "{from} → {to}");
    }
}

#[test]
fn without_etcd_its_rules_do_not_count() {
    for kind in [DatastoreKind::Sqlite, DatastoreKind::External] {
        let found = find("v1.33.6+k3s1", "v1.34.13+k3s1", Some(kind)).unwrap();
        assert_eq!(upgrade_path(&found), ["v1.34.13+k3s1"]);
        let found = find("v1.24.17+k3s1", "v1.28.15+k3s1", Some(kind)).unwrap();
        assert_eq!(upgrade_path(&found), ["v1.25.16+k3s4", "v1.26.15+k3s1", "v1.27.16+k3s1", "v1.28.15+k3s1"]);
    }
    // If the datastore is unknown, the strictest rules count, which are those of etcd.
    assert_eq!(upgrade_path(&find("v1.33.6+k3s1", "v1.34.13+k3s1", None).unwrap()).len(), 2);
}

#[test]
fn an_impossible_target_is_refused_with_the_nearest_possible_one() {
    let etcd = Some(DatastoreKind::Etcd);
    for (from, to, why, nearest) in [
        ("v1.36.6+k3s1", "v1.36.1+k3s1", "so this is not an upgrade", None),
        ("v1.36.3+k3s1", "v1.35.10+k3s1", "so this is not an upgrade", Some("v1.36.6+k3s1")),
        ("v1.31.14+k3s1", "v1.32.2+k3s1", "CVE-2025-46599", Some("v1.32.13+k3s1")),
        ("v1.35.10+k3s1", "v1.36.9-rc1+k3s1", "is not in this build's release tables", Some("v1.36.6+k3s1")),
        ("v1.35.10+k3s1", "v1.36.4-rc1+k3s1", "is not in this build's release tables", Some("v1.36.6+k3s1")),
        ("v1.37.0+k3s1", "v1.39.0+k3s1", "is 2 minor versions newer than v1.37.2+k3s1", Some("v1.37.2+k3s1")),
        ("v1.33.6+k3s1", "v1.33.7+k3s2", "no release v1.33.7+k3s2", Some("v1.33.13+k3s2")),
        // Kubernetes allows this upgrade, but etcd would go back from 3.6.12 to 3.6.7.
        ("v1.33.13+k3s2", "v1.34.8+k3s1", "etcd cannot be downgraded", Some("v1.34.13+k3s1")),
        (
            "v1.33.10+k3s1",
            "v1.33.12+k3s1",
            "Belay does not know which etcd v1.33.12+k3s1 contains",
            Some("v1.33.13+k3s2"),
        ),
    ] {
        let no = find(from, to, etcd).unwrap_err();
        assert!(no.why.contains(why), "{from} → {to}: {}", no.why);
        assert_eq!(no.nearest.map(|route| route.to.tag()).as_deref(), nearest, "{from} → {to}");
    }
}

#[test]
fn an_upgrade_path_to_the_running_version_is_empty() {
    let found = find("v1.36.3+k3s1", "v1.36.3+k3s1", None).unwrap();
    assert!(found.hops.is_empty() && found.not_at_once.is_none());
}

#[test]
fn the_running_etcd_counts_if_the_tables_do_not_know_it() {
    let standing = |etcd: Option<&str>| CurrentVersion {
        tag: tag("v1.33.12+k3s1"),
        datastore: Some(DatastoreKind::Etcd),
        etcd: etcd.map(str::to_owned),
    };
    let releases = &knowledge().releases;
    assert!(ReleaseGraph::new(releases, &standing(None)).route(&tag("v1.34.13+k3s1")).is_err());
    let found = ReleaseGraph::new(releases, &standing(Some("3.6.7"))).route(&tag("v1.34.13+k3s1")).unwrap();
    assert_eq!(upgrade_path(&found), ["v1.34.13+k3s1"]);
}

#[test]
fn each_avoided_release_has_a_reason() {
    let found = find("v1.33.6+k3s1", "v1.34.13+k3s1", Some(DatastoreKind::Etcd)).unwrap();
    let hop = &found.hops[0];
    assert!(hop.why.contains("3.5.26 can be upgraded to 3.6.14"), "{}", hop.why);
    let avoided = |name: &str| hop.avoided.iter().find(|avoided| avoided.tag == tag(name)).map(|a| a.why.as_str());
    assert!(avoided("v1.33.11+k3s1").unwrap().contains("3.6 needs 3.5.26"), "{:?}", hop.avoided);
    assert!(avoided("v1.33.12+k3s1").unwrap().contains("does not know"), "{:?}", hop.avoided);
    let found = find("v1.31.14+k3s1", "v1.33.13+k3s2", Some(DatastoreKind::Etcd)).unwrap();
    let bad = found.hops[0].avoided.iter().find(|avoided| avoided.tag == tag("v1.32.3+k3s1")).unwrap();
    assert!(bad.why.contains("CVE-2025-46599"), "{}", bad.why);
}

/// Tests every pair of known releases, with etcd and without.
#[test]
fn every_upgrade_path_obeys_all_rules_and_every_answer_has_a_reason() {
    let releases = &knowledge().releases;
    let builds: Vec<K3sVersion> = releases.builds().into_iter().cloned().collect();
    assert!(builds.len() > 90, "{}", builds.len());
    let known: BTreeMap<&K3sVersion, Release> = builds.iter().map(|tag| (tag, releases.at_least(tag))).collect();
    let etcd_of = |tag: &K3sVersion| {
        let etcd = known[tag].etcd.as_ref()?;
        Some(etcd.split('.').map(|part| part.parse().unwrap()).collect::<Vec<u32>>())
    };
    let (mut found, mut refused) = (0, 0);
    for datastore in [Some(DatastoreKind::Sqlite), Some(DatastoreKind::Etcd)] {
        // The rules of etcd are the difficult part. Without etcd, every third release is enough as a beginning.
        let every = if datastore == Some(DatastoreKind::Etcd) { 1 } else { 3 };
        for from in builds.iter().step_by(every) {
            let standing = CurrentVersion { tag: from.clone(), datastore, etcd: None };
            let graph = ReleaseGraph::new(releases, &standing);
            let newest = graph.newest();
            for to in &builds {
                let case = format!("{from} → {to} on {datastore:?}");
                let route = match graph.route(to) {
                    Ok(route) => route,
                    Err(no) => {
                        refused += 1;
                        assert!(!no.why.is_empty(), "{case}");
                        if let Some(nearest) = &no.nearest {
                            assert!(nearest.hops.last().is_some_and(|hop| hop.tag == nearest.to), "{case}");
                            assert_ne!(nearest.to, *to, "{case}");
                        } else {
                            assert!(
                                newest.is_none() || to < from,
                                "{case}: an upgrade is possible, but the answer offers none"
                            );
                        }
                        continue;
                    }
                };
                found += 1;
                assert_eq!(route.hops.is_empty(), from == to, "{case}");
                assert!(route.hops.is_empty() || route.hops.last().is_some_and(|hop| hop.tag == *to), "{case}");
                assert_eq!(route.not_at_once.is_some(), route.hops.len() > 1, "{case}");
                let mut below = from.clone();
                for hop in &route.hops {
                    assert!(hop.tag > below, "{case}: goes back at {}", hop.tag);
                    assert!(hop.tag.minor <= below.minor + 1, "{case}: skips a minor at {}", hop.tag);
                    assert!(!hop.why.is_empty(), "{case}");
                    assert!(hop.avoided.iter().all(|a| !a.why.is_empty() && a.tag != hop.tag), "{case}");
                    let release = &known[&hop.tag];
                    assert!(releases.exists(&hop.tag), "{case}: {} is not listed", hop.tag);
                    assert_eq!(release.known, !hop.why.contains("hazards are unknown"), "{case}");
                    let bad = |h: &&belay_checks::Hazard| h.severity == Severity::Block;
                    assert_eq!(release.hazards.iter().find(bad), None, "{case}");
                    if datastore != Some(DatastoreKind::Sqlite) {
                        let new = etcd_of(&hop.tag).unwrap_or_else(|| panic!("{case}: etcd of {}", hop.tag));
                        match etcd_of(&below) {
                            Some(old) => {
                                assert!(old <= new, "{case}: etcd goes back at {}", hop.tag);
                                assert!(new[1] < 6 || old[1] >= 6 || old >= vec![3, 5, 26], "{case}: {old:?} {new:?}");
                                assert!(new[1] < 7 || old[1] >= 7 || old >= vec![3, 6, 11], "{case}: {old:?} {new:?}");
                            }
                            None => assert_eq!(new[1], 5, "{case}: from an unknown etcd to {new:?}"),
                        }
                    }
                    below = hop.tag.clone();
                }
            }
        }
    }
    assert!(found > 1_500 && refused > 4_000, "{found} found, {refused} refused");
}
