//! `belay check --manifests`: finds manifests that use removed APIs, with a cluster and without one.

use std::fs;
use std::path::Path;
use std::process::Command;

use serde_json::{Value, json};

const TO: [&str; 2] = ["--to", "v1.36.3+k3s1"];

struct CommandOutput {
    code: i32,
    out: String,
    err: String,
}

fn belay(dir: &Path, args: &[&str]) -> CommandOutput {
    let mut command = Command::new(env!("CARGO_BIN_EXE_belay"));
    let output = command.args(args).env_clear().env("COLUMNS", "120").current_dir(dir).output().unwrap();
    let text = |bytes: Vec<u8>| String::from_utf8(bytes).unwrap();
    CommandOutput { code: output.status.code().unwrap(), out: text(output.stdout), err: text(output.stderr) }
}

fn json_of(said: &CommandOutput) -> Value {
    serde_json::from_str(&said.out).unwrap_or_else(|error| panic!("{error}: {}{}", said.out, said.err))
}

/// Writes the facts of a healthy server, so that the tests need no K3s. Returns the path of the file.
fn facts(dir: &Path) -> String {
    let base = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../core/checks/fixtures/base.json");
    let mut facts = serde_json::from_str::<Value>(&fs::read_to_string(base).unwrap()).unwrap()["facts"].take();
    facts.as_object_mut().unwrap().remove("manifests");
    let file = dir.join("facts.json");
    fs::write(&file, facts.to_string()).unwrap();
    file.to_str().unwrap().to_owned()
}

fn write(dir: &Path, file: &str, content: impl AsRef<[u8]>) {
    let path = dir.join(file);
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    fs::write(path, content).unwrap();
}

fn budget(version: &str) -> String {
    format!("# why\n---\napiVersion: {version}\nkind: PodDisruptionBudget\nmetadata:\n  name: web\n  namespace: shop\n")
}

/// A folder with manifests of current, removed and deprecated APIs, a chart, and files that cannot be read.
fn folder() -> tempfile::TempDir {
    let dir = tempfile::tempdir().unwrap();
    write(dir.path(), "git/good.yaml", budget("policy/v1"));
    write(dir.path(), "git/old/pdb web.yaml", budget("policy/v1beta1"));
    write(
        dir.path(),
        "git/soon.json",
        "{\n\t\"apiVersion\": \"networking.k8s.io/v1beta1\", \"kind\": \"ServiceCIDR\"}",
    );
    write(dir.path(), "git/chart/Chart.yaml", "apiVersion: v2\nname: web\n");
    let template = "{{- if .Values.cron }}\napiVersion: batch/v1beta1\nkind: CronJob\n{{- end }}\n";
    write(dir.path(), "git/chart/templates/cron.yaml", template);
    write(dir.path(), "git/binary.yaml", b"apiVersion: v1\0\xff");
    write(dir.path(), "git/broken.yaml", "apiVersion: v1\nkind: [\n");
    fs::File::create(dir.path().join("git/huge.yaml")).unwrap().set_len(1 << 33).unwrap();
    dir
}

#[test]
fn with_a_cluster_findings_name_the_file_and_the_line() {
    let dir = folder();
    let facts = facts(dir.path());
    let check = ["check", TO[0], TO[1], "--facts", &facts, "--manifests", "git"];
    let said = belay(dir.path(), &check);
    let text = said.out.split_whitespace().collect::<Vec<_>>().join(" ");
    assert_eq!(said.code, 1, "{}{}", said.out, said.err);
    for part in [
        "git: 4 objects in 6 files; 3 could not be read: git/binary.yaml, git/broken.yaml, git/huge.yaml",
        "[belay-folder-api-gone]",
        "policy/v1beta1 PodDisruptionBudget shop/web, gone in 1.25, now policy/v1 (git/old/pdb web.yaml:3)",
        "[belay-folder-template-api-gone]",
        "[belay-folder-api-deprecated]",
        "[belay-folder-unread]",
        "Who must change what: who what from → to served",
        "✗ git/old/pdb web.yaml:3 PodDisruptionBudget shop/web policy/v1beta1 → v1 removed in 1.25",
        "! git/soon.json:2 ServiceCIDR networking.k8s.io/v1beta1 → v1 until 1.36",
    ] {
        assert!(text.contains(part), "{part} is missing: {}", said.out);
    }
    let model = json_of(&belay(dir.path(), &[&check[..], &["--output", "json"]].concat()));
    let users: Vec<&Value> = model["users"].as_array().unwrap().iter().collect();
    assert_eq!(users.len(), 3);
    assert_eq!(
        (&users[0]["source"], &users[0]["fate"], &users[0]["line"]),
        (&json!("file"), &json!("gone"), &json!(3))
    );
    assert_eq!(model["facts"]["manifests"][0]["unread"].as_array().unwrap().len(), 3);

    let accepted = "belay-folder-api-gone=the pipeline is stopped@2999-12-31";
    assert_eq!(belay(dir.path(), &[&check[..], &["--accept", accepted]].concat()).code, 0);
    write(dir.path(), "git/old/pdb web.yaml", budget("policy/v1"));
    assert_eq!(belay(dir.path(), &check).code, 0, "templates and deprecated APIs only lead to warnings");
}

#[test]
fn sarif_junit_and_markdown_name_the_file_and_the_line() {
    let dir = folder();
    let facts = facts(dir.path());
    let check = ["check", TO[0], TO[1], "--facts", &facts, "--manifests", "git", "--output"];
    let with = |format: &str| belay(dir.path(), &[&check[..], &[format]].concat());
    let sarif = json_of(&with("sarif"));
    let results = sarif["runs"][0]["results"].as_array().unwrap();
    let gone = results.iter().find(|result| result["ruleId"] == "belay-folder-api-gone").unwrap();
    let place = &gone["locations"][0]["physicalLocation"];
    assert_eq!(place["artifactLocation"]["uri"], "git/old/pdb%20web.yaml");
    assert_eq!((&place["region"]["startLine"], &gone["level"]), (&json!(3), &json!("error")));
    assert!(results.iter().any(|result| result["ruleId"] == "belay-folder-unread"
        && result["locations"][0]["physicalLocation"]["region"]["startLine"] == 2));
    assert!(with("junit").out.contains("git/old/pdb web.yaml:3"));
    let table = with("markdown").out;
    assert!(
        table.contains(
            "| git/old/pdb web.yaml:3 | PodDisruptionBudget shop/web | policy/v1beta1 → policy/v1 | removed in 1.25 |"
        ),
        "{table}"
    );
}

#[test]
fn with_a_baseline_only_new_files_fail_the_check() {
    let dir = folder();
    let check = ["check", TO[0], TO[1], "--manifests", "git", "--facts", &facts(dir.path())];
    let with = |more: &[&str]| belay(dir.path(), &[&check[..], more].concat());
    assert_eq!(with(&["--write-baseline", "known.json"]).code, 1);
    assert_eq!(with(&["--baseline", "known.json"]).code, 0);
    write(dir.path(), "git/old/pdb web.yaml", format!("# moved\n{}", budget("policy/v1beta1")));
    assert_eq!(with(&["--baseline", "known.json"]).code, 0, "the same object on another line is not new");
    write(dir.path(), "git/more.yaml", budget("policy/v1beta1"));
    let said = with(&["--baseline", "known.json"]);
    assert!(said.code == 1 && said.out.contains("git/more.yaml:3"), "{}{}", said.out, said.err);
}

#[test]
fn another_object_in_a_known_file_is_new_also_with_a_baseline_of_an_earlier_version() {
    let dir = folder();
    let file = "git/old/pdb web.yaml";
    let with = |more: &[&str]| belay(dir.path(), &[&["check", TO[0], TO[1], "--manifests", file], more].concat()).code;
    assert_eq!(with(&["--write-baseline", "known.json"]), 1);
    let entry = format!("policy/v1beta1 PodDisruptionBudget shop/web, gone in 1.25, now policy/v1 ({file}");
    let finding = json!({ "rule": "belay-folder-api-gone", "node": null, "verdict": "yes", "files": [entry] });
    write(dir.path(), "earlier.json", json!({ "belay": "baseline/v1", "findings": [finding] }).to_string());
    let codes = || ["known.json", "earlier.json"].map(|baseline| with(&["--baseline", baseline]));
    assert_eq!(codes(), [0, 0]);
    write(dir.path(), file, budget("policy/v1beta1").replace("name: web", "name: web2"));
    assert_eq!(codes(), [1, 1]);
}

#[test]
fn a_further_chart_in_a_known_list_is_new() {
    for (file, key) in [("git/kustomization.yaml", "helmCharts"), ("git/Chart.yaml", "dependencies")] {
        let dir = tempfile::tempdir().unwrap();
        let check = |charts: &[&str], option| {
            let entries: String = charts.iter().map(|name| format!("- name: {name}\n")).collect();
            write(dir.path(), file, format!("{key}:\n{entries}"));
            belay(dir.path(), &["check", TO[0], TO[1], "--manifests", "git", "--fail-on", "info", option, "known.json"])
                .code
        };
        assert_eq!(check(&["db", "cache"], "--write-baseline"), 1, "{file}");
        assert_eq!(check(&["cache", "db"], "--baseline"), 0, "{file}: reordered");
        assert_eq!(check(&["cache"], "--baseline"), 0, "{file}: removed");
        assert_eq!(check(&["db", "cache", "queue"], "--baseline"), 1, "{file}: added");
        assert_eq!(check(&["db", "queue"], "--baseline"), 1, "{file}: replaced");
    }
}

#[test]
fn a_baseline_finds_a_new_object_in_a_list_on_one_line_and_in_another_checkout() {
    let object = |version, name| json!({ "apiVersion": version, "kind": "CronJob", "metadata": { "name": name } });
    let dir = tempfile::tempdir().unwrap();
    let check = |checkout: &str, items: &[Value], option| {
        let list = json!({ "apiVersion": "v1", "kind": "List", "items": items });
        write(dir.path(), &format!("{checkout}/all.json"), list.to_string());
        let absolute = dir.path().join(checkout);
        belay(dir.path(), &["check", TO[0], TO[1], "--manifests", absolute.to_str().unwrap(), option, "known.json"])
            .code
    };
    let (removed, served) = ("batch/v1beta1", "batch/v1");
    let items = [object(removed, "a"), object(served, "b"), object(served, "c"), object(removed, "d")];
    assert_eq!(check("job-1", &items[..2], "--write-baseline"), 1);
    assert_eq!(check("job-2", &items[..3], "--baseline"), 0);
    assert_eq!(check("job-3", &items, "--baseline"), 1);
    assert_eq!(check("job-4", &items[1..], "--baseline"), 1, "another object has replaced the known one");
    assert_eq!(check("job-5", &items[..1], "--baseline"), 0, "the known object has its line to itself");
}

#[test]
fn without_k3s_belay_checks_only_the_folders() {
    // With K3s on this machine, Belay would check that as well.
    assert!(
        !Path::new("/etc/rancher").exists() && !Path::new("/run/k3s").exists(),
        "run this test on a machine without K3s"
    );
    let dir = folder();
    let said = belay(dir.path(), &["check", TO[0], TO[1], "--manifests", "git/old", "--manifests", "git/good.yaml"]);
    assert_eq!(said.code, 1, "{}{}", said.out, said.err);
    assert!(said.out.contains("this machine has no K3s, so only the manifests were checked"), "{}", said.out);
    assert!(said.out.contains(": 1 blocker,") && !said.out.contains("could not be checked"), "{}", said.out);
    // A plan does not read these folders, so they do not block the upgrade itself.
    assert!(
        said.out.starts_with("✗ Your manifests are not ready for") && !said.out.contains("Cannot upgrade"),
        "{}",
        said.out
    );
    let good = belay(dir.path(), &["check", TO[0], TO[1], "--manifests", "git/good.yaml"]);
    assert_eq!(good.code, 0, "{}{}", good.out, good.err);
    let untargeted = belay(dir.path(), &["check", "--manifests", "git"]);
    assert!(untargeted.code == 2 && untargeted.err.contains("--to TAG"), "{}", untargeted.err);
    let missing = belay(dir.path(), &["check", TO[0], TO[1], "--manifests", "none"]);
    assert!(missing.code == 1 && missing.err.contains("none"), "{}", missing.err);
}

#[test]
fn refuses_unknown_targets_and_folders_without_manifests() {
    let dir = folder();
    for to in ["v9.9.9+k3s1", "v1.36.0+k3s7"] {
        let said = belay(dir.path(), &["check", "--to", to, "--manifests", "git/good.yaml"]);
        assert!(said.code == 1 && said.err.contains("Belay does not know a release"), "{to}: {}{}", said.out, said.err);
    }
    let later = belay(dir.path(), &["check", "--to", "v1.37.99+k3s1", "--manifests", "git/good.yaml"]);
    assert_eq!(later.code, 0, "the release may be newer than this build: {}", later.err);

    fs::create_dir(dir.path().join("empty")).unwrap();
    write(dir.path(), "values/values.yaml", "replicas: 3\n");
    for (named, why) in [("empty", "no file that ends in .yaml"), ("values", "1 file is there, but none")] {
        let said = belay(dir.path(), &["check", TO[0], TO[1], "--manifests", named]);
        assert!(said.code == 1 && said.out.is_empty() && said.err.contains(why), "{named}: {}{}", said.out, said.err);
        let beside = belay(dir.path(), &["check", TO[0], TO[1], "--facts", &facts(dir.path()), "--manifests", named]);
        assert!(beside.code == 1 && beside.err.contains(why), "{named}: {}{}", beside.out, beside.err);
    }
}

#[test]
fn saved_facts_include_the_manifests() {
    let dir = folder();
    let saved = dir.path().join("saved.json");
    let saved = saved.to_str().unwrap();
    belay(
        dir.path(),
        &["check", TO[0], TO[1], "--facts", &facts(dir.path()), "--manifests", "git", "--save-facts", saved],
    );
    let again = belay(Path::new("/"), &["check", TO[0], TO[1], "--facts", saved]);
    assert!(again.code == 1 && again.out.contains("[belay-folder-api-gone]"), "{}{}", again.out, again.err);
}
