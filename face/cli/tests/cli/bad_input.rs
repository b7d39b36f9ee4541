//! Wrong input and unsuitable machines, as far as they can be tested without a node. Belay has to say why it refuses
//! and what to type next, end with the right exit code, and change nothing. lab/e2e/tests has the cases with a node.

use crate::story;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::{Value, json};

/// A temporary directory in which the tests run `belay`, with a state directory of its own.
struct Workspace {
    dir: tempfile::TempDir,
}

struct CommandOutput {
    code: i32,
    out: String,
    err: String,
}

impl Workspace {
    fn new() -> Self {
        Self { dir: tempfile::tempdir().unwrap() }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    fn write(&self, name: &str, content: &str) -> String {
        fs::write(self.path(name), content).unwrap();
        self.path(name).to_str().unwrap().to_owned()
    }

    /// Facts of a healthy server, with one thing changed.
    fn facts(&self, change: impl FnOnce(&mut Value)) -> String {
        let base = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../core/checks/fixtures/base.json");
        let mut facts = serde_json::from_str::<Value>(&fs::read_to_string(base).unwrap()).unwrap()["facts"].take();
        change(&mut facts);
        self.write("facts.json", &facts.to_string())
    }

    fn belay(&self, args: &[&str]) -> CommandOutput {
        let mut command = Command::new(env!("CARGO_BIN_EXE_belay"));
        command.args(args).env_clear().env("COLUMNS", "120").env("BELAY_STATE", self.path("state"));
        let output = command.output().unwrap();
        let text = |bytes: Vec<u8>| String::from_utf8(bytes).unwrap();
        CommandOutput { code: output.status.code().unwrap(), out: text(output.stdout), err: text(output.stderr) }
    }

    /// Checks that Belay refuses with this exit code, reason and hint, and creates no state directory.
    fn refuses(&self, code: i32, reason: &str, next: &str, args: &[&str]) {
        let said = self.belay(args);
        let text = said.err.split_whitespace().collect::<Vec<_>>().join(" ");
        assert_eq!(said.code, code, "belay {args:?}: {}", said.err);
        assert!(text.contains(reason), "belay {args:?} does not say {reason:?}: {}", said.err);
        let hint = text.split_once("next: ").map(|(_, hint)| hint);
        assert!(hint.is_some_and(|hint| hint.contains(next)), "belay {args:?} does not say to {next:?}: {}", said.err);
        assert!(!self.path("state").exists(), "belay {args:?} created the state directory");
    }

    /// Checks that this rule blocks the upgrade.
    fn finds(&self, rule: &str, facts: &str) -> CommandOutput {
        let said = self.belay(&["check", "--details", "--to", "v1.36.3+k3s1", "--facts", facts]);
        assert_eq!(said.code, 1, "{}{}", said.out, said.err);
        assert!(said.out.contains(rule), "{rule} is missing: {}", said.out);
        assert!(!self.path("state").exists());
        said
    }
}

#[test]
fn refuses_unreadable_and_edited_plans() {
    let workspace = Workspace::new();
    let write = "belay plan --to TAG -o plan.yaml";
    workspace.refuses(1, "there is no plan file none.yaml", write, &["plan", "show", "none.yaml"]);
    for (name, content, reason) in [
        ("broken.yaml", "{ a: [", "broken.yaml: the plan could not be read"),
        ("later.yaml", "belay: plan/v9\n", "later.yaml: the plan has format `plan/v9`"),
        ("empty.yaml", "", "empty.yaml: the plan could not be read"),
    ] {
        let file = workspace.write(name, content);
        workspace.refuses(1, reason, write, &["plan", "show", &file]);
    }
    let plan = story::plan().to_yaml().unwrap();
    assert!(plan.contains("for: 60s"), "{plan}");
    let edited = workspace.write("edited.yaml", &plan.replace("for: 60s", "for: 1s"));
    workspace.refuses(1, "the plan was edited after it was created", write, &["plan", "show", &edited]);
    let whole = workspace.write("whole.yaml", &plan);
    assert_eq!(workspace.belay(&["plan", "show", &whole]).code, 0);
}

#[test]
fn refuses_missing_and_invalid_facts() {
    let workspace = Workspace::new();
    let save = "belay check --save-facts FILE";
    workspace.refuses(1, "could not read the facts from none.json", save, &["check", "--facts", "none.json"]);
    let broken = workspace.write("broken.json", "{\"belay\": \"facts/v9\"}");
    workspace.refuses(1, "broken.json", save, &["check", "--facts", &broken]);
}

#[test]
fn refuses_missing_and_invalid_kubeconfigs_without_showing_secrets() {
    let workspace = Workspace::new();
    let missing = ["check", "--kubeconfig", "none.kubeconfig"];
    workspace.refuses(1, "the kubeconfig none.kubeconfig: it could not be read", "docs/manual/rbac.md", &missing);
    let secret = "belay-canary-secret";
    let file = workspace.write("check.kubeconfig", &format!("users: [{{name: u, user: {{token: {secret}"));
    workspace.refuses(1, "it is not valid YAML", "kubectl config view --kubeconfig", &["check", "--kubeconfig", &file]);
    let said = workspace.belay(&["check", "--kubeconfig", &file]);
    assert!(!format!("{}{}", said.out, said.err).contains(secret), "{}", said.err);
    let both = workspace.belay(&["check", "--kubeconfig", &file, "--facts", &workspace.facts(|_| ())]);
    assert!(both.code == 2 && both.err.contains("--kubeconfig"), "saved facts need no kubeconfig: {}", both.err);
}

#[test]
fn refuses_nodes_without_a_k3s_service_of_systemd() {
    let workspace = Workspace::new();
    let without = |facts: &mut Value| {
        facts["cluster"] = Value::Null;
        facts["nodes"][0]["binary"] = Value::Null;
        facts["nodes"][0]["unit"] = Value::Null;
        facts["nodes"][0]["process"] = Value::Null;
    };
    let none = workspace.facts(without);
    workspace.refuses(1, "no K3s was found on this machine", "--node root@SERVER", &["check", "--facts", &none]);
    let openrc = workspace.facts(|facts| {
        without(facts);
        facts["nodes"][0]["init"] = json!("openrc-init");
        facts["nodes"][0]["around"]["node_password"] = json!(false);
    });
    workspace.refuses(1, "no K3s was found on this machine", "--node root@SERVER", &["check", "--facts", &openrc]);
    let openrc = workspace.facts(|facts| {
        without(facts);
        facts["nodes"][0]["init"] = json!("openrc-init");
    });
    workspace.refuses(1, "PID 1 on this node is openrc-init", "upgrade it manually", &["check", "--facts", &openrc]);
    let rootless = workspace.facts(|facts| {
        without(facts);
        facts["nodes"][0]["around"]["foreign_k3s"] = json!("user");
    });
    workspace.refuses(1, "K3s runs rootless here", "systemctl --user stop", &["check", "--facts", &rootless]);
    workspace
        .finds("belay-init-not-systemd", &workspace.facts(|facts| facts["nodes"][0]["init"] = json!("openrc-init")));
}

#[test]
fn refuses_clusters_with_two_nodes() {
    let workspace = Workspace::new();
    let two = workspace.facts(|facts| {
        let mut second = facts["cluster"]["nodes"][0].clone();
        second["name"] = json!("n2");
        facts["cluster"]["nodes"].as_array_mut().unwrap().push(second);
    });
    workspace.finds("belay-more-than-one-node", &two);
}

/// Regression: one configuration file that K3s cannot read led to 60 findings on 472 lines.
#[test]
fn one_unreadable_file_is_one_finding() {
    let workspace = Workspace::new();
    let why = "/etc/rancher/k3s/config.yaml: line 8 is not valid YAML";
    let facts = workspace.facts(|facts| facts["nodes"][0]["config"]["unreadable"] = json!([why]));
    let said = workspace.finds("belay-config-unreadable", &facts);
    assert!(said.out.lines().count() < 60, "{}", said.out);
    let blocking = said.out.lines().filter(|line| line.starts_with("✗ blocker")).count();
    assert_eq!(blocking, 1, "{}", said.out);
    assert!(said.out.contains("rules could not be checked because of /etc/rancher/k3s/config.yaml"), "{}", said.out);
}

#[test]
fn without_a_channel_server_belay_uses_its_own_table_and_says_so() {
    let workspace = Workspace::new();
    let server = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let channels = format!("http://{}/channels", server.local_addr().unwrap());
    std::thread::spawn(move || server.incoming().for_each(drop));
    let said =
        workspace.belay(&["check", "--facts", &workspace.facts(|_| ()), "--to", "1.36", "--channels", &channels]);
    assert_eq!(said.code, 0, "{}{}", said.out, said.err);
    assert!(said.err.contains("from its release data of"), "{}", said.err);
}

#[test]
fn without_root_belay_says_so_and_judges_what_it_could_read() {
    let workspace = Workspace::new();
    let why = "needs root: user 1000 may not read /etc/systemd/system/k3s.service.env";
    let facts = workspace.facts(|facts| {
        facts["nodes"][0]["helper"]["uid"] = json!(1000);
        facts["nodes"][0]["memory"]["total"] = json!(500_000_000);
        facts["unread"] = json!([{ "fact": "node.config", "why": why, "fix": "Run it as root: `sudo belay …`." }]);
    });
    let said = workspace.finds("belay-helper-not-root", &facts);
    let text = said.out.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(text.contains("belay-memory-below-1g"), "{}", said.out);
    // Fifty rules need the configuration. Belay gives the reason only once.
    assert_eq!(text.matches(why).count(), 1, "{}", said.out);
    assert!(text.contains("rules could not be checked") && text.contains("fix Run it as root"), "{}", said.out);
}

#[test]
fn unread_facts_are_reported_as_unknown() {
    let workspace = Workspace::new();
    let why = "needs root: user 1000 may not read /etc/rancher/k3s/config.yaml";
    let facts = workspace.facts(|facts| {
        facts["nodes"][0]["helper"]["uid"] = json!(1000);
        facts["nodes"][0]["config"]["unreadable"] = json!(["/etc/rancher/k3s/config.yaml: needs root"]);
        facts["unread"] = json!([{ "fact": "node.config", "why": why, "fix": "Run it as root: `sudo belay …`." }]);
    });
    let baseline = workspace.path("baseline.json");
    let baseline = baseline.to_str().unwrap();
    workspace.belay(&["check", "--to", "v1.36.3+k3s1", "--facts", &facts, "--write-baseline", baseline]);
    let known = workspace.belay(&["check", "--to", "v1.36.3+k3s1", "--facts", &facts, "--baseline", baseline]).out;
    let known = known.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(known.contains("in the baseline: n1: The helper does not run as root"), "{known}");
    assert!(known.contains("in the baseline: could not be checked: n1: "), "{known}");
    for verb in ["diff", "fix"] {
        let said = workspace.belay(&["config", verb, "--to", "v1.36.3+k3s1", "--facts", &facts]);
        assert_eq!(said.code, 1, "{}{}", said.out, said.err);
        assert!(said.out.contains("not read: /etc/rancher/k3s/config.yaml: needs root"), "{}", said.out);
        assert!(said.out.contains("Run it as root: `sudo belay …`.") && !said.out.contains('✓'), "{}", said.out);
    }
}

#[test]
fn nothing_blocks_the_upgrade_of_a_healthy_server() {
    let workspace = Workspace::new();
    let said = workspace.belay(&["check", "--to", "v1.36.3+k3s1", "--facts", &workspace.facts(|_| ())]);
    assert_eq!(
        said.code, 0,
        "the tests above change one thing in these facts, so nothing else may block: {}{}",
        said.out, said.err
    );
}

#[test]
fn refuses_unknown_releases_and_accepts_every_spelling_of_a_tag() {
    let workspace = Workspace::new();
    let facts = workspace.facts(|_| ());
    let unknown = ["versions", "--hazards", "v1.36.99+k3s1"];
    workspace.refuses(1, "v1.36.99+k3s1 is not in this build's release data", "belay versions", &unknown);
    for to in ["v1.36.3+k3s1", "1.36.3", "v1.36.3-k3s1"] {
        let said = workspace.belay(&["check", "--facts", &facts, "--to", to, "--output", "json"]);
        assert!(said.code == 0 && said.out.contains("\"to\": \"v1.36.3+k3s1\""), "{to}: {}{}", said.out, said.err);
    }
    for wrong in ["v1.36.3+k3s", "v1.x+k3s1"] {
        let said = workspace.belay(&["check", "--facts", &facts, "--to", wrong]);
        assert!(said.code == 2 && said.err.contains(wrong), "{wrong}: {}", said.err);
    }
}

#[test]
fn refuses_runs_that_do_not_exist() {
    let workspace = Workspace::new();
    let first = "belay upgrade --to TAG";
    workspace.refuses(1, "there are no runs on this machine", first, &["report"]);
    for args in [["report", "x"].as_slice(), &["journal", "show", "x"], &["journal", "verify", "x"]] {
        workspace.refuses(1, "there is no run x", first, args);
    }
    workspace.refuses(1, "there is no run x", "the file that `belay plan -o` wrote", &["plan", "show", "x"]);
    workspace.refuses(1, "there is no run ../x", first, &["report", "../x"]);
    // If there is a run, the hint names it.
    let plan = story::plan();
    let run = belay_runner::StateDir::new(workspace.path("state")).run(&plan.id);
    run.create(&plan.to_yaml().unwrap(), &story::facts("v1.35.4+k3s1", 3)).unwrap();
    let said = workspace.belay(&["journal", "show", "x"]);
    assert!(said.code == 1 && said.err.contains(&format!("the last run here is {}", plan.id)), "{}", said.err);
    assert!(said.err.contains("belay report --list"), "{}", said.err);
}

#[test]
fn the_list_of_runs_includes_those_that_cannot_be_read() {
    let workspace = Workspace::new();
    let none = workspace.belay(&["report", "--list"]);
    assert!(none.code == 0 && none.out.contains("There are no runs on this machine"), "{}{}", none.out, none.err);
    assert_eq!(workspace.belay(&["report", "--list", "--output", "json"]).out, "[]\n");

    let state = belay_runner::StateDir::new(workspace.path("state"));
    let facts = story::facts("v1.35.4+k3s1", 3);
    let story = story::kubelet_no();
    let mut journal = state.run(&story.plan.id).create(&story.plan.to_yaml().unwrap(), &facts).unwrap();
    story.records.iter().for_each(|record| journal.append(record).map(drop).unwrap());
    let begun = story::within_a_minor();
    let held = state.run(&begun.id).create(&begun.to_yaml().unwrap(), &facts).unwrap();
    drop(state.run("2026-11-25-0002").create("no plan", &facts).unwrap());

    let said = workspace.belay(&["report", "--list"]);
    let lines: Vec<&str> = said.out.lines().collect();
    assert_eq!((said.code, lines.len()), (0, 4), "{}{}", said.out, said.err);
    for (line, parts) in lines.iter().zip([
        [story.plan.id.as_str(), "2026-11-23 16:40:02 UTC", "rolled back", "v1.35.4+k3s1 → v1.36.3+k3s1 on n1"],
        [begun.id.as_str(), "no records yet", "running", "v1.35.4+k3s1 → v1.35.5+k3s1 on n1"],
        ["2026-11-25-0002", "no records yet", "cannot be read", "the plan of run"],
    ]) {
        assert!(parts.iter().all(|part| line.contains(part)), "{line}");
    }
    drop(held);
    let lock = state.run(&begun.id).path().join("journal.lock");
    // Another start time: the process with this number is a later one.
    let gone = fs::read_to_string(&lock).unwrap().replace("\"started\":", "\"started\":1");
    fs::write(&lock, gone).unwrap();
    let model: Value = serde_json::from_str(&workspace.belay(&["report", "--list", "--output", "json"]).out).unwrap();
    assert_eq!((&model[0]["result"], &model[0]["about"]["to"]), (&json!("restored"), &json!("v1.36.3+k3s1")));
    assert_eq!((&model[1]["result"], &model[2]["result"]), (&json!("left"), &json!("unreadable")));
    assert_eq!(workspace.belay(&["report", "--list", "x"]).code, 2);
}

#[test]
fn refuses_to_accept_a_rule_that_cannot_be_accepted() {
    let workspace = Workspace::new();
    let openrc = workspace.facts(|facts| facts["nodes"][0]["init"] = json!("openrc-init"));
    let accept = ["check", "--facts", &openrc, "--accept", "belay-init-not-systemd=it is fine@2999-12-31"];
    workspace.refuses(2, "belay-init-not-systemd cannot be accepted", "belay explain belay-init-not-systemd", &accept);
}

/// Regression: these errors gave a reason, but did not say what to type next.
#[test]
fn errors_about_files_and_times_say_what_to_type_next() {
    let workspace = Workspace::new();
    let facts = workspace.facts(|_| ());
    let plan = ["plan", "--to", "v1.36.3+k3s1", "-o", "/nope/p.yaml"];
    workspace.refuses(
        1,
        "could not write the plan to /nope/p.yaml: there is no directory /nope",
        "-o plan.yaml",
        &plan,
    );
    workspace.refuses(1, "could not write man pages to /proc/x", "belay man ./man", &["man", "/proc/x"]);
    let update = ["knowledge", "update", "--from", "/nope"];
    workspace.refuses(1, "could not read /nope", "belay knowledge update --bundle FILE|URL", &update);
    let save = ["check", "--facts", &facts, "--save-facts", "/nope/facts.json"];
    workspace.refuses(1, "could not write the facts to /nope/facts.json", "an existing directory", &save);
    for verb in ["rollback", "restore"] {
        let said = workspace.belay(&[verb, "x", "--discard-writes-since", "yesterday"]);
        assert!(said.code == 2 && said.err.contains("such as 2026-11-23T16:40:02Z"), "{}", said.err);
        assert!(said.err.contains("without this option to see the writes that would be discarded"), "{}", said.err);
    }
    assert!(workspace.belay(&["apply", "--help"]).out.contains("Apply a reviewed plan"));
}

#[test]
fn refuses_inventories_that_it_cannot_read_and_names_the_line() {
    let workspace = Workspace::new();
    let next = "--host NODE=[USER@]HOST";
    for (name, content, reason) in [
        ("hosts.ini", "[agent]\nn2 ansible_host = 192.0.2.2\n", "hosts.ini: line 2: after the host n2, expected"),
        ("hosts.yml", "agent:\n\thosts:\n", "hosts.yml: line 2: the line is indented with a tab"),
        ("empty", "# nothing yet\n", "empty: the inventory has no hosts"),
    ] {
        let file = workspace.write(name, content);
        workspace.refuses(1, reason, next, &["check", "--inventory", &file]);
        workspace.refuses(1, reason, next, &["plan", "--to", "v1.36.3+k3s1", "--inventory", &file]);
    }
    workspace.refuses(1, "could not read the inventory from none", next, &["check", "--inventory", "none"]);
    let twice = ["check", "--host", "n2=a", "--host", "n2=b"];
    workspace.refuses(2, "--host specifies two addresses for n2: a and b", "--host n2=a", &twice);
}

#[test]
fn wrong_command_lines_end_with_exit_code_2() {
    let workspace = Workspace::new();
    let facts = workspace.facts(|_| ());
    for args in [
        ["upgrade"].as_slice(),
        &["nonsense"],
        &["apply"],
        &["check", "--fail-on", "always"],
        &["check", "--facts", &facts, "--accept", "belay-disk-space"],
        &["check", "--facts", &facts, "--accept", "no-such-rule=why@2099-01-01"],
        &["check", "--facts", &facts, "--accept", "belay-disk-space=why@2020-01-01"],
        &["check", "--facts", &facts, "--ssh-config", "none"],
        &["check", "--host", "n2"],
        &["check", "--host", "=pi@n2"],
        &["check", "--host", "n2=-oProxyCommand=x"],
        &["upgrade", "--to", "v1.36.3+k3s1", "--host", "n2=n2:ssh"],
        &["check", "--without"],
        // Saved facts have no nodes to log in to.
        &["check", "--facts", &facts, "--without", "n2"],
    ] {
        let said = workspace.belay(args);
        assert!(said.code == 2 && !said.err.is_empty(), "belay {args:?}: {} {}", said.code, said.err);
        assert!(!workspace.path("state").exists());
    }
}
