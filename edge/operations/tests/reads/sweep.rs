//! Makes each outside read of an operation fail in turn, once and persistently. The outcome may only become more cautious.
//!
//! `BELAY_SWEEP` is the number of cases for each scenario, or `all`. `BELAY_SEED` chooses them, and how each read fails.
//! `BELAY_SWEEP_ONLY` keeps the cases whose description contains its text. `&` and `|` combine texts.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::time::Duration;

use belay_operations::Exit;

use crate::cluster::NEW;
use crate::faults::{Failure, Fault, Read};
use crate::operations::Ending;
use crate::sandbox::in_sandbox;
use crate::scenarios::{self, Expected, Scenario};

/// A health check repeats its reads until it passes. Only the first ones differ.
const REPEATS: usize = 2;

/// An operation may succeed although these never answer. `*` stands for any text.
const OPTIONAL: &[&str] = &[
    // They only add figures or explanations to the report.
    "helper audit",
    "helper journal",
    "helper known-errors",
    "helper load",
    "helper log",
    "helper lost-values",
    "helper port",
    "helper recent-log",
    "helper watch-*",
    "GET /api/v1/namespaces",
    "GET /api/v1/namespaces/kube-system/pods/belay-*",
    "POST /api/v1/namespaces/default/events",
    // Each request behind a login has its own cases. A server that is left out and unknown counts as running.
    "inventory entry",
    "login",
    // Signs of progress extend a deadline. Without them a health check fails earlier.
    "helper startup-work",
    // Without them nothing is excused, so every regression counts against the release.
    "changes *",
    // Without renewal the guard rolls back earlier.
    "helper renew",
    // The helper reads the same settings from the kubelet's files.
    "GET /api/v1/nodes/*/proxy/configz",
    // A reboot notes that DNS may be down, and continues.
    "GET /api/v1/namespaces/kube-system/pods k8s-app",
    // The credentials in use stay valid.
    "helper credentials",
    // The prompt says that the losses are unknown, and the user has confirmed that.
    "helper difference",
    // A restore takes it from the facts of its backup. Any other plan would lack a health check, which is found separately.
    "GET /api/v1/namespaces/kube-system/services/kube-dns",
    // Only rules read these. Their findings are "unknown", which blocks an upgrade if the rule could block it.
    "helper objects",
    "helper userland",
    "GET /api/v1/* owner status!",
    "GET /metrics",
    "GET /version",
    "GET /api/v1/namespaces/kube-system/secrets/*",
    "GET /api/v1/persistentvolumes",
    "GET /api/v1/pods spec.nodeName",
    "GET /apis/apiextensions.k8s.io/*",
    "GET /apis/coordination.k8s.io/v1/leases",
    "GET /apis/policy/v1/poddisruptionbudgets",
    "GET /apis/storage.k8s.io/v1/storageclasses",
];

fn is_optional(scenario: &Scenario, Fault { read, failure, .. }: &Fault) -> bool {
    let fits = |(start, end)| read.name.starts_with(start) && read.name.ends_with(end);
    // A silent peer is no reason to roll back the server that has just started. It prevents the next stop.
    let is_after_start = [".start", ".gate"].iter().any(|step| read.after.ends_with(step));
    let is_of_peer = read.name == "helper etcd" && is_after_start && !read.after.starts_with(&read.node);
    // Only the status counts, and only of a kubelet that answered before the stop.
    let is_probe = read.name.ends_with("/proxy/healthz") && (!is_after_start || matches!(failure, Failure::Garbage));
    // The last server checks the charts again, through its own API.
    let is_checked_later =
        scenario.name.starts_with("rollback") && read.node != "n1" && read.name.contains("helmcharts");
    // Belay's own machine has no health check `peers` after its reboot.
    let is_unused = read.after == "n1.reboot" && read.name.ends_with("/kube-node-lease/leases");
    // Only an upgrade has the health check `object-health`. In other operations, only a rule reads these kinds.
    let is_only_for_rule = ["reboot", "restore", "rollback"].iter().any(|name| scenario.name.starts_with(name))
        && [".toolkit.fluxcd.io/", "/argoproj.io/", "/apiregistration.k8s.io/"].iter().any(|it| read.name.contains(it));
    is_unused
        || is_only_for_rule
        || is_of_peer
        || is_probe
        || is_checked_later
        || OPTIONAL.iter().any(|name| name.split_once('*').map_or(read.name == *name, fits))
}

fn run(scenario: &Scenario, fault: Option<Fault>) -> Ending {
    let limit = Duration::from_secs(if scenario.expected == Expected::Waits { 40 } else { 6 * 3600 });
    scenario.world.run_with(&scenario.operation, fault, limit)
}

fn cases(scenario: &Scenario, reads: &[Read]) -> Vec<Fault> {
    let setting = |name| std::env::var(name).ok();
    let chance = |read: &Read, is_persistent: bool| {
        let mut hasher = DefaultHasher::new();
        (setting("BELAY_SEED"), &scenario.name, format!("{read:?}"), is_persistent).hash(&mut hasher);
        hasher.finish()
    };
    let fault = |(read, is_persistent): (&Read, bool)| {
        let failure = [Failure::Error, Failure::Garbage, Failure::Timeout][(chance(read, is_persistent) % 3) as usize];
        Fault { read: read.clone(), failure, is_persistent }
    };
    // A read that fails persistently also fails in all later steps, so it starts to fail only at its first use in a step.
    let reads = reads.iter().flat_map(|read| [(read, false), (read, true)]);
    let mut cases: Vec<Fault> =
        reads.filter(|(read, lasts)| read.nth < if *lasts { 1 } else { REPEATS }).map(fault).collect();
    let only = setting("BELAY_SWEEP_ONLY").unwrap_or_default();
    cases
        .retain(|fault| only.split('|').any(|all| all.split('&').all(|text| describe(scenario, fault).contains(text))));
    cases.sort_by_key(|fault| chance(&fault.read, fault.is_persistent) / 3);
    cases.truncate(setting("BELAY_SWEEP").map_or(2, |count| count.parse().unwrap_or(usize::MAX)));
    cases
}

fn describe(scenario: &Scenario, Fault { read, failure, is_persistent }: &Fault) -> String {
    let Read { node, name, after, nth } = read;
    let lasts = if *is_persistent { "persistently" } else { "once" };
    format!("{}: after {after}, {node} fails {lasts} at {name} #{nth} ({failure:?})", scenario.name)
}

/// What is less cautious than without the fault.
fn judge(scenario: &Scenario, usual: &Ending, fault: &Fault, ending: &Ending) -> Result<(), String> {
    let (cluster, exit) = (&ending.world.cluster, ending.exit);
    let ensure = |holds: bool, otherwise: &str| if holds { Ok(()) } else { Err(otherwise.to_owned()) };
    ensure(cluster.violations.is_empty(), &cluster.violations.join("; "))?;
    if matches!(scenario.expected, Expected::Refuses | Expected::Waits) {
        return ensure(!cluster.was_disrupted(), "K3s was stopped");
    }
    ensure(exit.is_some(), "it never ends")?;
    if !cluster.was_disrupted() {
        return Ok(());
    }
    let dropped: Vec<&String> = usual.steps.iter().filter(|step| !ending.steps.contains(step)).collect();
    ensure(dropped.is_empty(), &format!("the plan lacks {dropped:?}"))?;
    // The guard on the node finishes a run whose coordinator cannot log in. The mock has none.
    let is_cut_off = fault.is_persistent && fault.read.name == "login";
    let is_left_down =
        |node: &crate::cluster::Node| !node.is_running && cluster.changes.contains(&format!("{} stop", node.name));
    ensure(is_cut_off || !cluster.nodes.iter().any(is_left_down), "K3s was left down")?;
    if scenario.expected == Expected::RollsBack {
        // To stop a server that still votes, while the quorum is unknown, could take the whole cluster down.
        let protects_quorum = fault.is_persistent
            && fault.read.name == "helper etcd"
            && cluster.nodes.len() > 1
            && exit == Some(Exit::NeedsHuman)
            && ending.output.contains("was not stopped");
        let is_rolled_back = cluster.nodes.iter().all(|node| node.version != NEW);
        return ensure(is_cut_off || protects_quorum || is_rolled_back, "the bad release stays");
    }
    let has_failed_before_commit = cluster.reads.has_failed && !is_after_last_decision(usual, &fault.read);
    let passed_unread = fault.is_persistent && has_failed_before_commit && exit == Some(Exit::Done);
    // Only an upgrade has the health check `user-objects`. The report of any other run must not claim a comparison.
    let is_only_compared = !ending.steps.iter().any(|step| step.contains("UserObjects"))
        && fault.read.name.ends_with("/secrets owner")
        && !ending.output.contains("Nothing was lost");
    ensure(
        !passed_unread || is_only_compared || is_optional(scenario, fault) || ending.output.contains("Left open"),
        "it succeeds without that read",
    )
}

/// Whether the node's run had committed, so that only the report was left.
fn is_after_last_decision(usual: &Ending, read: &Read) -> bool {
    let later = usual.world.cluster.reads.seen.iter().skip_while(|other| *other != read);
    later
        .filter(|other| other.node == read.node && other.name == read.name)
        .all(|other| other.after.ends_with(".commit"))
}

fn sweep(scenarios: &[Scenario]) {
    let mut wrong = Vec::new();
    for scenario in scenarios {
        let usual = run(scenario, None);
        let cluster = &usual.world.cluster;
        let fits = scenario.expected.fits(usual.exit, cluster) && cluster.violations.is_empty();
        assert!(
            fits,
            "{}: {:?} {:?} {:?}\n{}",
            scenario.name, usual.exit, cluster.changes, cluster.violations, usual.output
        );
        let cases = cases(scenario, &cluster.reads.seen);
        let (mut failed, mut unchanged) = (0, 0);
        for fault in &cases {
            let ending = run(scenario, Some(fault.clone()));
            failed += usize::from(ending.world.cluster.reads.has_failed);
            unchanged += usize::from(ending.exit == usual.exit && ending.world.cluster.changes == cluster.changes);
            if let Err(why) = judge(scenario, &usual, fault, &ending) {
                wrong.push(format!("{} => {why}", describe(scenario, fault)));
                println!("{}\n{}", wrong[wrong.len() - 1], ending.output);
            }
        }
        let (reads, count) = (cluster.reads.seen.len(), cases.len());
        println!("{}: {reads} reads; {count} cases, {failed} failed a read, {unchanged} ended as usual", scenario.name);
    }
    assert!(wrong.is_empty(), "{} cases are less cautious", wrong.len());
}

macro_rules! sweeps {
    ($($name:ident: $scenarios:ident($servers:literal),)*) => {$(
        #[test]
        fn $name() {
            in_sandbox(|| sweep(&scenarios::$scenarios($servers)));
        }
    )*};
}

sweeps! {
    upgrade_of_one_server: upgrades(1),
    upgrade_of_three_servers: upgrades(3),
    rollback_of_one_server: rollbacks(1),
    rollback_of_three_servers: rollbacks(3),
    restore_of_one_server: restores(1),
    restore_of_three_servers: restores(3),
    reboot_of_one_server: reboots(1),
    reboot_of_three_servers: reboots(3),
    policy_of_one_server: policies(1),
    policy_of_three_servers: policies(3),
}
