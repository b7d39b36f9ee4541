//! Commands that need no node: `versions`, `explain`, `config`, and `check` with saved facts.

use std::io::Write as _;
use std::path::Path;
use std::process::Command;

use serde_json::{Value, json};

struct CommandOutput {
    code: i32,
    out: String,
    err: String,
}

fn belay(args: &[&str]) -> CommandOutput {
    let mut command = Command::new(env!("CARGO_BIN_EXE_belay"));
    let output = command.args(args).env_clear().env("COLUMNS", "120").output().unwrap();
    let text = |bytes: Vec<u8>| String::from_utf8(bytes).unwrap();
    CommandOutput { code: output.status.code().unwrap(), out: text(output.stdout), err: text(output.stderr) }
}

fn json_of(said: &CommandOutput) -> Value {
    serde_json::from_str(&said.out).unwrap_or_else(|error| panic!("{error}: {}{}", said.out, said.err))
}

/// Writes the facts of a healthy server, with one change, to the directory. Returns the path of the file.
fn facts(dir: &Path, change: impl FnOnce(&mut Value)) -> String {
    let base = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../core/checks/fixtures/base.json");
    let mut facts = serde_json::from_str::<Value>(&std::fs::read_to_string(base).unwrap()).unwrap()["facts"].take();
    change(&mut facts);
    let file = dir.join("facts.json");
    std::fs::write(&file, facts.to_string()).unwrap();
    file.to_str().unwrap().to_owned()
}

#[test]
fn the_safe_way_can_be_printed_as_text_graph_and_json() {
    let ask = ["versions", "--from", "v1.36.0+k3s1", "--to", "v1.37.2+k3s1"];
    let text = belay(&ask);
    assert!(text.code == 0 && text.out.contains("First: belay upgrade --to v1.36.6+k3s1"), "{}{}", text.out, text.err);
    let model = json_of(&belay(&[&ask[..], &["--output", "json"]].concat()));
    assert_eq!(model["rungs"][0]["tag"], "v1.36.6+k3s1");
    assert_eq!(model["rungs"][1]["tag"], "v1.37.2+k3s1");
    assert!(belay(&[&ask[..], &["--dot"]].concat()).out.starts_with("digraph "));
    let sqlite = json_of(&belay(&[&ask[..], &["--datastore", "sqlite", "--output", "json"]].concat()));
    assert_eq!(sqlite["rungs"].as_array().unwrap().len(), 1);

    let newest = belay(&["versions", "--from", "v1.35.10+k3s1"]);
    assert!(newest.code == 0 && newest.out.contains("v1.37.2+k3s1"), "{}", newest.out);
    let none = belay(&["versions", "--from", "v1.31.14+k3s1", "--to", "v1.32.2+k3s1"]);
    assert!(none.code == 1 && none.out.contains("v1.32.13+k3s1"), "{}", none.out);
    assert_eq!(belay(&["versions", "--to", "v1.32.2+k3s1"]).code, 2);
}

#[test]
fn the_safe_way_needs_a_known_release_to_start_from() {
    for (tag, nearest) in [("v9.9.9+k3s1", "v1.37."), ("v1.36.0+k3s7", "v1.36.0+k3s1, v1.36.1+k3s1")] {
        let said = belay(&["versions", "--from", tag]);
        assert!(said.code == 1 && said.err.contains("Belay does not know a release"), "{}{}", said.out, said.err);
        assert!(said.err.contains(nearest) && said.out.is_empty(), "{}", said.err);
    }
}

#[test]
fn the_safe_way_may_begin_and_end_at_releases_that_are_newer_than_the_tables() {
    let from = belay(&["versions", "--from", "v1.36.99+k3s1"]);
    assert!(from.code == 0 && from.out.contains("First: belay upgrade --to v1.37.2+k3s1"), "{}{}", from.out, from.err);
    let to = json_of(&belay(&["versions", "--from", "v1.34.13+k3s1", "--to", "v1.36.99+k3s1", "--output", "json"]));
    assert_eq!((&to["rungs"][0]["tag"], &to["rungs"][1]["etcd"]), (&json!("v1.35.10+k3s1"), &Value::Null));
    assert!(to["rungs"][1]["why"].as_str().unwrap().contains("hazards are unknown"), "{to}");
}

#[test]
fn a_missing_mirror_is_an_error() {
    let said = belay(&["versions", "--channels", "/none", "--mirror", "/nonexistent"]);
    assert_eq!((said.code, said.out.as_str()), (1, ""), "{}", said.err);
    assert!(
        said.err.contains("the mirror /nonexistent could not be read") && said.err.contains("next:"),
        "{}",
        said.err
    );
}

#[test]
fn explain_prints_a_rule_and_suggests_one_for_a_misspelt_name() {
    let said = belay(&["explain", "belay-disk-space"]);
    assert!(said.code == 0 && said.out.contains("sources"), "{}{}", said.out, said.err);
    let unit = belay(&["explain", "cgroup-v1-kubelet"]).out;
    assert!(unit.contains("<node>") && !unit.contains("{node.name}"), "{unit}");
    assert_eq!(json_of(&belay(&["explain", "disk-space", "--output", "json"]))["id"], "belay-disk-space");
    let wrong = belay(&["explain", "belay-disk-spcae"]);
    assert!(wrong.code == 1 && wrong.err.contains("next: belay explain belay-disk-space"), "{}", wrong.err);
    let all = belay(&["explain"]);
    let line = all.out.lines().find(|line| line.contains("  belay-disk-space ")).unwrap();
    assert!(all.code == 0 && line.starts_with("block  belay-disk-space  "), "{line}");
    let model = json_of(&belay(&["explain", "--output", "json"]));
    assert_eq!(
        model.as_array().unwrap().len() + 1,
        all.out.lines().count(),
        "one line for each rule, and one that says what to type next"
    );
    assert!(belay(&["explain", "zzzz"]).err.contains("list all rules: belay explain"));
    assert!(
        belay(&["completion", "bash"]).out.contains("belay-etcd-36-zombie-members"),
        "the shell completes the names of rules"
    );
}

#[test]
fn a_check_for_a_target_previews_the_effect_on_workloads() {
    let dir = tempfile::tempdir().unwrap();
    let busy = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../core/plan/tests/fixtures/busy-node.json");
    let busy: Value = serde_json::from_str(&std::fs::read_to_string(busy).unwrap()).unwrap();
    let saved = facts(dir.path(), |facts| {
        facts["cluster"]["workloads"] = busy["workloads"].clone();
        facts["cluster"]["pods"] = busy["pods"].clone();
    });
    let state = dir.path().join("state");
    let check = ["--state", state.to_str().unwrap(), "check", "--facts", &saved, "--fail-on", "never"];
    let with = |more: &[&str]| belay(&[&check[..], more].concat());

    let brief = with(&["v1.36.3+k3s1"]).out;
    // The number of warnings depends on the age of the built-in release data.
    assert!(brief.starts_with("! Ready to upgrade to v1.36.3+k3s1: no blockers, "), "{brief}");
    assert!(brief.matches("! warning: ").count() == 1 && brief.lines().count() <= 24, "{brief}");
    let text = with(&["--details", "--to", "v1.36.3+k3s1"]);
    assert!(text.code == 0 && text.out.contains("What happens to workloads on n1"), "{}{}", text.out, text.err);
    assert!(text.out.contains("StatefulSet shop/db: data-db-0 in /var/lib/rancher/k3s/storage/"), "{}", text.out);
    let model = json_of(&with(&["--to", "v1.36.3+k3s1", "--output", "json"]));
    let preview = &model["preview"];
    assert_eq!((&preview["only-node"], &preview["expected"]["basis"]), (&json!(true), &json!("estimated")));
    let db =
        preview["workloads"].as_array().unwrap().iter().find(|one| one["workload"] == "StatefulSet shop/db").unwrap();
    assert_eq!((&db["fate"], &db["pods"], &db["elsewhere"]), (&json!("runs-on"), &json!(1), &json!(0)));
    let by: Vec<&str> = db["holds"].as_array().unwrap().iter().map(|hold| hold["by"].as_str().unwrap()).collect();
    assert_eq!(by, ["no-other-replica", "volume", "budget"]);

    let without = with(&[]);
    assert!(!without.out.contains("What happens"), "without a target there is no upgrade to preview: {}", without.out);
    assert_eq!(json_of(&with(&["--output", "json"]))["preview"], Value::Null);
}

#[test]
fn with_a_baseline_only_new_findings_fail_the_check() {
    let dir = tempfile::tempdir().unwrap();
    let alarm = facts(dir.path(), |facts| facts["nodes"][0]["cgroup"] = json!("v1"));
    let baseline = dir.path().join("baseline.json");
    let baseline = baseline.to_str().unwrap();
    let check = ["check", "--to", "v1.36.3+k3s1", "--facts", &alarm];
    let with = |more: &[&str]| belay(&[&check[..], more].concat());

    assert_eq!(with(&["--write-baseline", baseline]).code, 1);
    assert_eq!(with(&["--fail-on", "never"]).code, 0);
    let known = with(&["--baseline", baseline]);
    assert_eq!(known.code, 0, "{}{}", known.out, known.err);
    let text = known.out.split_whitespace().collect::<Vec<_>>().join(" ");
    for part in ["Compared with the baseline: no blockers", "still block an upgrade", "in the baseline: n1:"] {
        assert!(text.contains(part), "{part} is missing: {}", known.out);
    }
    let model = json_of(&with(&["--baseline", baseline, "--output", "json"]));
    assert_eq!(model["findings"], json!([]));
    assert!(!model["known"].as_array().unwrap().is_empty());

    assert!(with(&["--output", "junit"]).out.contains(" type=\"block\">"));
    assert_eq!(json_of(&with(&["--output", "sarif"]))["version"], "2.1.0");
    assert!(with(&["--output", "markdown"]).out.contains("| block |"));
    let missing = with(&["--baseline", "none.json"]);
    assert!(missing.code == 1 && missing.err.contains("--write-baseline"), "{}", missing.err);
    let other = belay(&["versions", "--from", "v1.36.0+k3s1", "--output", "sarif"]);
    assert!(other.code == 2 && other.err.contains("only `belay check`"), "{}", other.err);
}

#[test]
fn a_check_for_a_distant_target_names_the_first_upgrade() {
    let dir = tempfile::tempdir().unwrap();
    let file = facts(dir.path(), |facts| facts["nodes"][0]["binary"]["version"] = json!("v1.33.10+k3s1"));
    let said = belay(&["check", "--to", "v1.36.6+k3s1", "--facts", &file]);
    let text = said.out.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(said.code == 1 && text.contains("first belay upgrade --to v1.34.13+k3s1"), "{}{}", said.out, said.err);
    assert!(text.contains("belay versions --from v1.33.10+k3s1 --to v1.36.6+k3s1"), "{}", said.out);
}

#[test]
fn config_diff_finds_a_fatal_setting() {
    let dir = tempfile::tempdir().unwrap();
    let file = facts(dir.path(), |facts| {
        facts["nodes"][0]["config"]["keys"] = json!([
            { "key": "kubelet-arg", "values": ["containerd=/x"], "source": "/etc/rancher/k3s/config.yaml", "line": 4, "append": false },
            { "key": "disable", "values": ["traefik"], "source": "unit", "line": 0, "append": false },
        ]);
    });
    let said = belay(&["config", "diff", "--to", "v1.37.2+k3s1", "--facts", &file]);
    let text = said.out.split_whitespace().collect::<Vec<_>>().join(" ");
    assert_eq!(said.code, 1, "{}{}", said.out, said.err);
    assert!(text.contains("fatal kubelet-arg: containerd: /x (/etc/rancher/k3s/config.yaml:4"), "{}", said.out);
    assert!(text.contains("no effect on 1 other setting."), "{}", said.out);
    let model = json_of(&belay(&["config", "diff", "--to", "v1.36.6+k3s1", "--facts", &file, "--output", "json"]));
    assert!(model["lines"].as_array().unwrap().iter().all(|line| line["fate"] == "unchanged"), "{model}");
}

/// Writes configuration files to the directory, and facts that fit them.
fn configured(dir: &Path, base: &str, drop_in: &str, keys: impl FnOnce(&str, &str) -> Value) -> (String, String) {
    let config = dir.join("k3s/config.yaml");
    let ours = dir.join("k3s/config.yaml.d/99-ours.yaml");
    std::fs::create_dir_all(ours.parent().unwrap()).unwrap();
    std::fs::write(&config, base).unwrap();
    std::fs::write(&ours, drop_in).unwrap();
    let (config, ours) = (config.to_str().unwrap().to_owned(), ours.to_str().unwrap().to_owned());
    let file = facts(dir, |facts| {
        let node = &mut facts["nodes"][0];
        node["binary"]["version"] = json!("v1.30.14+k3s2");
        node["config"]["digest"] = json!(belay_facts::Digest::of(format!("{base}{drop_in}").as_bytes()));
        node["config"]["files"] = json!([config, ours]);
        node["config"]["keys"] = keys(&config, &ours);
        let named = json!({ "key": "config", "values": [config], "source": "unit", "line": 0, "append": false });
        node["config"]["keys"].as_array_mut().unwrap().push(named);
    });
    (file, config)
}

#[test]
fn the_commands_of_config_fix_apply_its_proposal() {
    if Command::new("patch").arg("--version").output().is_err() && std::env::var_os("BELAY_SKIP_NOTHING").is_none() {
        // `eprintln!` would be hidden, because the test passes.
        return writeln!(std::io::stderr(), "skipped the_commands_of_config_fix_apply_its_proposal: it needs `patch`")
            .unwrap();
    }
    let dir = tempfile::tempdir().unwrap();
    let base = "token: canary-7f3a\nkubelet-arg:\n  - max-pods=9\n  - iptables-drop-bit=3\nmispelt: x\nlast: y\n";
    let (file, config) = configured(dir.path(), base, "debug: true\n", |config, _| {
        json!([
            { "key": "token", "values": ["(secret)"], "source": config, "line": 1, "append": false },
            { "key": "kubelet-arg", "values": ["max-pods=9", "iptables-drop-bit=3"], "source": config, "line": 2, "append": false },
            { "key": "mispelt", "values": ["x"], "source": config, "line": 5, "append": false },
        ])
    });
    let ask = ["config", "fix", "--to", "v1.31.14+k3s1", "--facts", &file];
    let shown = belay(&ask);
    assert_eq!(shown.code, 0, "{}{}", shown.out, shown.err);
    assert!(shown.out.contains("    kubelet-arg:\n      - \"max-pods=9\"\n"), "{}", shown.out);
    assert!(shown.out.contains("    -mispelt: x\n") && !shown.out.contains("canary"), "{}", shown.out);
    assert!(
        shown.out.contains("This is a proposal; nothing was changed. Write the files with --out DIR."),
        "{}",
        shown.out
    );

    let out = dir.path().join("proposed");
    let model = json_of(&belay(&[&ask[..], &["--out", out.to_str().unwrap(), "--output", "json"]].concat()));
    let node = &model["nodes"][0];
    let commands: Vec<&str> = node["apply"].as_array().unwrap().iter().map(|line| line.as_str().unwrap()).collect();
    assert_eq!(std::fs::read_to_string(&config).unwrap(), base, "a proposal changes nothing");
    // Run all commands except those that need K3s or a node.
    for command in commands.iter().filter(|command| !command.starts_with("systemctl") && !command.starts_with("belay"))
    {
        let done = Command::new("sh").args(["-c", command]).output().unwrap();
        assert!(done.status.success(), "{command}: {}", String::from_utf8_lossy(&done.stderr));
    }
    assert_eq!(std::fs::read_to_string(&config).unwrap(), base.replace("mispelt: x\n", ""));
    assert_eq!(std::fs::read_to_string(format!("{config}.before-belay")).unwrap(), base);
    let written = std::fs::read_to_string(format!("{config}.d/90-belay-v1.31.14+k3s1.yaml")).unwrap();
    assert_eq!(written, node["drop-in"]["text"].as_str().unwrap());
    assert_eq!(commands.last(), Some(&"belay check --to v1.31.14+k3s1"));

    let again = belay(&[&ask[..], &["--out", out.to_str().unwrap()]].concat());
    assert!(
        again.code == 1 && again.err.contains("could not write"),
        "Belay must not overwrite an edited proposal: {}",
        again.err
    );
    assert!(again.err.contains("next: it may have been edited"), "{}", again.err);
}

#[test]
fn config_fix_refuses_to_write_into_k3s_own_directory() {
    let dir = tempfile::tempdir().unwrap();
    let (file, config) = configured(
        dir.path(),
        "mispelt: x\n",
        "",
        |config, _| json!([{ "key": "mispelt", "values": ["x"], "source": config, "line": 1, "append": false }]),
    );
    let own = Path::new(&config).parent().unwrap();
    let link = dir.path().join("link");
    std::os::unix::fs::symlink(own, &link).unwrap();
    for out in [own.to_path_buf(), link, own.join("new/../sub"), "/etc/rancher/belay".into()] {
        let out = out.to_str().unwrap();
        let said = belay(&["config", "fix", "--to", "v1.31.14+k3s1", "--facts", &file, "--out", out]);
        assert!(said.code == 1 && said.err.contains("K3s' own directory"), "{out}: {}{}", said.out, said.err);
    }
    assert_eq!(std::fs::read_dir(own).unwrap().count(), 2);
}

#[test]
fn config_fix_makes_no_patch_for_a_file_that_has_changed_since() {
    let dir = tempfile::tempdir().unwrap();
    let (file, config) = configured(
        dir.path(),
        "mispelt: x\n",
        "",
        |config, _| json!([{ "key": "mispelt", "values": ["x"], "source": config, "line": 1, "append": false }]),
    );
    std::fs::write(config, "mispelt: y\n").unwrap();
    let said = belay(&["config", "fix", "--to", "v1.31.14+k3s1", "--facts", &file]);
    let text = said.out.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(said.code == 0 && text.contains("no patch:") && text.contains("remove `mispelt` from"), "{}", said.out);
}

#[test]
fn config_fix_names_the_rule_of_a_setting_without_successor() {
    let dir = tempfile::tempdir().unwrap();
    let (file, _) = configured(
        dir.path(),
        "kubelet-arg: runonce=true\n",
        "",
        |config, _| json!([{ "key": "kubelet-arg", "values": ["runonce=true"], "source": config, "line": 1, "append": false }]),
    );
    let said = belay(&["config", "fix", "--to", "v1.32.13+k3s1", "--facts", &file]);
    let text = said.out.split_whitespace().collect::<Vec<_>>().join(" ");
    assert_eq!(said.code, 1, "{}{}", said.out, said.err);
    assert!(text.contains("(belay explain belay-kubelet-flags-gone-1-32)"), "{}", said.out);
}

#[test]
fn a_json_error_has_a_code() {
    for (args, code) in
        [(&["explain", "no-such-rule"][..], "not-found"), (&["check", "--facts", "/dev/null"][..], "invalid-input")]
    {
        let said = belay(&[args, &["--output", "json"]].concat());
        let error = &json_of(&said)["error"];
        assert_eq!(
            [&error["code"], &error["retryable"], &error["findings"]],
            [&json!(code), &json!(false), &json!([])]
        );
    }
}
