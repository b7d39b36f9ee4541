//! Keeps the manual true: its reference is the help of all commands, and each of its command lines is one that Belay reads.

use std::fs;
use std::path::{Path, PathBuf};

use clap::error::ErrorKind;

use super::{command_with_help, parse};
use crate::args::help::{MAIN, OTHERS};

fn manual() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/manual")
}

/// The option as the reference shows it, such as `--soak TIME` or `--drain[=TIME]`.
fn spelling(option: &clap::Arg) -> String {
    let value = option.get_value_names().and_then(|names| names.first()).map(ToString::to_string);
    let value = value.unwrap_or_else(|| option.get_id().as_str().to_uppercase());
    match option.get_long() {
        Some(long) if option.is_require_equals_set() => format!("--{long}[={value}]"),
        Some(long) if option.get_action().takes_values() => format!("--{long} {value}"),
        Some(long) => format!("--{long}"),
        None => value,
    }
}

fn add_options<'a>(page: &mut String, options: impl Iterator<Item = &'a clap::Arg>) {
    let rows = options.filter(|it| !it.is_hide_set()).map(|option| {
        let short = option.get_short().map(|short| format!("`-{short}`, ")).unwrap_or_default();
        let usual =
            option.get_default_values().first().map(|it| format!(" [default: {}]", it.display())).unwrap_or_default();
        let variable = option.get_env().map(|it| format!(" [variable: {}]", it.display())).unwrap_or_default();
        format!("- {short}`{}`: {}{usual}{variable}\n", spelling(option), option.get_help().unwrap())
    });
    let rows: String = rows.collect();
    page.extend((!rows.is_empty()).then(|| format!("\n{rows}")));
}

fn add_command(page: &mut String, command: &clap::Command, parent: &str) {
    let words = format!("{parent} {}", command.get_name());
    *page += &format!("\n### {words}\n\n{}\n", command.get_long_about().or(command.get_about()).unwrap());
    // Each command has its own copy of `--output`, but the reference lists it once.
    add_options(page, command.get_arguments().filter(|it| it.get_long() != Some("output")));
    for subcommand in command.get_subcommands().filter(|it| !it.is_hide_set()) {
        add_command(page, subcommand, &words);
    }
}

#[test]
fn the_reference_is_the_help_of_all_commands() {
    let mut page = "# Reference\n\nAll commands and options, in the groups and order of `belay --help`. \
                    For exit codes, see [Scripts](scripts.md).\n\n## Global options\n"
        .to_owned();
    let belay = command_with_help();
    add_options(&mut page, belay.get_arguments());
    page += "\n`-o` is short for `--output`, except in the commands that list it as `--out`.\n";
    // A test in help.rs checks that the groups contain every command once.
    for (title, names) in MAIN.into_iter().chain(OTHERS) {
        page += &format!("\n## {title}\n");
        for name in names {
            add_command(&mut page, belay.find_subcommand(name).unwrap(), "belay");
        }
    }
    page += "\n## Error codes\n\n[Scripts](scripts.md#error-codes) says where they appear.\n\n";
    page += &belay_facts::ErrorCode::markdown_table();
    let file = manual().join("reference.md");
    if std::env::var_os("BELAY_WRITE_REFERENCE").is_some() {
        fs::write(&file, &page).unwrap();
    }
    assert!(fs::read_to_string(file).unwrap() == page, "run: BELAY_WRITE_REFERENCE=1 ./dev test rust");
}

/// The command lines in the code spans and code blocks of a page.
fn command_lines(page: &str) -> Vec<&str> {
    let pieces = page.split(['`', '\n']).map(|piece| piece.trim_start_matches([' ', '$']));
    let pieces = pieces.map(|piece| piece.strip_prefix("sudo ").unwrap_or(piece));
    let lines = pieces.filter(|piece| piece.starts_with("belay ") && !piece.starts_with("belay help"));
    lines.map(|line| line.split(['#', '>', '|']).next().unwrap()).collect()
}

/// A sentence may name a command without its arguments, or an option without its value.
fn refusal(line: &str) -> Option<String> {
    let kind = parse(line).err()?.kind();
    let lacks_value = kind == ErrorKind::InvalidValue && line.rsplit(' ').next().unwrap().starts_with('-');
    let is_incomplete = matches!(
        kind,
        ErrorKind::MissingRequiredArgument
            | ErrorKind::DisplayHelp
            | ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand
    );
    (!lacks_value && !is_incomplete).then(|| format!("{line}: {kind}"))
}

#[test]
fn every_command_line_of_readme_and_the_manual_is_read() {
    let mut pages: Vec<PathBuf> = fs::read_dir(manual()).unwrap().map(|it| it.unwrap().path()).collect();
    pages.retain(|it| it.extension().unwrap() == "md");
    pages.push(manual().join("../../README.md"));
    let mut lines = 0;
    let mut refused = Vec::new();
    for file in pages {
        let page = fs::read_to_string(&file).unwrap().replace("cargo run --", "belay");
        // The shell replaces this process substitution with a path.
        let page = page.replace(r#"<(printf '%s' "$CONFIG")"#, "FILE");
        for line in command_lines(&page) {
            refused.extend(refusal(line).map(|why| format!("{}: {why}", file.display())));
            lines += 1;
        }
    }
    assert!(lines > 100 && refused.is_empty(), "{lines} lines: {refused:#?}");
}

#[test]
fn every_option_is_read_as_the_reference_spells_it() {
    let page = fs::read_to_string(manual().join("reference.md")).unwrap();
    let mut command = "belay";
    let mut options = 0;
    for row in page.lines() {
        command = row.strip_prefix("### ").unwrap_or(command);
        let Some(option) =
            row.strip_prefix("- ").and_then(|row| row.split("`:").next()?.split('`').find(|it| it.starts_with("--")))
        else {
            continue;
        };
        let long = option.split([' ', '[']).next().unwrap();
        let value = option[long.len()..].trim_matches(['[', ']']);
        // The placeholder is no valid value, but the parser must take it as this option's value.
        let separator = value.chars().next().map(|separator| format!("{separator}x")).unwrap_or_default();
        let line = format!("{command} {long}{separator}");
        if let Err(error) = parse(&line) {
            assert!(
                !matches!(error.kind(), ErrorKind::UnknownArgument | ErrorKind::InvalidSubcommand),
                "{line}: {error}"
            );
            let names_other_argument = error.kind() == ErrorKind::ValueValidation && !error.to_string().contains(long);
            assert!(!names_other_argument, "{line}: {error}");
        }
        options += 1;
    }
    assert!(options > 100, "{options}");
}
