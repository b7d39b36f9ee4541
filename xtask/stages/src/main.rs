//! Runs the stages of `table.rs`. `./dev` calls it, and sets its variables.

#![expect(clippy::print_stdout, clippy::print_stderr, reason = "this program's output is for the terminal")]

mod choice;
mod cpu;
mod inputs;
mod lab;
mod load;
mod part;
mod results;
mod run;
mod schedule;
mod share;
mod show;
mod stage;
mod suite;
mod table;
mod verdict;

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use crate::part::{CPU_SECONDS, Part};
use crate::stage::{Stage, When};
use crate::suite::Suite;

const USAGE: &str = "usage: ./dev test (--all | --part N/M) [--status] [--exhaustive]\n       ./dev test [--status | --share | --list | NAME…]";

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
    let suite = Suite {
        table: table::stages(&lab::tests(&root())?),
        cpu_seconds: std::fs::read_to_string(root().join(CPU_SECONDS))
            .map_err(|error| format!("could not read {CPU_SECONDS}: {error}"))?,
        root: root(),
        cache: variable("BELAY_CACHE")?.into(),
        seed: variable("BELAY_SEED")?.parse().map_err(|_| "BELAY_SEED must be a whole number")?,
        sample: variable("BELAY_LAB_SAMPLE").ok().filter(|seed| !seed.is_empty()),
    };
    Ok(match arguments {
        ["test"] => suite.test(choice::by_default(&suite.table)),
        ["test", "--all", options @ ..] => call_part(&suite, Part::WHOLE, options)?,
        ["test", "--part", part, options @ ..] => call_part(&suite, Part::parse(part)?, options)?,
        ["test", "--status"] | ["test", "--status", "--exhaustive"] => suite.status(Part::WHOLE),
        ["test", "--share"] => suite.test_share(),
        ["test", "--list"] => {
            suite.table.iter().for_each(list);
            true
        }
        _ if arguments.iter().any(|name| name.starts_with('-')) => return Err(USAGE.to_owned()),
        ["test", names @ ..] => suite.test(choice::by_names(&suite.table, names)?),
        ["build", names @ ..] => suite.build(choice::by_names(&suite.table, names)?),
        _ => return Err(USAGE.to_owned()),
    })
}

/// `./dev` has already turned `--exhaustive` into a variable.
fn call_part(suite: &Suite, part: Part, options: &[&str]) -> Result<bool, String> {
    match options {
        [] | ["--exhaustive"] => Ok(suite.test_part(part)),
        ["--status"] | ["--status", "--exhaustive"] => Ok(suite.status(part)),
        _ => Err(USAGE.to_owned()),
    }
}

fn list(stage: &Stage) {
    let when = match stage.when {
        When::Needed => "build",
        When::Always => "always",
        When::Quick => "default",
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
    here.ancestors().find(|folder| folder.join("lab/e2e").is_dir()).map_or(here.clone(), Path::to_owned)
}
