//! Development tasks. Run them with `cargo xtask <task>`.

use std::process::ExitCode;

mod advisories;
mod bundle;
mod checks;
mod dist;
mod docs;
mod facts;
mod floors;
mod gates;
mod layers;
mod options;
mod releases;
mod software;
mod sources;
mod words;
mod writes;

const HELP: &str = "\
usage: cargo xtask <task>

  layers   check that crates, and folders inside a crate, use only those below them (ARCHITECTURE.md)
  writes   check that every write to the disk goes through belay_journal::durable (ADR 0011)
  words    check that messages and docs use the terms of the Kubernetes docs
  checks   print the table of rules, and check that each rule has its fixtures
  docs     write the generated pages: docs/steps.md, docs/facts.md, docs/risks.md, docs/checks/
  dist     build, prove and pack a release: tarball, deb, rpm, bill of materials, sums [--out DIR]

  advisories  write the built-in list of advisories from OSV files: --osv DIR --date DATE
  gates       write the table of removed and locked feature gates, from the lists of Kubernetes: --from DIR
  releases    add new patches of K3s to the table, from GitHub's list: --from FILE --stable TAG
  software    write the table of the Kubernetes versions that add-ons are tested with: --from DIR
  bundle      make and sign a knowledge bundle: --serial N --date DATE --key FILE --out FILE [--osv DIR] [--add FILE]
";

fn main() -> ExitCode {
    let mut arguments = std::env::args().skip(1);
    let task = arguments.next().unwrap_or_default();
    let outcome = match task.as_str() {
        "layers" => layers::run().and_then(|crates| Ok(format!("{crates}\n{}", floors::run()?))),
        "writes" => writes::run(),
        "words" => words::run(),
        "checks" => checks::run(),
        "docs" => docs::run(),
        "advisories" => advisories::run(&arguments.collect::<Vec<_>>()),
        "gates" => gates::run(&arguments.collect::<Vec<_>>()),
        "releases" => releases::run(&arguments.collect::<Vec<_>>()),
        "software" => software::run(&arguments.collect::<Vec<_>>()),
        "bundle" => bundle::run(&arguments.collect::<Vec<_>>()),
        "dist" => dist::run(&arguments.collect::<Vec<_>>()),
        _ => Err(if task.is_empty() { HELP.to_owned() } else { format!("no task `{task}`\n\n{HELP}") }),
    };
    match outcome {
        Ok(text) => {
            say(&text);
            ExitCode::SUCCESS
        }
        Err(why) => {
            complain(&why);
            ExitCode::FAILURE
        }
    }
}

#[expect(clippy::print_stdout, reason = "a task's result goes to its standard output")]
fn say(text: &str) {
    println!("{}", text.trim_end());
}

#[expect(clippy::print_stderr, reason = "a task's failure goes to its standard error")]
fn complain(why: &str) {
    eprintln!("{}", why.trim_end());
}
