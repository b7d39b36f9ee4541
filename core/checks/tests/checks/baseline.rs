use belay_checks::{Baseline, Bundle, Finding, Signer, Verdict, check};
use serde_json::{Value, json};

use crate::fixture::{Fixture, knowledge, policy};

#[test]
fn a_baseline_knows_only_the_findings_from_which_it_was_written() {
    let fixture = Fixture::of("fixtures/disk-space-red.json");
    let (found, facts) = (fixture.check(), &fixture.facts());
    let written = serde_json::to_string(&Baseline::from_findings(&found, facts)).unwrap();
    let baseline = Baseline::from_json(&written).unwrap();
    assert!(!found.is_empty() && found.iter().all(|finding| baseline.knows(finding, facts)));

    let mut changed = found[0].clone();
    changed.evidence = vec!["another day".to_owned()];
    assert!(baseline.knows(&changed, facts), "the evidence may change");
    changed.node = Some("n2".to_owned());
    assert!(!baseline.knows(&changed, facts), "the same finding on another node is new");
    let mut worse = found[0].clone();
    worse.verdict = if worse.verdict == Verdict::Yes { Verdict::Unknown } else { Verdict::Yes };
    assert!(!baseline.knows(&worse, facts), "an unknown finding is new once it is certain");
}

/// Each rule about folders, with a part of its red fixture, and a value for it that makes another problem in the same place.
const OTHER_PROBLEMS: [(&str, &str, &str); 8] = [
    ("api-gone", "/apis/0/places/0/name", "shop/web2"),
    ("api-deprecated", "/apis/0/places/0/name", "other"),
    ("template-api-gone", "/apis/0/places/0/name", "other"),
    ("traefik-v2", "/apis/0/kind", "Middleware"),
    ("chart-excludes-target", "/charts/0/kube_version", "< 1.36.0-0"),
    ("chart-unjudged", "/chart_references/0/name", "HelmRelease shop/web2"),
    ("software-outdated", "/images/0/tag", "v1.17.1"),
    ("unread", "/unread/0/file", "deploy/other.yaml"),
];

/// Today's baseline of the finding, and the one that released versions wrote.
fn baselines_of(finding: &Finding, fixture: &Fixture) -> [Baseline; 2] {
    let files: Vec<&str> = finding.evidence.iter().filter_map(|it| Some(it.rsplit_once(':')?.0)).collect();
    let entry = json!({ "rule": finding.rule, "node": null, "verdict": "yes", "files": files });
    let today = json!(Baseline::from_findings(std::slice::from_ref(finding), &fixture.facts()));
    [today, json!({ "belay": "baseline/v1", "findings": [entry] })]
        .map(|it| Baseline::from_json(&it.to_string()).unwrap())
}

#[test]
fn another_problem_in_the_same_place_is_new() {
    for (name, pointer, other) in OTHER_PROBLEMS {
        let rule = format!("belay-folder-{name}");
        let mut fixture = Fixture::of(&format!("fixtures/folder-{name}-red.json"));
        let finding = fixture.finding(&rule).unwrap();
        let baselines = baselines_of(&finding, &fixture);
        assert!(baselines.iter().all(|it| it.knows(&finding, &fixture.facts())), "{finding:?}");
        *fixture.facts["manifests"][0].pointer_mut(pointer).unwrap() = json!(other);
        let finding = fixture.finding(&rule).unwrap();
        assert_eq!(baselines.map(|it| it.knows(&finding, &fixture.facts())), [false, false], "{finding:?}");
    }
}

#[test]
fn evidence_from_a_repository_may_be_reworded() {
    for (name, ..) in OTHER_PROBLEMS {
        let fixture = Fixture::of(&format!("fixtures/folder-{name}-red.json"));
        let mut finding = fixture.finding(&format!("belay-folder-{name}")).unwrap();
        let baselines = baselines_of(&finding, &fixture);
        assert_eq!(finding.subjects.len(), finding.evidence.len(), "{finding:?}");
        for text in finding.evidence.iter_mut().chain(finding.subjects.iter_mut().map(|it| &mut it.seen)) {
            text.insert_str(0, "In other words: ");
        }
        let [today, released] = baselines.map(|it| it.knows(&finding, &fixture.facts()));
        let is_unreleased_rule = ["traefik-v2", "software-outdated"].contains(&name);
        assert!(today && (released || is_unreleased_rule), "{finding:?}");
    }
}

/// The finding of a rule after the project's bundle has replaced it with one whose evidence is only text.
fn finding_of_bundle(rule: &str, evidence: &str, fixture: &Fixture) -> Finding {
    let bundle = format!(
        r#"belay = "knowledge/v1"
        serial = 7
        date = 2099-01-01
        [[rule]]
        id = "{rule}"
        title = "Replaced"
        severity = "warn"
        scope = "cluster"
        needs = "target"
        when = "size(manifests) > 0"
        evidence = '{evidence}'
        means = "-"
        fix = "-"
        sources = ["https://example.com/"]
        as_of = 2099-01-01"#
    );
    let (knowledge, _) = knowledge().clone().with(&Bundle::parse(&bundle).unwrap(), Signer::Project);
    let findings = check(&fixture.facts(), &fixture.edge, &knowledge, &policy(vec![]));
    findings.into_iter().find(|finding| finding.title == "Replaced").unwrap()
}

#[test]
fn a_baseline_stays_valid_when_a_bundle_replaces_a_rule() {
    let rules = [
        ("api-gone", r#"users.files.filter(u, u.fate == "gone").map(u, u.seen)"#),
        ("api-gone", r#"users.files.filter(u, u.fate == "gone").map(u, "In other words: " + u.seen)"#),
        ("chart-excludes-target", "software.folder_refusing"),
        ("chart-unjudged", "software.folder_unjudged"),
        ("software-outdated", "software.folder_outdated"),
    ];
    for (name, evidence) in rules {
        let rule = format!("belay-folder-{name}");
        let mut fixture = Fixture::of(&format!("fixtures/folder-{name}-red.json"));
        let embedded = fixture.finding(&rule).unwrap();
        let replaced = finding_of_bundle(&rule, evidence, &fixture);
        let [before_bundle, _] = baselines_of(&embedded, &fixture);
        let [with_bundle, _] = baselines_of(&replaced, &fixture);
        assert!(before_bundle.knows(&replaced, &fixture.facts()), "installed: {replaced:?}");
        assert!(with_bundle.knows(&embedded, &fixture.facts()), "removed: {replaced:?}");

        let (_, pointer, other) = OTHER_PROBLEMS.into_iter().find(|it| it.0 == name).unwrap();
        *fixture.facts["manifests"][0].pointer_mut(pointer).unwrap() = json!(other);
        let changed = finding_of_bundle(&rule, evidence, &fixture);
        assert!(!before_bundle.knows(&changed, &fixture.facts()), "{changed:?}");
    }
}

#[test]
fn a_reworded_rule_does_not_confuse_two_objects_on_one_line() {
    let rule = "belay-folder-chart-unjudged";
    let mut fixture = Fixture::of("fixtures/folder-chart-unjudged-red.json");
    let [baseline, _] = baselines_of(&fixture.finding(rule).unwrap(), &fixture);
    let references = fixture.facts["manifests"][0]["chart_references"].as_array_mut().unwrap();
    let mut added = references[0].clone();
    added["name"] = json!("HelmRelease shop/added");
    references.push(added);
    let only_added = r#"software.folder_unjudged.filter(u, u.contains("added")).map(u, "In other words: " + u)"#;
    let finding = finding_of_bundle(rule, only_added, &fixture);
    assert!(finding.evidence.len() == 1 && !baseline.knows(&finding, &fixture.facts()), "{finding:?}");
}

#[test]
fn a_released_baseline_covers_all_charts_of_a_list_that_it_knows() {
    let references = |file: &'static str, names: &'static [&str]| {
        move |it: &mut Value| {
            let places = names.iter().map(|name| json!({ "file": file, "line": 2, "name": name, "template": false }));
            it[0]["chart_references"] = places.collect();
        }
    };
    let list = references("a/kustomization.yaml", &["`helmCharts`"]);
    let entries = &["`helmCharts` entry rancher", "`helmCharts` entry longhorn"];
    assert!(known_after("chart-unjudged", list, references("a/kustomization.yaml", entries))[1]);
    assert!(!known_after("chart-unjudged", list, references("b/kustomization.yaml", entries))[1]);
}

#[test]
fn another_unreadable_part_or_file_is_new() {
    let unread = |places: &[(&str, u32)]| {
        let unread =
            places.iter().map(|(file, line)| json!({ "file": file, "line": line, "why": format!("error {line}") }));
        let fixture = Fixture::patched(json!({ "manifests": { "dir": "/job", "unread": Vec::from_iter(unread) } }));
        (fixture.finding("belay-folder-unread").unwrap(), fixture)
    };
    let knows = |known, added| {
        let (finding, fixture) = unread(&[known]);
        let (later, later_fixture) = unread(&[known, added]);
        baselines_of(&finding, &fixture).map(|it| it.knows(&later, &later_fixture.facts()))
    };
    assert_eq!(knows(("a.yaml", 3), ("a.yaml", 9)), [false, false]);
    // Released versions stored neither of these, so their baselines cannot tell what is new.
    assert_eq!(knows(("a.yaml", 0), ("b.yaml", 0)), [false, true]);
    assert_eq!(knows(("/job/a.yaml", 0), ("/job/b.yaml", 3)), [false, true]);
}

/// Whether the baselines of a red fixture after the first change still know its finding after the second.
fn known_after(name: &str, first: impl Fn(&mut Value), second: impl Fn(&mut Value)) -> [bool; 2] {
    let rule = format!("belay-folder-{name}");
    let mut fixture = Fixture::of(&format!("fixtures/folder-{name}-red.json"));
    first(&mut fixture.facts["manifests"]);
    let baselines = baselines_of(&fixture.finding(&rule).unwrap(), &fixture);
    second(&mut fixture.facts["manifests"]);
    baselines.map(|it| it.knows(&fixture.finding(&rule).unwrap(), &fixture.facts()))
}

#[test]
fn a_known_template_that_is_no_longer_yaml_is_new() {
    let computed =
        json!([{ "file": "a.yaml", "line": 1, "why": "the template computes which API it uses", "template": true }]);
    let broken = json!([{ "file": "a.yaml", "line": 1, "why": "it is not YAML" }]);
    assert_eq!(
        known_after("unread", |it| it[0]["unread"] = computed.clone(), |it| it[0]["unread"] = broken.clone()),
        [false, false]
    );
}

#[test]
fn a_known_add_on_stays_known_if_another_file_becomes_its_example() {
    assert!(known_after("software-outdated", |_| {}, |it| it[0]["images"][0]["workload"] = json!("z.yaml:1"))[0]);
}

#[test]
fn an_object_beyond_those_that_the_facts_name_is_new() {
    let count = |count| move |it: &mut Value| it[0]["apis"][0]["count"] = json!(count);
    assert!(known_after("api-gone", count(600), count(599))[0]);
    assert!(!known_after("api-gone", count(600), count(601))[0]);
}

#[test]
fn the_same_path_in_another_absolute_folder_is_new() {
    let problem_in = |file: &'static str, checkout: &'static str| {
        move |it: &mut Value| {
            it[0]["dir"] = json!(checkout);
            it[0]["apis"][0]["places"][0]["file"] = json!(file);
            *it = json!([it[0], { "dir": "/tmp/rendered", "files": 0, "objects": 0, "apis": [], "unread": [] }]);
        }
    };
    let first = problem_in("/job-1/web.yaml", "/job-1");
    assert!(known_after("api-gone", first, problem_in("/job-2/web.yaml", "/job-2"))[0]);
    assert!(!known_after("api-gone", first, problem_in("/tmp/rendered/web.yaml", "/job-2"))[0]);
}

#[test]
fn other_files_are_refused_as_a_baseline() {
    assert!(Baseline::from_json("[]").is_err());
    let other = json!({ "belay": "facts/v1", "findings": [] }).to_string();
    assert!(Baseline::from_json(&other).unwrap_err().to_string().contains("facts/v1"));
}
