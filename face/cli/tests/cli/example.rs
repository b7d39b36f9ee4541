//! The first step of the README works without a cluster or root.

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
    let args: Vec<&str> = line.strip_prefix("cargo run --bin belay -- ").unwrap().split(' ').collect();
    let (code, text) = belay(&args);
    assert_eq!(code, Some(1), "{text}");
    assert!(
        text.lines().next().unwrap().ends_with("Cluster shop at 192.0.2.10:6443: v1.34.12+k3s1, 4 nodes"),
        "{text}"
    );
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
