//! `belay check` on a machine without K3s, which is the first step of the README.

use std::path::Path;
use std::process::Command;

use serde_json::Value;

fn belay(args: &[&str]) -> (Option<i32>, String) {
    let project = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let output =
        Command::new(env!("CARGO_BIN_EXE_belay")).args(args).env_clear().current_dir(project).output().unwrap();
    (output.status.code(), String::from_utf8(output.stdout).unwrap())
}

#[test]
fn the_example_cluster_has_two_blockers_and_names_what_to_install_first() {
    let readme = include_str!("../../../../README.md");
    let line = readme.lines().find(|line| line.contains("--facts")).unwrap();
    let args: Vec<&str> = line.strip_prefix("cargo run -- ").unwrap().split(' ').collect();
    let (code, text) = belay(&args);
    assert_eq!(code, Some(1), "{text}");
    assert!(text.lines().next().unwrap().contains("Cannot upgrade to v1.35.9+k3s1 yet: 2 blockers"), "{text}");
    assert!(text.contains("Cluster shop at 192.0.2.10:6443: v1.34.12+k3s1, 4 nodes"), "{text}");
    assert!(text.contains("root@192.0.2.11") && !text.contains("could not be checked"), "{text}");

    let checked: Value = serde_json::from_str(&belay(&[&args[..], &["--output", "json"]].concat()).1).unwrap();
    let with = |severity: &str| -> Vec<&str> {
        let findings = checked["findings"].as_array().unwrap().iter().filter(|it| it["severity"] == severity);
        findings.map(|it| it["rule"].as_str().unwrap()).collect()
    };
    assert_eq!(with("block"), ["belay-argo-cd-schema-1-35", "belay-kubelet-flags-gone-1-35"]);
    assert!(
        with("warn").contains(&"belay-release-excludes-target") && with("warn").contains(&"belay-software-outdated")
    );

    let markdown = belay(&[&args[..], &["--output", "markdown"]].concat()).1;
    assert!(markdown.contains("Cluster shop at") && markdown.contains("needs access to a node"), "{markdown}");

    let junit = belay(&[&args[..], &["--output", "junit"]].concat()).1;
    assert!(
        junit.contains("belay-node-not-ready") && !junit.contains("belay-disk-space"),
        "only what was checked has passed"
    );
}

#[test]
fn the_default_kubeconfig_is_used_unless_only_manifests_are_named() {
    let dir = tempfile::tempdir().unwrap();
    // Nothing can listen on port 0.
    let config = "current-context: home\nclusters: [{name: c, cluster: {server: 'https://127.0.0.1:0'}}]\n\
        users: [{name: u, user: {token: t}}]\ncontexts: [{name: home, context: {cluster: c, user: u}}]\n";
    std::fs::write(dir.path().join("config"), config).unwrap();
    std::fs::write(dir.path().join("a.yaml"), "{apiVersion: v1, kind: ConfigMap}").unwrap();
    let unreachable = "context `home` at 127.0.0.1:0 is unreachable";
    for (files, args, code, error) in [
        ("none:config", &[][..], 1, Some(unreachable)),
        ("none:config", &["--manifests", "a.yaml"], 0, None),
        ("none:config", &["--manifests", "a.yaml", "--context", "home"], 1, Some(unreachable)),
        ("none", &[], 1, Some("there is no kubeconfig")),
        ("none", &["--context", "home"], 1, Some("there is no kubeconfig")),
    ] {
        let mut command = Command::new(env!("CARGO_BIN_EXE_belay"));
        command.args(["check", "v1.36.3+k3s1"]).args(args).env_clear().env("KUBECONFIG", files).current_dir(dir.path());
        let output = command.output().unwrap();
        let printed = String::from_utf8(output.stderr).unwrap();
        assert_eq!(output.status.code(), Some(code), "{args:?}: {printed}");
        assert!(error.map_or_else(|| !printed.contains("error: "), |it| printed.contains(it)), "{args:?}: {printed}");
    }
}
