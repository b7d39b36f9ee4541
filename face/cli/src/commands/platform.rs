//! On macOS, rejects the commands that need Linux for the helper, `/proc` or systemd.

use belay_facts::ErrorCode;
use belay_operations::Error;
use belay_operations::request::Nodes;

use crate::args::{Args, Command};

pub fn ensure_runs_here(args: &Args) -> Result<(), Error> {
    if cfg!(target_os = "linux") || runs_without_linux(args) {
        return Ok(());
    }
    Err(Error::refused(ErrorCode::Unsupported, "this command needs Linux")
        .with_hint("run it on the K3s server, or on another Linux machine with --node root@SERVER")
        .with_hint("here, `belay check` works through the API, and so do `versions`, `explain` and `report`"))
}

fn runs_without_linux(args: &Args) -> bool {
    match &args.command {
        Command::Check(check) => {
            let needs_node = args.node.is_some() || check.since.is_some() || check.checks.is_some();
            !needs_node && check.clone().request().nodes == Nodes::default()
        }
        Command::Versions(_) | Command::Explain(_) | Command::Report(_) | Command::Knowledge(_) => true,
        Command::Completion { .. } | Command::Man { .. } => true,
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;

    use super::*;

    #[test]
    fn only_commands_that_reach_no_node_run_without_linux() {
        let runs = |line: &str| runs_without_linux(&Args::try_parse_from(format!("belay {line}").split(' ')).unwrap());
        for line in ["check stable", "check 1.36 --manifests repo --context shop", "versions", "explain", "report"] {
            assert!(runs(line), "{line}");
        }
        for line in ["check --node n1", "check --inventory hosts.yml", "check --since", "upgrade stable", "status"] {
            assert!(!runs(line), "{line}");
        }
    }
}
