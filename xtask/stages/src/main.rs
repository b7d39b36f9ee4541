//! Runs the stages of `table.rs`. `./dev` calls it, and sets its variables.

#![expect(clippy::print_stdout, clippy::print_stderr, reason = "this program's output is for the terminal")]

mod choice;
mod lab;
mod run;
mod schedule;
mod show;
mod stage;
mod table;
mod verdict;

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Instant;

use crate::run::Event;
use crate::stage::{Stage, When};

const USAGE: &str = "usage: ./dev test [--all | --share | --list | NAME…]";

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    match call(&arguments.iter().map(String::as_str).collect::<Vec<_>>()) {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(why) => {
            eprintln!("dev: {why}");
            ExitCode::from(2)
        }
    }
}

/// Returns whether nothing failed.
fn call(arguments: &[&str]) -> Result<bool, String> {
    let table = table::stages(&lab::test_names(&root())?);
    let seed: u64 = variable("BELAY_SEED")?.parse().map_err(|_| "BELAY_SEED must be a whole number")?;
    let stages = match arguments {
        ["test"] => choice::by_default(&table, false),
        ["test", "--all"] => choice::by_default(&table, true),
        ["test", "--share"] => choice::share(&table, seed),
        ["test", "--list"] => {
            table.iter().for_each(list);
            return Ok(true);
        }
        ["test" | "build", names @ ..] if !names.iter().any(|name| name.starts_with('-')) => {
            choice::by_names(&table, names)?
        }
        _ => return Err(USAGE.to_owned()),
    };
    let (began, is_test) = (Instant::now(), arguments.first() == Some(&"test"));
    let logs = PathBuf::from(variable("BELAY_CACHE")?).join("logs");
    let outcomes = run::run(stages, &logs, arguments.contains(&"--share"), |event| match event {
        Event::Ended(outcome) if outcome.tally.failed > 0 => {
            eprintln!("{}\n{}", show::row(outcome), show::end_of_log(outcome))
        }
        // A build that was up to date is no news.
        Event::Ended(outcome) if is_test || outcome.took.as_secs() >= 10 => eprintln!("{}", show::row(outcome)),
        Event::Ended(_) => {}
        Event::Running(names) => {
            eprintln!("·       {:>6}  still running: {}", show::time(began.elapsed()), names.join(", "))
        }
    });
    if is_test {
        let sample = variable("BELAY_LAB_SAMPLE").map(|seed| format!("BELAY_LAB_SAMPLE={seed} ")).unwrap_or_default();
        println!("{}", show::summary(&outcomes, began.elapsed(), &format!("BELAY_SEED={seed} {sample}./dev test")));
    }
    Ok(outcomes.iter().all(|outcome| outcome.tally.failed == 0))
}

fn list(stage: &Stage) {
    let when = match stage.when {
        When::Needed => "build",
        When::Always => "always",
        When::Named => "by name",
        When::All => "--all",
    };
    println!("{when:<7} {}", stage.name);
}

fn variable(name: &str) -> Result<String, String> {
    std::env::var(name).map_err(|_| format!("{name} is not set. Call this program by ./dev"))
}

/// The root of the repository. Clones may share one build of this program, so it is not fixed at compile time.
fn root() -> PathBuf {
    let here = std::env::current_dir().unwrap_or_default();
    here.ancestors().find(|folder| folder.join("lab/bench").is_dir()).map_or(here.clone(), Path::to_owned)
}
