//! The stages that run tests on lab nodes (`lab/e2e/tests`).

use std::path::Path;

use crate::stage::{Lane, Proof, Stage, When};

/// The scenarios, each with its test. The longest come first, so that all end at about the same time. The last two need the
/// machine for themselves, which takes too long before a commit, so `.ci/run` names them.
const SCENARIOS: [(When, &str, &str); 8] = [
    (When::Quick, "upgrade", "TestMatrix/sqlite_local/good/rollback_after_the_commit"),
    (When::Quick, "rehearsal", "TestRehearsal"),
    (When::Quick, "power-cut", "TestPowerCutInAPutBack"),
    (When::Quick, "policy", "TestPolicyFile"),
    (When::Quick, "way-back", "TestMatrix/sqlite_local/dies-after,_from_refuses-newer"),
    (When::Quick, "etcd-over-ssh", "TestMatrix/etcd_ssh/empty-datastore"),
    (When::Named, "add-ons", "TestSlowLine"),
    (When::Named, "three-servers", "TestServersWithChangedCharts/upgrade_1"),
];

/// How the names of tests begin that need the machine for themselves, because their visitor must not lose one question.
const ALONE: [&str; 3] = ["TestServersWithChangedCharts", "TestSlowLine", "TestDNSKeepsAnswering"];

/// The same for tests with several servers, besides those that ask for `Servers:`. One of them runs at a time.
const SERVERS: [&str; 2] = ["TestServer", "TestBadReleaseOnAServer"];

/// The same for tests with several nodes, besides those that ask for `Agents:`.
const HEAVY: [&str; 4] = ["TestCluster", "TestBadReleaseOnTheFirstAgent", "TestRings", "TestDrain"];

/// The files whose tests try the lab and its K3s, and run no Belay.
const WITHOUT_BELAY: [&str; 9] =
    ["agents", "bad", "etcd", "etcdrestore", "k3s", "k3srestore", "layout", "nodes", "servers"];

/// The source of the tests, and the files that they install on nodes or take commands from.
const READ_BY_TESTS: [&str; 9] = [
    "lab/e2e/tests/",
    "install.sh",
    "ansible/",
    "extras/",
    "hooks/",
    "docs/auto/",
    "docs/manual/",
    "docs/monitoring/",
    "docs/rbac/",
];

/// A test function.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Test {
    name: String,
    /// Without `_test.go`.
    file: String,
    source: String,
}

/// The builds that only some tests need.
const ALSO_NEEDED: [(&str, &[&str]); 12] = [
    ("lab", &["TestDemoFallsBack"]),
    ("root-with-databases", &["TestDatabaseInTrouble", "TestServersOnADatabase", "TestServersRestoreADatabase"]),
    ("released-encrypting", &["TestBegunByAReleaseInACluster"]),
    ("root-of-debian-13", &["TestInstalledPackage", "TestRehearsal"]),
    ("released-for-clusters", &["TestBegunByAReleaseInACluster"]),
    ("ansible", &["TestAnsible", "TestAnsibleWithAnAgent"]),
    ("monitoring", &["TestAlertRules", "TestAlertsInARun", "TestBackupsInS3", "TestPrometheus"]),
    ("package-under-test", &["TestInstalledPackage"]),
    ("cargo-install", &["TestInstalledByCargo"]),
    ("releases-of-1.33", &["TestAlongTheMinors", "TestBadReleaseOverAnotherMinorOfEtcd", "TestSeveralMinors"]),
    ("releases-of-1.34", &["TestAlongTheMinors", "TestSeveralMinors"]),
    (
        "releases-of-1.37",
        &[
            "TestAlongTheMinors",
            "TestBadReleaseOnAServer",
            "TestBadReleaseOverAnotherMinorOfEtcd",
            "TestPolicyClimbs",
            "TestServersUpgrade",
            "TestSeveralMinors",
        ],
    ),
];

/// The scenarios upgrade within one minor version, so that one build of Kubernetes is enough. They run beside the compilers, so
/// only two at once.
pub fn scenarios(tests: &[Test]) -> Vec<Stage> {
    let within_a_minor = r#"[ -n "${BELAY_LAB_RELEASES:-}" ] || export BELAY_LAB_FROM=v1.36.2+k3s1; "#;
    let scenario = |(when, name, row): (When, &str, &str)| {
        let mut stage = subtest(&stage(tests.iter().find(|it| row.split('/').next() == Some(&it.name))?), row);
        stage.command.insert_str(0, within_a_minor);
        let weight = if stage.lane == Lane::Lab { stage.lane.width() / 2 } else { stage.weight };
        Some(Stage { when, name: name.to_owned(), weight, ..stage })
    };
    SCENARIOS.into_iter().filter_map(scenario).collect()
}

/// A test across a minor version.
pub fn whole_test(test: &Test) -> Stage {
    stage(test).after(&["releases-of-two-minors"])
}

/// One row of a test. A sample might not have it.
pub fn subtest(whole: &Stage, row: &str) -> Stage {
    let command = format!("unset BELAY_LAB_SAMPLE; {}", command(row));
    Stage { name: row.to_owned(), proof: Proof::Named(row.to_owned()), command, ..whole.clone() }
}

fn stage(Test { name, file, source }: &Test) -> Stage {
    let is_among = |names: &[&str]| names.iter().any(|begin| name.starts_with(begin));
    let (lane, weight) = if is_among(&ALONE) {
        (Lane::Alone, if is_among(&SERVERS) { Lane::Alone.width() } else { 1 })
    } else if is_among(&SERVERS) || source.contains("Servers: ") {
        (Lane::Lab, 20)
    } else if is_among(&HEAVY) || source.contains("Agents: ") {
        (Lane::Lab, 6)
    } else {
        (Lane::Lab, Lane::ONE_NODE)
    };
    let stage = Stage { weight, ..Stage::new(When::All, name, lane, Proof::Named(name.clone()), &command(name)) };
    let stage =
        stage.reading(&READ_BY_TESTS).after(if WITHOUT_BELAY.contains(&file.as_str()) { &[] } else { &["programs"] });
    let more = ALSO_NEEDED.iter().filter(|(_, tests)| tests.contains(&name.as_str())).map(|(need, _)| *need);
    stage.after(&["root", "releases", "lab-tests"]).after(&more.collect::<Vec<_>>())
}

fn command(test: &str) -> String {
    let pattern: Vec<String> = test.split('/').map(|part| format!(r"^\Q{}\E$", part.replace('\'', r"'\''"))).collect();
    format!(
        r#"cd lab/e2e/tests; exec "$BIN/lab-tests" -test.v -test.parallel 1 -test.timeout 3h -test.run '{}'"#,
        pattern.join("/")
    )
}

/// Reads all tests from their source, so that a new one is a stage at once.
pub fn tests(root: &Path) -> Result<Vec<Test>, String> {
    let folder = root.join("lab/e2e/tests");
    let unread = |error: std::io::Error| format!("could not read {}: {error}", folder.display());
    let mut tests = Vec::new();
    for entry in std::fs::read_dir(&folder).map_err(unread)? {
        let entry = entry.map_err(unread)?;
        if let Some(file) = entry.file_name().to_string_lossy().strip_suffix("_test.go") {
            let test = |source: &str| {
                let (name, _) = source.split_once('(').filter(|it| it.0.starts_with("Test") && it.0 != "TestMain")?;
                Some(Test { name: name.to_owned(), file: file.to_owned(), source: source.to_owned() })
            };
            tests.extend(std::fs::read_to_string(entry.path()).map_err(unread)?.split("\nfunc ").filter_map(test));
        }
    }
    tests.sort();
    Ok(tests)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_test_that_a_table_names_exists() {
        let names: Vec<String> = tests(&crate::root()).unwrap().into_iter().map(|it| it.name).collect();
        let named = ALSO_NEEDED.iter().flat_map(|(_, tests)| *tests).chain(SCENARIOS.iter().map(|(.., test)| test));
        for test in named {
            assert!(names.iter().any(|name| test.split('/').next() == Some(name)), "{test}");
        }
        assert!(!names.contains(&"TestMain".to_owned()));
    }

    #[test]
    fn ci_names_the_scenarios_that_the_default_leaves_out() {
        let named: Vec<&str> = SCENARIOS.iter().filter(|it| it.0 == When::Named).map(|it| it.1).collect();
        let ci = std::fs::read_to_string(crate::root().join(".ci/run")).unwrap();
        assert!(ci.lines().any(|line| line.ends_with(&format!("./dev test {}", named.join(" ")))), "{ci}");
    }

    #[test]
    fn the_tests_of_the_lab_itself_run_no_belay() {
        for file in WITHOUT_BELAY {
            let text = std::fs::read_to_string(crate::root().join(format!("lab/e2e/tests/{file}_test.go"))).unwrap();
            assert!(!["e2e/belay\"", "Box", "newUnattended"].iter().any(|word| text.contains(word)), "{file}");
        }
    }

    #[test]
    fn every_test_function_is_found() {
        let files = std::fs::read_dir(crate::root().join("lab/e2e/tests")).unwrap();
        let texts = files.filter_map(|file| std::fs::read_to_string(file.unwrap().path()).ok());
        let with_main: usize = texts.map(|text| text.matches("\nfunc Test").count()).sum();
        assert_eq!(tests(&crate::root()).unwrap().len(), with_main - 1);
    }
}
