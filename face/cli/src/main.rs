//! `belay`: the command line program that upgrades K3s.
//!
//! Each folder may use only the folders after it in this list: `commands`, `unattended`, `running`, `planning`, `gathering`,
//! `reaching`, `display`, `args`. `cargo xtask layers` checks that.

mod args;
mod commands;
mod context;
mod defaults;
mod display;
mod error;
mod gathering;
mod given_file;
mod output;
mod planning;
mod reaching;
mod root;
mod running;
mod unattended;

// The sample runs of the report's tests, so that the live display and the report are tested with the same records.
#[cfg(test)]
#[path = "../../report/tests/report/story/mod.rs"]
mod story;

use std::process::ExitCode;

fn main() -> ExitCode {
    #[cfg(feature = "mutants")]
    if let Ok(name) = std::env::var("BELAY_MUTANT") {
        match belay_facts::Mutant::named(&name) {
            Some(mutant) => belay_facts::mutate(Some(mutant)),
            None => return ExitCode::from(2),
        }
    }
    // rustls panics at the first connection if it finds two TLS providers and none is installed as the default.
    if rustls::crypto::aws_lc_rs::default_provider().install_default().is_err() {
        return output::print_error(&error::CommandError::internal("a TLS provider was installed before main"), false);
    }
    // K3s may be down, so a wrong file must not keep `belay resume` from its work.
    if let Err(error) = defaults::load_defaults() {
        output::print_note(&format!("warning: {}", error.message));
    }
    let args = args::read_command_line();
    let json = args.wants_json();
    let runtime = match tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build() {
        Ok(runtime) => runtime,
        Err(error) => return output::print_error(&error::CommandError::internal(error), json),
    };
    let done = runtime.block_on(commands::run(args));
    // Do not wait for background tasks: a helper finishes its current exchange without this process.
    runtime.shutdown_background();
    match done {
        Ok(code) => ExitCode::from(code),
        Err(error) => output::print_error(&error, json),
    }
}
