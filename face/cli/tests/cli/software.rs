//! `belay check` lists the installed software, and compares it and the charts in folders with the target.

use std::fs;
use std::path::Path;
use std::process::Command;

use serde_json::{Value, json};

/// The exit code, and the output with single spaces.
fn check(dir: &Path, args: &[&str]) -> (i32, String) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_belay"));
    let output =
        command.args(["check", "--to", "v1.36.3+k3s1"]).args(args).env_clear().current_dir(dir).output().unwrap();
    let text = String::from_utf8(output.stdout).unwrap();
    (output.status.code().unwrap(), text.split_whitespace().collect::<Vec<_>>().join(" "))
}

#[test]
fn the_inventory_is_one_line_a_list_with_details_and_complete_in_json() {
    let base = include_str!("../../../../core/checks/fixtures/base.json");
    let mut facts = serde_json::from_str::<Value>(base).unwrap()["facts"].take();
    let image = |name: &str| json!({ "name": name, "tag": "v9.0.1", "workload": "Deployment ops/main", "count": 1 });
    facts["cluster"]["images"] = json!([image("example.com/shop"), image("velero/velero")]);
    facts["objects"]["read"]["release_charts"] = json!([{
        "namespace": "ops", "name": "panel", "chart": "panel", "version": "2.0.0", "app_version": "", "kube_version": "<1.36.0-0",
    }]);
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join("facts.json"), facts.to_string()).unwrap();
    let with = |more: &[&str]| check(dir.path(), &[&["--facts", "facts.json"][..], more].concat());

    let (code, brief) = with(&[]);
    assert_eq!(code, 0, "{brief}");
    assert!(brief.contains("installed software: 1 known add-on") && !brief.contains("Velero"), "{brief}");
    assert!(brief.contains("[belay-release-excludes-target]"), "{brief}");
    let details = with(&["--details"]).1;
    for entry in ["add-on Velero 9.0.1", "release ops/panel: chart panel 2.0.0", "image example.com/shop:v9.0.1"] {
        assert!(details.contains(entry), "{entry} is missing: {details}");
    }
    let model: Value = serde_json::from_str(&with(&["--output", "json"]).1).unwrap();
    assert_eq!(model["software"]["add-ons"][0]["version"], "9.0.1");
    assert_eq!(model["software"]["helm-releases"], facts["objects"]["read"]["release_charts"]);
}

#[test]
fn a_chart_in_a_folder_is_judged_and_one_that_is_only_named_is_not() {
    let dir = tempfile::tempdir().unwrap();
    let release = "apiVersion: helm.toolkit.fluxcd.io/v2\nkind: HelmRelease\nmetadata: {name: wiki, namespace: docs}\n";
    fs::write(dir.path().join("release.yaml"), release).unwrap();
    fs::write(dir.path().join("Chart.yaml"), "apiVersion: v2\nname: blog\nkubeVersion: 1.30 - 1.35\n").unwrap();

    let (code, own) = check(dir.path(), &["--manifests", "Chart.yaml"]);
    let seen = "chart blog has kubeVersion \"1.30 - 1.35\", which excludes v1.36.3+k3s1 (Chart.yaml:3)";
    assert!(code == 0 && own.contains(seen), "{own}");
    let (code, named) = check(dir.path(), &["--manifests", "release.yaml"]);
    assert!(code == 0 && named.contains("[belay-folder-chart-unjudged]"), "{named}");
    assert!(named.contains("were not checked: HelmRelease docs/wiki"), "{named}");
}
