//! `belay completion`: prints a completion script for a shell.

use belay_operations::{Error, Exit};
use clap::CommandFactory;
use clap_complete::Shell;

use crate::args::Args;
use crate::output;

pub fn completion(shell: Shell) -> Result<Exit, Error> {
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut Args::command(), "belay", &mut script);
    output::print(&String::from_utf8_lossy(&script));
    Ok(Exit::Done)
}
