//! The lines that people read.

use std::time::Duration;

use crate::results::{Record, Standing};
use crate::run::Outcome;
use crate::stage::Stage;
use crate::verdict::{Tally, Verdict};

/// How much of a failed stage's log is shown.
const LAST_LINES: usize = 60;

pub fn time(took: Duration) -> String {
    format!("{}:{:02}", took.as_secs() / 60, took.as_secs() % 60)
}

pub fn row(outcome: &Outcome) -> String {
    let verdict = match outcome.verdict {
        Verdict::Passed => "ok",
        Verdict::PassedBefore => "was ok",
        Verdict::Failed => "FAILED",
        Verdict::RanNoTest => "NO TEST",
        Verdict::NotRun => "not run",
    };
    let tally = if outcome.tally == Tally::default() { String::new() } else { outcome.tally.to_string() };
    format!("{verdict:<7} {:>6}  {:<24} {tally}", time(outcome.took), outcome.name).trim_end().to_owned()
}

pub fn end_of_log(outcome: &Outcome) -> String {
    let log = std::fs::read(&outcome.log).unwrap_or_default();
    let log = String::from_utf8_lossy(&log);
    let lines: Vec<&str> = log.lines().collect();
    let (earlier, last) = lines.split_at(lines.len().saturating_sub(LAST_LINES));
    // Cargo goes on with other test programs after one has failed.
    let failures = earlier.iter().filter(|line| line.contains("FAIL") || line.contains("panicked at")).take(LAST_LINES);
    let shown: String = failures.chain(last).map(|line| format!("  | {line}\n")).collect();
    format!("{shown}  The whole log is {}", outcome.log.display())
}

/// Each stage's time, the commands that repeat what failed, and last the line that CI reads.
pub fn summary(outcomes: &[Outcome], took: Duration, repeat: &str) -> String {
    let mut lines = vec![format!("\nAll stages took {}:", time(took))];
    lines.extend(outcomes.iter().map(row));
    let failed = outcomes.iter().filter(|outcome| outcome.tally.failed > 0);
    lines.extend(failed.map(|outcome| format!("To repeat it: {repeat} '{}'", outcome.name)));
    let sum = |of: fn(&Tally) -> u64| outcomes.iter().map(|outcome| of(&outcome.tally)).sum();
    lines.push(
        Tally { passed: sum(|it| it.passed), failed: sum(|it| it.failed), skipped: sum(|it| it.skipped) }.to_string(),
    );
    lines.join("\n")
}

/// A line for each stage that is not green, the red ones first, and the totals.
pub fn status(standings: &[(Stage, Standing, Option<Record>)], option: &str) -> String {
    let words = [
        (Standing::Red, "red"),
        (Standing::NeverRun, "never run"),
        (Standing::Stale, "stale"),
        (Standing::Green, "green"),
    ];
    let (mut lines, mut totals) = (Vec::new(), Vec::new());
    for (standing, word) in words {
        let these = || standings.iter().filter(|it| it.1 == standing);
        totals.push(format!("{} {word}", these().count()));
        lines.extend(these().filter(|_| standing != Standing::Green).map(|(stage, _, record)| match record {
            Some(it) => format!("{word:<9} {:<48} {:>6} at {}, seed {}", stage.name, time(it.took), it.commit, it.seed),
            None => format!("{word:<9} {}", stage.name),
        }));
    }
    let next = if lines.is_empty() { String::new() } else { format!(". Next: ./dev test {option}") };
    lines.push(totals.join(", ") + &next);
    lines.join("\n")
}
