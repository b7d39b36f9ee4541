//! `belay completion`: prints a completion script for a shell.

use belay_operations::{Error, Exit};
use clap_complete::Shell;

use crate::args::command_with_help;
use crate::output;

pub fn completion(shell: Shell) -> Result<Exit, Error> {
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut command_with_help(), "belay", &mut script);
    output::print(&String::from_utf8_lossy(&script));
    Ok(Exit::Done)
}
