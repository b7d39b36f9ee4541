//! Keeps the manual true: its reference is the help of all commands, and each of its command lines is one that Belay reads.

use std::fs;
use std::path::{Path, PathBuf};

use super::{command_with_help, parse};
use crate::args::help::{MAIN, OTHERS};

fn manual() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/manual")
}

fn add_options(page: &mut String, command: &clap::Command, are_global: bool) {
    let shown = |it: &&clap::Arg| !it.is_hide_set() && it.is_global_set() == are_global;
    let rows = command.get_arguments().filter(shown).map(|option| {
        let value = option.get_value_names().and_then(|names| names.first()).map(ToString::to_string);
        let value = value.unwrap_or_else(|| option.get_id().as_str().to_uppercase());
        let name = match option.get_long() {
            Some(long) if option.get_action().takes_values() => format!("--{long} {value}"),
            Some(long) => format!("--{long}"),
            None => value,
        };
        let short = option.get_short().map(|short| format!("`-{short}`, ")).unwrap_or_default();
        let usual =
            option.get_default_values().first().map(|it| format!(" [default: {}]", it.display())).unwrap_or_default();
        let variable = option.get_env().map(|it| format!(" [variable: {}]", it.display())).unwrap_or_default();
        format!("- {short}`{name}`: {}{usual}{variable}\n", option.get_help().unwrap())
    });
    let rows: String = rows.collect();
    page.extend((!rows.is_empty()).then(|| format!("\n{rows}")));
}

fn add_command(page: &mut String, command: &clap::Command, parent: &str) {
    let words = format!("{parent} {}", command.get_name());
    *page += &format!("\n### {words}\n\n{}\n", command.get_long_about().or(command.get_about()).unwrap());
    [false, true].into_iter().for_each(|are_global| add_options(page, command, are_global));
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
    add_options(&mut page, &belay, true);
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

#[test]
fn every_command_line_of_the_manual_is_read() {
    let (mut lines, mut refused) = (0, Vec::new());
    for file in
        fs::read_dir(manual()).unwrap().map(|it| it.unwrap().path()).filter(|it| it.extension().unwrap() == "md")
    {
        let text = fs::read_to_string(&file).unwrap();
        for line in text.split(['`', '\n']).filter(|it| it.starts_with("belay ") && !it.starts_with("belay help")) {
            let line = line.split(['#', '>', '|']).next().unwrap();
            let wrong = parse(line).err().filter(|error| {
                use clap::error::ErrorKind::*;
                // A sentence may name an option without its value.
                let lacks_value = error.kind() == InvalidValue && line.rsplit(' ').next().unwrap().starts_with('-');
                !lacks_value
                    && !matches!(
                        error.kind(),
                        MissingRequiredArgument | DisplayHelp | DisplayHelpOnMissingArgumentOrSubcommand
                    )
            });
            refused.extend(wrong.map(|error| format!("{}: {line}: {}", file.display(), error.kind())));
            lines += 1;
        }
    }
    assert!(lines > 100 && refused.is_empty(), "{lines} lines: {refused:#?}");
}
