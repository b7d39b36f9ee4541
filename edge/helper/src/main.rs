//! `belay-helper serve` speaks the protocol on its standard input and output. The boot unit runs
//! `belay-helper recover`, and `belay-guard.timer` runs `belay-helper guard`.
//!
//! The *coordinator* is the Belay process that drives a run. The boot unit and the rollback watchdog (`guard`) act without it.

use std::io::{self, BufRead as _, IsTerminal as _};
use std::process::ExitCode;

use belay_helper::{
    CLONE_ERROR_PREFIX, Link, NodePaths, become_clone, begin_tending, guard, recover, relay, serve, serve_planner,
};

const USAGE: &str = "\
belay-helper: manages K3s on this node for Belay. It is started by `belay` and its systemd units.

  belay-helper serve       serve the helper protocol on standard input and output
  belay-helper plan        the same, but read-only and without secrets; for an SSH key's forced command
  belay-helper recover     finish a rollback that a power failure interrupted, then let K3s start
  belay-helper guard       roll back when the lease of the Belay process expires; started by belay-guard.timer
  belay-helper clone       run K3s as an isolated clone; started by belay-clone.service
  belay-helper relay       relay connections to the API and to Ingress routes, if SSH forbids port forwarding
  belay-helper --version   print the version
";

fn main() -> ExitCode {
    // A test build can switch on one deliberate bug (a mutant), to show that the tests detect it.
    #[cfg(feature = "mutants")]
    if let Ok(name) = std::env::var("BELAY_MUTANT") {
        match belay_facts::Mutant::named(&name) {
            Some(mutant) => belay_facts::mutate(Some(mutant)),
            None => return ExitCode::from(2),
        }
    }
    let argument = std::env::args().nth(1).unwrap_or_default();
    match argument.as_str() {
        "serve" => exit_code(serve(&NodePaths::host(), Link::new(io::stdin(), io::stdout()))),
        // `plan` is the forced command of a planner's SSH key, so sshd runs it whatever the coordinator asks for. The coordinator's first
        // command sends no input. The greeting tells it that this key is a planner's.
        "plan" if has_no_input() => {
            write_text(&mut io::stdout(), &format!("{}\n", belay_wire::PLANNER_GREETING));
            ExitCode::SUCCESS
        }
        "plan" => exit_code(serve_planner(&NodePaths::host(), Link::new(io::stdin(), io::stdout()))),
        // Always exits with 0: a failed unit of Belay must not look like a reason to keep K3s down.
        "recover" => print_and_notify(recover(&NodePaths::host())),
        "guard" => print_and_notify(guard(&NodePaths::host())),
        "relay" => exit_code(relay()),
        "clone" => {
            // `become_clone` replaces this process with K3s, and returns only if that fails.
            write_text(
                &mut io::stderr(),
                &format!("{CLONE_ERROR_PREFIX}{}\n", become_clone(&NodePaths::host()).message),
            );
            ExitCode::FAILURE
        }
        "--version" => {
            write_text(&mut io::stdout(), concat!("belay-helper ", env!("CARGO_PKG_VERSION"), "\n"));
            ExitCode::SUCCESS
        }
        "--help" | "-h" => {
            write_text(&mut io::stdout(), USAGE);
            ExitCode::SUCCESS
        }
        _ => {
            write_text(&mut io::stderr(), USAGE);
            ExitCode::from(2)
        }
    }
}

/// Whether standard input is a terminal, or ends without any data. Otherwise it carries requests, of which this consumes nothing.
fn has_no_input() -> bool {
    io::stdin().is_terminal() || io::stdin().lock().fill_buf().is_ok_and(<[u8]>::is_empty)
}

/// Prints what the node did on its own, and triggers notifications if Belay is installed on this node.
fn print_and_notify(lines: Vec<String>) -> ExitCode {
    if !lines.is_empty() {
        begin_tending(&NodePaths::host());
    }
    for line in lines {
        write_text(&mut io::stderr(), &format!("belay-helper: {line}\n"));
    }
    ExitCode::SUCCESS
}

fn exit_code<E: std::error::Error>(result: Result<(), E>) -> ExitCode {
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            write_text(&mut io::stderr(), &format!("belay-helper: {error}\n"));
            ExitCode::FAILURE
        }
    }
}

/// Ignores errors: the reader may have gone, and that is no reason to end with a failure.
fn write_text(to: &mut impl io::Write, text: &str) {
    let _ = to.write_all(text.as_bytes()).and_then(|()| to.flush());
}
