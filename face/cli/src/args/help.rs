//! The parts of the help that clap cannot derive: groups of commands, examples, and tips for near misses.

use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{CommandFactory as _, FromArgMatches as _};

use super::Args;

const GROUPS: [(&str, &[&str]); 6] = [
    ("Before an upgrade", &["check", "versions", "explain", "config", "rehearse", "drill", "backup"]),
    ("Upgrade", &["upgrade", "plan", "apply", "auto", "approve"]),
    ("See what happens", &["watch", "report", "logs", "journal"]),
    ("When something is wrong", &["halt", "resume", "rollback", "restore", "abandon"]),
    ("Upkeep", &["notify", "tend", "prune", "knowledge"]),
    ("For your shell", &["completion", "man"]),
];

pub(super) const UPGRADE_EXAMPLES: &str = "\
Examples:
  belay upgrade --to stable                       this server and its cluster
  belay upgrade --to 1.36 --dry-run               show the plan for the newest 1.36
  belay --node root@SERVER upgrade --to stable    from another machine";

/// Reads the command line of this process. If it is wrong or asks for help, prints that and ends the process.
pub fn read_command_line() -> Args {
    let parsed = grouped(Args::command()).try_get_matches().and_then(|matches| Args::from_arg_matches(&matches));
    parsed.unwrap_or_else(|error| with_tip(error).exit())
}

fn grouped(all: clap::Command) -> clap::Command {
    let list = |(title, names): &(&str, &[&str])| {
        let commands = names.iter().filter_map(|name| all.find_subcommand(name));
        let commands = commands.enumerate().map(|(place, command)| command.clone().display_order(place));
        let group = clap::Command::new("belay").subcommands(commands).disable_help_subcommand(true);
        format!("{title}:\n{}\n", group.max_term_width(100).help_template("{subcommands}").render_help())
    };
    let lists: String = GROUPS.iter().map(list).collect();
    all.help_template(format!(
        "{{about-with-newline}}\n{{usage-heading}} {{usage}}\n\n{lists}Options:\n{{options}}{{after-help}}"
    ))
}

fn with_tip(mut error: clap::Error) -> clap::Error {
    let typed = |kind| error.get(kind).map(ToString::to_string).unwrap_or_default();
    let (command, word) = (typed(ContextKind::InvalidSubcommand), typed(ContextKind::InvalidArg));
    let is_release = |word: &str| {
        let version = word.trim_start_matches(['v', 'V']);
        version.starts_with("1.") || ["stable", "latest", "testing"].contains(&word)
    };
    let tip = match error.kind() {
        ErrorKind::InvalidSubcommand if command == "status" => {
            "`belay report` shows the last run, and `belay auto status` the policy".to_owned()
        }
        ErrorKind::InvalidSubcommand if is_release(&command) => format!("a release comes after --to: --to {command}"),
        ErrorKind::UnknownArgument if is_release(&word) => format!("a release comes after --to: --to {word}"),
        _ => return error,
    };
    error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![tip.into()]));
    error
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;

    use super::*;

    #[test]
    fn the_help_lists_every_command_once() {
        let help = grouped(Args::command()).render_help().to_string();
        for command in Args::command().get_subcommands() {
            assert_eq!(
                help.matches(&format!("\n  {} ", command.get_name())).count(),
                1,
                "{}: {help}",
                command.get_name()
            );
        }
    }

    #[test]
    fn a_near_miss_gets_a_tip() {
        for (line, tip) in [
            ("belay status", "belay auto status"),
            ("belay upgrade 1.36", "--to 1.36"),
            ("belay plan stable", "--to stable"),
            ("belay check v1.36.5+k3s1", "--to v1.36.5+k3s1"),
        ] {
            let said = with_tip(Args::try_parse_from(line.split(' ')).unwrap_err()).to_string();
            assert!(said.contains(tip), "{line}: {said}");
        }
    }
}
