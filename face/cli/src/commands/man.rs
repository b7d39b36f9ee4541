//! `belay man`: writes the manual pages, one for `belay` and one for each command.

use std::path::Path;

use belay_facts::ErrorCode;
use belay_operations::{Error, Exit};

use crate::args::command_with_help;

pub fn man(directory: &Path) -> Result<Exit, Error> {
    std::fs::create_dir_all(directory)
        .and_then(|()| clap_mangen::generate_to(command_with_help(), directory))
        .map_err(|error| {
            Error::refused(
                ErrorCode::of_io(&error),
                format!("could not write man pages to {}: {error}", directory.display()),
            )
            .with_hint("specify a writable directory: belay man ./man")
        })?;
    Ok(Exit::Done)
}
