use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::os::unix::process::CommandExt as _;
use std::process::Command;

use belay_checks::Knowledge;

use super::*;

/// From words such as `Name` and `Name=true`, which is locked.
fn gates(words: &str) -> Gates {
    let entry = |word: &str| {
        let (name, lock) = word.split_once('=').map_or((word, None), |(name, value)| (name, Some(value)));
        let last = format!("{{default: {}, lockToDefault: {}}}", lock.unwrap_or("true"), lock.is_some());
        format!(
            "- name: {name}\n  versionedSpecs: [{{default: false, lockToDefault: false, version: '1.2'}}, {last}]\n"
        )
    };
    let list = words.split(' ').map(entry).collect::<Vec<_>>().concat();
    read_list(&list, "\tConstant featuregate.Feature = \"Value\"\n").unwrap()
}

#[test]
fn a_gate_is_gone_after_its_last_list_and_locked_since_its_last_change() {
    let lists = ["Old=true Constant Back Freed=true Off", "Value Freed Off=false New", "Value Back Freed Off=false"];
    let mut minors: BTreeMap<u32, Gates> = (32..).zip(lists.map(gates)).collect();
    let expected = r#"gate = [{gone = 33, names = ["Old"]}, {gone = 34, names = ["New"]}]
        locked = [{since = 32, value = true, names = ["Old"]}, {since = 33, value = false, names = ["Off"]}]"#;
    assert_eq!(table(&minors).unwrap().parse::<toml::Table>().unwrap(), expected.parse().unwrap());
    minors.remove(&33);
    assert!(table(&minors).unwrap_err().contains("not complete"));
}

fn output(command: &mut Command) -> String {
    let output = command.output().unwrap();
    String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned()
}

/// `BELAY_GATES` is the number of cases of each kind, or `all`.
fn sample(mut settings: Vec<String>) -> Vec<String> {
    settings.sort_by_key(|setting| {
        let mut hasher = DefaultHasher::new();
        (std::env::var("BELAY_SEED").ok(), setting).hash(&mut hasher);
        hasher.finish()
    });
    settings.truncate(std::env::var("BELAY_GATES").unwrap().parse().unwrap_or(usize::MAX));
    assert!(!settings.is_empty());
    settings
}

#[test]
#[ignore = "needs the lab's releases; run: ./dev test feature-gates"]
fn the_api_server_refuses_exactly_the_feature_gates_of_the_table() {
    for (minor, tag) in [(35, "v1.35.4+k3s1"), (36, "v1.36.3+k3s1")] {
        let (dir, known) = (tempfile::tempdir().unwrap(), Knowledge::embedded().unwrap().removed.in_minor(minor));
        let wrapper = format!("{}/releases/{tag}/k3s", std::env::var("BELAY_CACHE").unwrap());
        output(Command::new(wrapper).args(["kubectl", "version", "--client"]).env("K3S_DATA_DIR", dir.path()));
        let module =
            format!("list -C ../lab/k3s-imitation -modfile=v1.{minor}/deps.mod -m -f {{{{.Dir}}}} k8s.io/kubernetes");
        let source = output(Command::new("go").args(module.split(' ')));
        let read = |file| fs::read_to_string(Path::new(source.trim()).join(file)).unwrap();
        let list = read("test/compatibility_lifecycle/reference/versioned_feature_list.yaml");
        let listed = read_list(&list, &read("pkg/features/kube_features.go")).unwrap();

        let gone: Vec<String> = known.gates.iter().map(|gate| format!("{}=true", gate.name)).collect();
        let locked: Vec<String> = known.locked.iter().map(|gate| format!("{}={}", gate.name, !gate.value)).collect();
        let others = listed.keys().flat_map(|name| [format!("{name}=true"), format!("{name}=false")]);
        let others = others.filter(|setting| !gone.contains(setting) && !locked.contains(setting)).collect();
        let refusals = ["unrecognized feature gate", "feature is locked to"];
        for (settings, expected) in [(gone, Some(refusals[0])), (locked, Some(refusals[1])), (others, None)] {
            let settings = sample(settings);
            for setting in &settings {
                // Without etcd it ends right after it has checked its options.
                let mut server = Command::new(dir.path().join("data/current/bin/k3s"));
                server
                    .arg0("kube-apiserver")
                    .arg(format!("--feature-gates={setting}"))
                    .arg("--cert-dir")
                    .arg(dir.path());
                let said = output(&mut server);
                assert!(said.contains("Error") || said.contains("command failed"), "{tag} {setting}: {said}");
                assert_eq!(refusals.into_iter().find(|it| said.contains(it)), expected, "{tag} {setting}: {said}");
            }
            crate::say(&format!("{tag}: {} settings, {}", settings.len(), expected.unwrap_or("not refused")));
        }
    }
}
