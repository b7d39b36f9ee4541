//! Judges a stage by its exit code and its output.

use crate::stage::Proof;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    Passed,
    /// An earlier call has passed with the same inputs.
    PassedBefore,
    Failed,
    /// The command succeeded, but the tests that it names are not there.
    RanNoTest,
    /// A build that it needs has not succeeded.
    NotRun,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Tally {
    pub passed: u64,
    pub failed: u64,
    pub skipped: u64,
}

impl std::fmt::Display for Tally {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} passed, {} failed", self.passed, self.failed)?;
        if self.skipped > 0 { write!(f, ", {} skipped", self.skipped) } else { Ok(()) }
    }
}

/// `code` is `None` after a signal.
pub fn judge(proof: &Proof, code: Option<i32>, log: &str) -> (Verdict, Tally) {
    let mut tally = count(log);
    if tally.failed > 0 || code != Some(0) {
        return (Verdict::Failed, Tally { failed: tally.failed.max(1), ..tally });
    }
    let has_run = match proof {
        Proof::Build | Proof::Check => true,
        Proof::Tests => tally.passed > 0,
        Proof::Schedules => log.lines().any(|line| number_before(line, "schedules") > 0),
        Proof::Named(test) => go_results(log).any(|(result, name)| {
            name == test || result == "SKIP" && test.strip_prefix(name).is_some_and(|rest| rest.starts_with('/'))
        }),
    };
    if !has_run {
        return (Verdict::RanNoTest, Tally { failed: 1, ..Tally::default() });
    }
    if matches!(proof, Proof::Check | Proof::Schedules) && tally.skipped == 0 {
        tally.passed = 1;
    }
    (Verdict::Passed, tally)
}

fn count(log: &str) -> Tally {
    let of_go = |wanted: &str| go_results(log).filter(|(result, _)| *result == wanted).count() as u64;
    let of_cargo = |word: &str| -> u64 {
        log.lines().filter(|line| line.starts_with("test result: ")).map(|line| number_before(line, word)).sum()
    };
    Tally {
        passed: of_go("PASS") + of_cargo("passed"),
        failed: of_go("FAIL") + of_cargo("failed"),
        skipped: of_go("SKIP"),
    }
}

/// Reads lines such as `--- PASS: TestMatrix/etcd_ssh (0.00s)`.
fn go_results(log: &str) -> impl Iterator<Item = (&str, &str)> {
    log.lines().filter_map(|line| {
        let (result, rest) = line.trim_start().strip_prefix("--- ")?.split_once(": ")?;
        Some((result, rest.split(' ').next()?))
    })
}

fn number_before(line: &str, word: &str) -> u64 {
    let words = || line.split([' ', ',', ';']);
    words().zip(words().skip(1)).find_map(|(number, next)| number.parse().ok().filter(|_| next == word)).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn judged(proof: Proof, code: i32, log: &str) -> (Verdict, String) {
        let (verdict, tally) = judge(&proof, Some(code), log);
        (verdict, tally.to_string())
    }

    #[test]
    fn a_stage_that_ran_no_test_fails() {
        let parent_only = "--- PASS: TestMatrix (0.00s)\n    --- PASS: TestMatrix/etcd (0.00s)\nPASS\n";
        for (proof, log) in [
            (Proof::Tests, "test result: ok. 0 passed; 0 failed; 3 ignored; 0 measured; 9 filtered out"),
            (Proof::Schedules, "0 schedules, seed 1, 0s"),
            (Proof::Named("TestMatrix/etcd_ssh".to_owned()), parent_only),
        ] {
            assert_eq!(judged(proof, 0, log), (Verdict::RanNoTest, "0 passed, 1 failed".to_owned()), "{log}");
        }
    }

    #[test]
    fn tests_of_cargo_and_go_are_added_up() {
        let log = "test result: ok. 12 passed; 0 failed; 2 ignored\n--- PASS: TestA (1s)\n    --- SKIP: TestA/b (0s)\n";
        assert_eq!(judged(Proof::Tests, 0, log), (Verdict::Passed, "13 passed, 0 failed, 1 skipped".to_owned()));
        assert_eq!(judged(Proof::Named("TestA/b/c".to_owned()), 0, log).0, Verdict::Passed);
        assert_eq!(
            judged(Proof::Schedules, 0, "15 schedules, seed 4"),
            (Verdict::Passed, "1 passed, 0 failed".to_owned())
        );
    }

    #[test]
    fn a_failure_counts_whatever_the_exit_code_says() {
        assert_eq!(judged(Proof::Build, 101, "error[E0425]"), (Verdict::Failed, "0 passed, 1 failed".to_owned()));
        assert_eq!(judged(Proof::Tests, 0, "--- PASS: TestA (1s)\n--- FAIL: TestB (1s)").0, Verdict::Failed);
        assert_eq!(judge(&Proof::Tests, None, "--- PASS: TestA (1s)").0, Verdict::Failed);
    }
}
