//! The stages that run tests on lab nodes (`lab/bench/tests`).

use std::path::Path;

use crate::stage::{Lane, Proof, Stage, When};

/// The scenarios, each with its test. The longest come first, so that all end at about the same time. The last two need the
/// machine for themselves, which takes too long before a commit, so `.ci/run` names them.
const SCENARIOS: [(When, &str, &str); 8] = [
    (When::Always, "upgrade", "TestMatrix/sqlite_local/good/rollback_after_the_commit"),
    (When::Always, "rehearsal", "TestRehearsal"),
    (When::Always, "power-cut", "TestPowerCutInAPutBack"),
    (When::Always, "policy", "TestPolicyFile"),
    (When::Always, "way-back", "TestMatrix/sqlite_local/dies-after,_from_refuses-newer"),
    (When::Always, "etcd-over-ssh", "TestMatrix/etcd_ssh/empty-datastore"),
    (When::Named, "add-ons", "TestSlowLine"),
    (When::Named, "three-servers", "TestServersWithChangedCharts/upgrade_1"),
];

/// How the names of tests begin that need the machine for themselves: those with several servers, and those whose visitor must
/// not lose one question.
const ALONE: [&str; 6] = [
    "TestServer",
    "TestBadReleaseOnAServer",
    "TestRestoreOfServers",
    "TestSlowLine",
    "TestImagesThat",
    "TestKillInTheExchange",
];

/// The builds that only some tests need.
const ALSO_NEEDED: [(&str, &[&str]); 7] = [
    ("root-of-debian-13", &["TestRehearsal"]),
    ("released-for-clusters", &["TestBegunByAReleaseInACluster"]),
    ("ansible", &["TestAnsible", "TestAnsibleWithAnAgent"]),
    ("monitoring", &["TestAlertRules", "TestPrometheus"]),
    ("packages", &["TestInstalledPackage"]),
    ("cargo-install", &["TestInstalledByCargo"]),
    (
        "releases-of-all-minors",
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

/// The scenarios upgrade within one minor version, so that one build of Kubernetes is enough.
pub fn scenarios() -> Vec<Stage> {
    let within_a_minor = r#"[ -n "${BELAY_LAB_RELEASES:-}" ] || export BELAY_LAB_FROM=v1.36.2+k3s1; "#;
    let scenario = |(when, name, test): (When, &str, &str)| {
        let mut stage = stage(when, name, test);
        stage.command.insert_str(0, within_a_minor);
        stage
    };
    SCENARIOS.into_iter().map(scenario).collect()
}

/// A test, or one of its subtests, across a minor version.
pub fn whole_test(test: &str) -> Stage {
    stage(When::All, test, test).after(&["releases-of-two-minors"])
}

fn stage(when: When, name: &str, test: &str) -> Stage {
    let lane = if ALONE.iter().any(|begin| test.starts_with(begin)) { Lane::Alone } else { Lane::Lab };
    let pattern: Vec<String> = test.split('/').map(|part| format!(r"^\Q{}\E$", part.replace('\'', r"'\''"))).collect();
    let command = format!(
        r#"cd lab/bench/tests; exec "$BIN/lab-tests" -test.v -test.parallel 1 -test.timeout 3h -test.run '{}'"#,
        pattern.join("/")
    );
    let function = test.split('/').next().unwrap_or(test);
    let more = ALSO_NEEDED.iter().filter(|(_, tests)| tests.contains(&function)).map(|(need, _)| *need);
    Stage::new(when, name, lane, Proof::Named(test.to_owned()), &command)
        .after(&["programs", "root", "releases", "lab-tests"])
        .after(&more.collect::<Vec<_>>())
}

/// Reads the names of all tests from their source, so that a new one is a stage at once.
pub fn test_names(root: &Path) -> Result<Vec<String>, String> {
    let folder = root.join("lab/bench/tests");
    let unread = |error: std::io::Error| format!("could not read {}: {error}", folder.display());
    let mut names = Vec::new();
    for entry in std::fs::read_dir(&folder).map_err(unread)? {
        let path = entry.map_err(unread)?.path();
        if path.to_string_lossy().ends_with("_test.go") {
            let source = std::fs::read_to_string(path).map_err(unread)?;
            let functions = source.lines().filter_map(|line| line.strip_prefix("func ")?.split_once('('));
            let tests = functions.filter(|(name, rest)| name.starts_with("Test") && rest.contains("*testing.T"));
            names.extend(tests.map(|(name, _)| name.to_owned()));
        }
    }
    names.sort();
    Ok(names)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_test_that_a_table_names_exists() {
        let names = test_names(&crate::root()).unwrap();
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
        assert!(ci.lines().any(|line| line.trim() == format!("./dev test {}", named.join(" "))), "{ci}");
    }
}
