use std::path::Path;

use clap::ValueEnum;

/// The value of `--output`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Output {
    Text,
    Json,
    Junit,
    Sarif,
    Markdown,
    Html,
}

/// The formats that every command can print.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OutputFormat {
    Text,
    Json,
}

/// Makes `-o` the short form of `--output`, as in kubectl, except in the commands that use it for a file.
pub(super) fn with_short_output(root: clap::Command) -> clap::Command {
    fn in_command(command: clap::Command, long: &clap::Arg) -> clap::Command {
        let command = command.mut_subcommands(|inner| in_command(inner, long));
        let is_taken = command.get_arguments().any(|it| it.get_short() == Some('o'));
        // A command's own argument replaces the global one of the same id.
        command.arg(if is_taken { long.clone() } else { long.clone().short('o') })
    }
    let Some(long) = root.get_arguments().find(|it| it.get_id() == "output").cloned() else { return root };
    root.mut_subcommands(|command| in_command(command, &long)).mut_arg("output", |it| it.short('o'))
}

/// The warning for a `-o` that was probably meant as a format, in a command where it names a file.
pub fn file_that_looks_like_a_format(file: &Path) -> Option<String> {
    let name = file.to_str().filter(|name| Output::from_str(name, true).is_ok() || *name == "yaml")?;
    let format = if name == "yaml" { "json".to_owned() } else { name.to_lowercase() };
    Some(format!("-o names a file in this command, so Belay writes to ./{name}. For a format, use --output {format}"))
}
