//! Tells whether anything has changed that a stage depends on.

use std::hash::{DefaultHasher, Hash, Hasher as _};
use std::path::Path;
use std::process::Command;

use crate::stage::{Stage, When};

/// The files of the clone with a hash of each, and the variables that change what a test does.
#[derive(Debug, Default)]
pub struct Inputs {
    pub files: Vec<(String, u64)>,
    pub variables: Vec<(String, String)>,
}

impl Inputs {
    /// Files that are not committed yet count too. Outside a clone of Git, there is no list of files.
    pub fn read(root: &Path) -> Option<Self> {
        let listed = git(root, &["ls-files", "-z", "--cached", "--others", "--exclude-standard"])?;
        let hashed = |path: &str| Some((path.to_owned(), hash(&std::fs::read(root.join(path)).ok()?)));
        let mut files: Vec<_> = listed.split('\0').filter_map(hashed).collect();
        files.sort();
        let counts =
            |name: &str| name.starts_with("BELAY_LAB_") && !["BELAY_LAB_SAMPLE", "BELAY_LAB_KEEP"].contains(&name);
        let all = std::env::vars_os().filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()));
        let mut variables: Vec<_> = all.filter(|(name, _)| counts(name)).collect();
        variables.sort();
        Some(Self { files, variables })
    }

    /// Covers the stage's command and files, and those of its builds. The seed is left out, because every commit has another.
    pub fn fingerprint(&self, stage: &Stage, table: &[Stage]) -> u64 {
        let is_read = |path: &str| path == "dev" || stage.reads.iter().any(|begin| path.starts_with(begin));
        let is_build = stage.when == When::Needed;
        let files: Vec<_> =
            self.files.iter().filter(|(path, _)| is_read(path) && !(is_build && is_test(path))).collect();
        let builds = table.iter().filter(|it| stage.needs.contains(&it.name.as_str()));
        let builds: Vec<u64> = builds.map(|build| self.fingerprint(build, table)).collect();
        hash(&(&stage.command, files, builds, &self.variables))
    }
}

/// No program is made of these files.
fn is_test(path: &str) -> bool {
    path.ends_with("_test.go") || (path.contains("/tests/") && Path::new(path).extension().is_some_and(|it| it == "rs"))
}

/// The commit, with `-dirty` if the clone differs from it.
pub fn commit(root: &Path) -> String {
    git(root, &["describe", "--always", "--dirty", "--exclude=*"])
        .map_or("unknown".to_owned(), |it| it.trim().to_owned())
}

fn git(root: &Path, arguments: &[&str]) -> Option<String> {
    let output = Command::new("git").args(arguments).current_dir(root).output().ok()?;
    output.status.success().then(|| String::from_utf8_lossy(&output.stdout).into_owned())
}

/// Another version of Rust may hash differently. All stages then run again, as they should.
pub fn hash(value: &impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_change_reaches_the_stages_that_read_the_file_or_its_build() {
        let table = crate::table::stages(&crate::lab::tests(&crate::root()).unwrap());
        let stages = ["rust", "all-kills", "TestMatrix", "TestTutorial", "TestNodeIsAMachine"];
        for (path, stale) in [
            ("core/plan/src/lib.rs", "rust all-kills TestMatrix TestTutorial"),
            ("Cargo.lock", "rust all-kills TestMatrix TestTutorial"),
            ("lab/k3s-imitation/server/run.go", "rust TestMatrix TestTutorial TestNodeIsAMachine"),
            ("docs/manual/tutorial.md", "rust TestMatrix TestTutorial TestNodeIsAMachine"),
            ("lab/e2e/tests/drain_test.go", "rust TestMatrix TestTutorial TestNodeIsAMachine"),
            ("lab/e2e/labtest/sample_test.go", "rust"),
            ("edge/sim/tests/clusters/main.rs", "rust"),
            ("lab/e2e/node/boot.go", &stages.join(" ")),
            ("docs/reliability.md", "rust"),
            ("dev", &stages.join(" ")),
        ] {
            let with = |content, name: &str| {
                let inputs = Inputs { files: vec![(path.to_owned(), content)], ..Inputs::default() };
                inputs.fingerprint(table.iter().find(|it| it.name == name).unwrap(), &table)
            };
            let changed: Vec<&str> = stages.into_iter().filter(|name| with(1, name) != with(2, name)).collect();
            assert_eq!(changed.join(" "), stale, "{path}");
        }
    }

    #[test]
    fn a_stage_that_builds_its_own_tests_reads_them() {
        let table = crate::table::stages(&[]);
        for (name, path) in
            [("virtual-machine", "lab/e2e/vm/tests/a_test.go"), ("cluster-simulation", "edge/sim/tests/a.rs")]
        {
            let stage = table.iter().find(|it| it.name == name).unwrap();
            let with = |content| {
                Inputs { files: vec![(path.to_owned(), content)], ..Inputs::default() }.fingerprint(stage, &table)
            };
            assert_ne!(with(1), with(2), "{name}");
        }
    }
}
