//! Tests every rule with its fixtures, and that no rule is silent because a fact is missing.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use crate::fixture::{Fixture, knowledge, policy};
use belay_checks::{Knowledge, Rule, Scope, Severity, Verdict, check, check_for};
use serde_json::{Value as Json, json};

#[test]
fn every_rule_has_a_finding_for_its_red_facts_and_none_for_its_green_ones() {
    let mut wrong = Vec::new();
    for_each_rule(|alone| {
        let ask = |path: &str| {
            let fixture = Fixture::of(path);
            check_for(alone.rules[0].concerns[0], &fixture.facts(), &fixture.edge, alone, &policy(vec![]))
                .into_iter()
                .next()
        };
        let rule = &alone.rules[0];
        let mut complain = |why: String| wrong.push(format!("{}: {why}", rule.id));
        if let Some(red) = ask(&rule.red) {
            let texts = format!("{} {} {}", red.means, red.fix, red.evidence.join(" "));
            match () {
                () if red.verdict != Verdict::Yes => complain(format!("{} on red: {texts}", red.verdict)),
                () if red.node.is_some() != (rule.scope == Scope::Node) => complain("names the wrong node".into()),
                () if red.evidence.is_empty() => complain("shows no evidence".into()),
                () if texts.contains("(unknown)") || texts.contains(['{', '}']) => complain(texts),
                () => {}
            }
        } else {
            complain("is silent on red".into());
        }
        if let Some(green) = ask(&rule.green) {
            complain(format!("speaks on green: {} {:?}", green.verdict, green.evidence));
        }
    });
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn every_fixture_belongs_to_a_rule() {
    let mut named: BTreeSet<String> = knowledge().rules.iter().flat_map(|r| [r.red.clone(), r.green.clone()]).collect();
    named.insert("fixtures/base.json".into());
    let there: BTreeSet<String> = fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("fixtures"))
        .unwrap()
        .map(|entry| format!("fixtures/{}", entry.unwrap().file_name().display()))
        .collect();
    assert_eq!(there, named);
}

/// Returns the facts without one of their keys, for each key, together with the path of that key.
fn without_one(facts: &Json) -> Vec<(String, Json)> {
    fn paths(at: &Json, pointer: &str, found: &mut Vec<String>) {
        match at {
            Json::Object(members) => {
                for (key, member) in members {
                    let pointer = format!("{pointer}/{}", key.replace('~', "~0").replace('/', "~1"));
                    found.push(pointer.clone());
                    paths(member, &pointer, found);
                }
            }
            Json::Array(elements) => {
                for (index, element) in elements.iter().enumerate() {
                    paths(element, &format!("{pointer}/{index}"), found);
                }
            }
            _ => {}
        }
    }
    let mut found = Vec::new();
    paths(facts, "", &mut found);
    found
        .into_iter()
        .map(|pointer| {
            let (parent, key) = pointer.rsplit_once('/').unwrap();
            let mut less = facts.clone();
            less.pointer_mut(parent).unwrap().as_object_mut().unwrap().remove(key);
            (pointer, less)
        })
        .collect()
}

/// Calls `ask` for each rule with knowledge that contains only this rule. Evaluating all rules each time would take minutes.
fn for_each_rule(mut ask: impl FnMut(&Knowledge)) {
    let mut alone = Knowledge::embedded().unwrap();
    for rule in std::mem::take(&mut alone.rules) {
        alone.rules = vec![rule];
        ask(&alone);
    }
}

/// Returns the names of the facts that a rule uses: those in its predicate, and those from which its variables are derived.
fn names(rule: &Rule) -> BTreeSet<String> {
    let written = rule.when().split(|c: char| !c.is_alphanumeric() && c != '_').map(str::to_owned);
    let mut names: BTreeSet<String> = written.collect();
    for (variable, facts) in [
        ("config_keys", "config keys values source"),
        ("config_unreadable", "config unreadable"),
        ("kubelet_args", "config keys values"),
        ("arguments", "config keys values"),
        ("gates", "config keys values"),
        ("needs", "disks binary size datastore device"),
        ("open_runs", "helper open_run uid"),
        ("no_way_back", "datastore"),
        ("open_instead", "datastore"),
        ("kernel_number", "kernel"),
        ("start_seconds", "unit last_start"),
    ] {
        if names.contains(variable) {
            names.extend(facts.split(' ').map(str::to_owned));
        }
    }
    names
}

/// Facts whose absence is an answer: no run is open (`check.rs` tests that only root can know this), the user did not ask for a
/// deep check, and the datastore has no problem, or is not an external one.
const ABSENCE_IS_AN_ANSWER: [&str; 19] = [
    // Only a reboot or a restore lacks it. An upgrade that cannot read the objects records why.
    "/objects",
    // An empty list is left out.
    "/cluster/hindrances",
    "/nodes/0/around/next_boot/lost_mounts",
    "/cluster/upgrade_tools/0/at_work_on",
    "/nodes/0/around/next_boot/returning_swap",
    "/nodes/0/around/next_boot/wrong_sysctls",
    // The controller leaves that chart alone, or 85747f3d saved the facts. The check before each stop reads it again.
    "/cluster/charts/0/failure_policy",
    // `belay-sqlite-unchecked` tells of it.
    "/nodes/0/datastore/integrity",
    // Facts that 6c6a90c saved lack it.
    "/nodes/0/around/kernel_log",
    "/nodes/0/helper/open_run",
    "/nodes/0/userland",
    "/nodes/0/datastore/no_way_back",
    "/nodes/0/datastore/open_instead",
    "/nodes/0/datastore/external",
    "/nodes/0/datastore/external/api_servers",
    "/nodes/0/datastore/external/ids_left",
    "/nodes/0/datastore/external/lacks",
    "/nodes/0/datastore/external/missing_client",
    "/nodes/0/datastore/external/problem",
];

#[test]
fn no_missing_fact_silences_a_blocking_rule() {
    for_each_rule(|alone| {
        let rule = &alone.rules[0];
        if rule.severity == Severity::Block {
            assert_never_silent(rule, alone);
        }
    });
}

fn assert_never_silent(rule: &Rule, alone: &Knowledge) {
    let fixture = Fixture::of(&rule.red);
    let names = names(rule);
    let mut unknown = false;
    for (pointer, less) in without_one(&fixture.facts) {
        let key = pointer.rsplit('/').next().unwrap_or_default();
        if ABSENCE_IS_AN_ANSWER.contains(&pointer.as_str()) || !names.contains(key) {
            continue;
        }
        // Without a required fact, the file is no valid file of facts, so there is nothing to test.
        let Some(facts) = Fixture::read_facts(&less) else { continue };
        let findings = check_for(rule.concerns[0], &facts, &fixture.edge, alone, &policy(vec![]));
        let Some(finding) = findings.first() else { panic!("{} is silent without {pointer}", rule.id) };
        if finding.verdict == Verdict::Unknown {
            let why = finding.evidence.first().map_or("", String::as_str);
            assert!(why.starts_with("not known: "), "{} without {pointer}: {why}", rule.id);
            unknown = true;
        }
    }
    // If a rule was never unknown, it must not use any of these facts, which can be missing.
    let optional = [
        "cluster.",
        "objects.",
        "node.unit",
        "node.binary",
        "node.process",
        "node.datastore",
        "node.certificates",
        "node.cgroup",
        "node.memory",
        "node.disks",
        "node.needs",
        "node.around",
    ];
    // Rules about old removals use these two facts only if the version alone does not decide (see the next test).
    let decides =
        |fact: &str| ["node.process", "node.unit"].contains(&fact) && rule.when().contains("(edge.from.minor < ");
    let asked: Vec<_> = optional.iter().filter(|fact| rule.when().contains(**fact) && !decides(fact)).collect();
    assert!(unknown || asked.is_empty(), "{} asks for {asked:?} and is never unknown", rule.id);
}

/// A running K3s 1.35 cannot have a gate that 1.25 removed, unless somebody added it after the start. Regression: one unreadable
/// file made thirty such rules unknown.
#[test]
fn rules_about_old_removals_check_only_files_that_changed_since_the_start() {
    let rule = "belay-gates-gone-1-25";
    let gate = json!([{ "key": "kubelet-arg", "values": ["feature-gates=IPv6DualStack=true"],
        "source": "/etc/rancher/k3s/config.yaml", "line": 3, "append": false }]);
    let found = |newer: Json, config: Json| {
        let node = json!({ "config": config, "process": { "newer_files": newer } });
        Fixture::patched(json!({ "node": node })).finding(rule).map(|finding| finding.verdict)
    };
    let (set, unreadable) =
        (json!({ "keys": gate }), json!({ "unreadable": ["config.yaml: line 8 is not valid YAML"] }));
    assert_eq!(found(json!([]), set.clone()), None);
    assert_eq!(found(json!([]), unreadable.clone()), None);
    assert_eq!(found(json!(["/etc/rancher/k3s/config.yaml"]), set.clone()), Some(Verdict::Yes));
    assert_eq!(found(json!(["/etc/rancher/k3s/config.yaml"]), unreadable), Some(Verdict::Unknown));
    assert_eq!(found(Json::Null, set), Some(Verdict::Unknown));
}

#[test]
fn no_missing_fact_makes_healthy_facts_look_bad() {
    let knowledge = knowledge();
    let base = Fixture::base();
    for (pointer, less) in without_one(&base.facts) {
        let Some(facts) = Fixture::read_facts(&less) else { continue };
        for finding in check(&facts, &base.edge, knowledge, &policy(vec![])) {
            let known = finding.verdict == Verdict::Yes && finding.severity == Severity::Block;
            assert!(!known, "{} is sure without {pointer}: {:?}", finding.rule, finding.evidence);
        }
    }
}
