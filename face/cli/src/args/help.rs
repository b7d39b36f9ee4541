//! The parts of the help that clap cannot derive: the groups of commands, and examples.

use std::ffi::OsString;
use std::path::PathBuf;

use clap::{CommandFactory as _, FromArgMatches as _};

use super::Args;
use super::output::{file_that_looks_like_a_format, with_short_output};

/// These commands have a line each.
pub(super) const MAIN: [(&str, &[&str]); 3] = [
    ("Inspect", &["status", "check", "report"]),
    ("Upgrade", &["rehearse", "upgrade", "auto", "backup"]),
    ("Recover", &["resume", "halt", "rollback", "restore"]),
];

/// These groups have a line each, with only the names of their commands.
pub(super) const OTHERS: [(&str, &[&str]); 2] = [
    (
        "More commands",
        &["plan", "approve", "apply", "reboot", "drill", "watch", "logs", "versions", "explain", "prune"],
    ),
    ("Rarely needed", &["config", "notify", "abandon", "journal", "knowledge", "tend", "completion", "man"]),
];

const EXAMPLES: [(&str, &[(&str, &str)]); 10] = [
    ("status", &[("status", "on the server, as root"), ("--node root@SERVER status", "from another machine")]),
    (
        "check",
        &[("check stable", "the risks of the next upgrade"), ("check --since", "regressions since the last upgrade")],
    ),
    ("rehearse", &[("rehearse 1.36", "test the latest 1.36 release")]),
    ("upgrade", &[("upgrade stable", "this server and its cluster"), ("upgrade 1.36 --dry-run", "only show the plan")]),
    ("auto", &[("auto enable", "follow /etc/belay/policy.yaml"), ("auto pause 14d", "no upgrades for two weeks")]),
    (
        "reboot",
        &[
            ("reboot --dry-run", "show which nodes need a reboot"),
            ("reboot --update --drain", "install OS updates and drain first"),
        ],
    ),
    ("backup", &[("backup --backup-to /mnt/nas", "with a copy on another disk")]),
    ("rollback", &[("rollback", "the last run"), ("rollback --dry-run", "only show the plan")]),
    (
        "restore",
        &[("restore", "list the backups"), ("restore --backup /mnt/nas", "the last good backup in that directory")],
    ),
    ("report", &[("report --list", "all runs"), ("report --out report.html", "an HTML page to share")]),
];

/// Reads the command line of this process. If it is wrong or asks for help, prints that and ends the process.
/// Also returns a warning about it, if there is one.
pub fn read_command_line() -> (Args, Option<String>) {
    parse(std::env::args_os()).unwrap_or_else(|error| error.exit())
}

fn parse(words: impl IntoIterator<Item: Into<OsString> + Clone>) -> Result<(Args, Option<String>), clap::Error> {
    let matches = command_with_help().try_get_matches_from(words)?;
    let commands = std::iter::successors(Some(&matches), |outer| Some(outer.subcommand()?.1));
    let file = commands.filter_map(|command| command.try_get_one::<PathBuf>("out").ok()?).last();
    Ok((Args::from_arg_matches(&matches)?, file.and_then(|file| file_that_looks_like_a_format(file))))
}

pub fn command_with_help() -> clap::Command {
    let all = with_short_output(Args::command().mut_subcommands(accepting_yes));
    let all = EXAMPLES.iter().fold(all, |all, (name, examples)| {
        let lines: String = examples.iter().map(|(words, what)| format!("\n  belay {words:32}{what}")).collect();
        all.mut_subcommand(name, |command| command.after_help(format!("Examples:{lines}")))
    });
    let line = |name: &&str| Some(format!("  {name:10}{}\n", all.find_subcommand(name)?.get_about()?));
    let group =
        |(title, names): &(&str, &[&str])| format!("{title}:\n{}", names.iter().filter_map(line).collect::<String>());
    let groups: String = MAIN.iter().map(group).collect();
    let others = OTHERS.map(|(title, names)| format!("{title}: {}", names.join(" "))).join("\n");
    let footer = "Start with `belay status`. For options and examples, run `belay help COMMAND`.";
    let usage = "Usage: belay [--node root@SERVER] [-o json] [-v] COMMAND";
    all.help_template(format!("{{about}}\n{usage}\n\n{groups}{others}\n\n{footer}"))
}

/// Adds a hidden `--yes` to every command without one, so that a script need not know which commands ask for
/// confirmation.
fn accepting_yes(command: clap::Command) -> clap::Command {
    let command = command.mut_subcommands(accepting_yes);
    if command.get_arguments().any(|it| it.get_id() == "yes") {
        return command;
    }
    command.arg(clap::Arg::new("yes").short('y').long("yes").action(clap::ArgAction::SetTrue).hide(true))
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;

    use super::*;

    #[test]
    fn the_help_fits_on_a_screen_and_lists_every_command_once() {
        let help = command_with_help().render_long_help().to_string();
        assert!(help.lines().count() <= 24 && help.lines().all(|line| line.len() <= 80), "{help}");
        let mut listed: Vec<&str> = MAIN.iter().chain(&OTHERS).flat_map(|(_, names)| *names).copied().collect();
        let all = Args::command();
        let mut all: Vec<&str> = all.get_subcommands().filter(|it| !it.is_hide_set()).map(|it| it.get_name()).collect();
        listed.sort_unstable();
        all.sort_unstable();
        assert_eq!(listed, all);
    }

    #[test]
    fn o_is_the_format_wherever_it_does_not_name_a_file() {
        command_with_help().debug_assert();
        let read =
            |words: &str| parse(format!("belay {words}").split(' ')).map(|(args, warns)| (args.output, warns)).unwrap();
        for words in [
            "status -o json",
            "-o json status",
            "check stable -ojson",
            "auto status -o json",
            "auto -o=json status",
            "-o json plan stable -o p.yaml",
            "report --output json -o r.html",
        ] {
            assert_eq!(read(words), (crate::args::Output::Json, None), "{words}");
        }
        for words in ["plan stable -o json", "upgrade stable -o json", "report -o json", "auto import -o JSON"] {
            let (format, warning) = read(words);
            assert_eq!(format, crate::args::Output::Text, "{words}");
            assert!(warning.unwrap().ends_with("use --output json"), "{words}");
        }
    }

    #[test]
    fn commands_that_never_ask_accept_yes() {
        for words in [
            "rehearse 1.36",
            "drill",
            "backup",
            "auto enable",
            "auto import --take-over",
            "approve p",
            "knowledge remove",
        ] {
            let matches = command_with_help().try_get_matches_from(format!("belay {words} --yes").split(' ')).unwrap();
            Args::from_arg_matches(&matches).unwrap();
        }
    }

    #[test]
    fn every_example_is_a_command_line() {
        for (words, _) in EXAMPLES.iter().flat_map(|(_, examples)| *examples) {
            Args::try_parse_from(format!("belay {words}").split(' ')).unwrap();
        }
    }
}
