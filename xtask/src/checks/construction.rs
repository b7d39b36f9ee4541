//! Lists known failures that need no rule, each with the test that proves why.

use std::fs;
use std::path::Path;

/// A failure that needs no rule, because Belay cannot cause it or refuses such clusters altogether. A test proves it.
pub struct Prevented {
    pub case: &'static str,
    pub how: &'static str,
    pub file: &'static str,
    pub test: &'static str,
}

pub const PREVENTED: [Prevented; 8] = [
    Prevented {
        case: "a download that does not match the release",
        how: "Belay finds the checksum by the exact file name, and never keeps or runs a file that does not match it",
        file: "edge/releases/src/release.rs",
        test: "what_is_not_what_its_sum_says_never_enters_the_cache",
    },
    Prevented {
        case: "a binary that is overwritten while it runs",
        how: "Belay exchanges file names and never writes into the running file, and every step can be repeated",
        file: "edge/helper/src/tests/exchange.rs",
        test: "a_swap_exchanges_names_and_never_writes_into_the_file_that_runs",
    },
    Prevented {
        case: "a truncated binary",
        how: "Belay reads the file back from disk, and verifies its length and hash",
        file: "edge/helper/src/tests/stage.rs",
        test: "truncated_endless_and_mislabelled_artifacts_are_refused_and_leave_nothing",
    },
    Prevented {
        case: "a backup without its token",
        how: "a backup contains the token, and its verification record shows whether the token decrypts the cluster's keys",
        file: "edge/helper/src/tests/backup.rs",
        test: "a_receipt_says_decrypts_only_where_the_saved_token_opens_the_cluster_keys",
    },
    Prevented {
        case: "a datastore that a restore has removed",
        how: "no step removes a datastore: Belay exchanges the two states of a server and keeps the replaced one",
        file: "edge/helper/src/tests/restore.rs",
        test: "a_restore_is_put_back_to_the_present_exactly",
    },
    Prevented {
        case: "a K3s script that removes volumes",
        how: "Belay runs no K3s scripts, and removes only files that it created",
        file: "xtask/src/checks/construction.rs",
        test: "the_product_starts_no_script_of_k3s_and_no_kubectl",
    },
    Prevented {
        case: "a version in the wrong notation",
        how: "all versions use a single type, which is converted wherever another notation is needed",
        file: "core/facts/src/version.rs",
        test: "a_tag_reads_back_as_itself",
    },
    Prevented {
        case: "a drain that hangs",
        how: "Belay drains only on request, through the API and with a timeout; it runs kubectl only to make a new version extract its files",
        file: "xtask/src/checks/construction.rs",
        test: "the_product_starts_no_script_of_k3s_and_no_kubectl",
    },
];

/// Returns the table for `docs/risks.md`.
///
/// # Errors
/// If one of the tests does not exist.
pub fn markdown() -> Result<String, String> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let missing = missing_tests(&PREVENTED, |file| fs::read_to_string(root.join(file)).unwrap_or_default());
    if !missing.is_empty() {
        return Err(missing.join("\n"));
    }
    let rows = PREVENTED
        .iter()
        .map(|Prevented { case, how, file, test }| format!("| {case} | {how} | [`{test}`](../{file}) |\n"));
    Ok(format!("| failure | why it needs no rule | test |\n|---|---|---|\n{}", rows.collect::<String>()))
}

/// Returns one line for each missing test.
fn missing_tests(prevented: &[Prevented], read: impl Fn(&str) -> String) -> Vec<String> {
    let missing = prevented.iter().filter(|one| !has_test(&read(one.file), one.test));
    missing.map(|one| format!("{}: {} has no test `{}`", one.case, one.file, one.test)).collect()
}

/// Whether the text has a test function of this name that is not ignored.
fn has_test(text: &str, name: &str) -> bool {
    let lines: Vec<&str> = text.lines().collect();
    let at = lines
        .iter()
        .position(|line| line.trim_start().trim_start_matches("async ").starts_with(&format!("fn {name}(")));
    let before = at.and_then(|at| lines.get(at.saturating_sub(4)..at)).unwrap_or_default();
    before.iter().any(|line| line.contains("#[test]") || line.contains("#[tokio::test"))
        && !before.iter().any(|l| l.contains("#[ignore"))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::path::PathBuf;

    use super::*;

    #[test]
    fn a_missing_or_ignored_test_is_named() {
        let one = [Prevented { case: "a loss", how: "so", file: "a.rs", test: "it_holds" }];
        let with = |text: &str| missing_tests(&one, |_| text.to_owned());
        assert_eq!(with("#[test]\nfn it_holds() {}\n"), [""; 0]);
        assert_eq!(with("#[tokio::test]\n    async fn it_holds() {}\n"), [""; 0]);
        for text in
            ["", "fn it_holds() {}\n", "#[test]\nfn it_holds_no_more() {}\n", "#[test]\n#[ignore]\nfn it_holds() {}\n"]
        {
            assert_eq!(with(text), ["a loss: a.rs has no test `it_holds`"], "{text}");
        }
    }

    #[test]
    fn each_case_is_listed_once_and_has_its_test() {
        assert_eq!(std::collections::BTreeSet::from(PREVENTED.map(|it| it.case)).len(), PREVENTED.len());
        assert!(markdown().is_ok(), "{:?}", markdown());
    }

    /// Collects the source files of the product, without tests and examples.
    fn sources(dir: &Path, found: &mut Vec<PathBuf>) {
        for entry in fs::read_dir(dir).unwrap().map(Result::unwrap) {
            let path = entry.path();
            if path.is_dir() && path.file_name().is_some_and(|name| name != "tests" && name != "examples") {
                sources(&path, found);
            } else if path.extension().is_some_and(|end| end == "rs") && !path.ends_with("tests.rs") {
                found.push(path);
            }
        }
    }

    /// K3s' uninstall script has removed a user's data, and `kubectl drain` has lost a flag that scripts used. Belay
    /// starts only K3s itself, programs of systemd, and its own helper. This test fails if a new program is added.
    #[test]
    fn the_product_starts_no_script_of_k3s_and_no_kubectl() {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
        let mut files = Vec::new();
        for floor in ["core", "edge", "face"] {
            sources(&root.join(floor), &mut files);
        }
        files.retain(|file| !file.starts_with(root.join("edge/sim")));
        let mut started = BTreeSet::new();
        for file in &files {
            let text = fs::read_to_string(file).unwrap();
            let product = text.split("#[cfg(test)]\nmod tests").next().unwrap();
            for after in product.replace("clap::Command", "").split("Command::new(").skip(1) {
                started.insert(after.split(')').next().unwrap().to_owned());
            }
            for gone in ["k3s-killall", "k3s-uninstall", "k3s-agent-uninstall"] {
                let line = product.lines().find(|line| line.contains(gone) && !line.trim_start().starts_with("//"));
                assert_eq!(line, None, "{}", file.display());
            }
        }
        // These run on the coordinator: `ssh` tells what the user's own configuration says about a node, and `program` is that of
        // a check which the user wrote. `timedatectl` only tells a pass whether the clock is set. On a node, `getent` resolves the
        // name of an agent's server, and the installed K3s brings images. `timeout` runs `ansible-inventory` on the coordinator.
        // `ssh-keygen` signs an approval there, and verifies it on a node. For a planner, a server runs its own `belay`.
        // `systemd-run` starts the hooks that root has put on a node. `self.program` and `etcdctl` are the clients of external databases.
        // `curl` asks the embedded etcd. `restorecon` sets SELinux labels on a new machine.
        let known = [
            "\"ssh\"",
            "\"ssh-keygen\"",
            "\"systemctl\"",
            "\"systemd-run\"",
            "\"timedatectl\"",
            "\"timeout\"",
            "&path",
            "&places.journalctl",
            "&places.systemctl",
            "&places.timedatectl",
            "&resolved",
            "&restorecon",
            "&self.program",
            "belay",
            "binary",
            "curl",
            "etcdctl",
            "getent",
            // The credential plugin of a kubeconfig.
            "plugin",
            "program",
            "step.binary(",
        ];
        assert_eq!(
            started.iter().map(String::as_str).collect::<Vec<_>>(),
            known,
            "a program was added: does Belay run it on a node?"
        );
    }
}
