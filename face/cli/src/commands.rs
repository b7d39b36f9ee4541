//! The commands of `belay`, one file each. `run` calls the one that the user typed.
//!
//! A command connects the options with the library and prints the result. Code that two commands share is in
//! `planning`, `running` and `gathering`.

mod abandon;
mod apply;
mod approve;
mod auto;
mod backup;
mod check;
mod completion;
mod config;
mod drill;
mod explain;
mod halt;
mod journal;
mod knowledge;
mod logs;
mod man;
mod notify;
mod plan;
mod prune;
mod rehearse;
mod report;
mod restore;
mod resume;
mod rollback;
mod tend;
mod upgrade;
mod versions;
mod watch;

use std::path::PathBuf;

use crate::args::{Args, Command, OutputFormat};
use crate::context::Context;
use crate::error::CommandError;
use crate::reaching::inventory::Inventory;
use crate::running::on_clone::remove_left_clone;
use belay_facts::Destination;
use belay_runner::{StateDir, has_k3s_service};

/// Runs the command and returns its exit code.
pub async fn run(args: Args) -> Result<u8, CommandError> {
    let state = args.state.map_or_else(StateDir::of_this_user, StateDir::new);
    let output = args.output;
    let format = match (output.common_format(), &args.command) {
        (Some(format), _) => format,
        // `check` prints its findings as junit, sarif or markdown by itself. Everything else is JSON, since a machine
        // reads it.
        (None, Command::Check(_)) => OutputFormat::Json,
        (None, _) => {
            return Err(CommandError::usage("only `belay check` prints junit, sarif and markdown")
                .with_hint("to print the report of a run in such a format: belay report --format junit|markdown"));
        }
    };
    let node = node_by_inventory(args.node, &args.command)?;
    let context = Context::new(state, format, node_with_ssh_config(node, args.ssh_config)?);
    remove_left_clone().await;
    match args.command {
        Command::Check(args) => check::check(&context, &args, output).await,
        Command::Rehearse(args) => rehearse::rehearse(&context, &args).await,
        Command::Drill(args) => drill::drill(&context, &args).await,
        Command::Plan(args) => plan::plan(&context, args).await,
        Command::Apply(args) => apply::apply(&context, &args).await,
        Command::Upgrade(args) => upgrade::upgrade(&context, &args).await,
        Command::Auto(args) => auto::auto(&context, &args).await,
        Command::Approve(args) => approve::approve(&context, &args),
        Command::Backup(args) => backup::backup(&context, &args).await,
        Command::Rollback(args) => rollback::rollback(&context, &args).await,
        Command::Restore(args) => restore::restore(&context, &args).await,
        Command::Resume(args) => resume::resume(&context, &args).await,
        Command::Halt(args) => halt::halt(&context, &args).await,
        Command::Abandon(args) => abandon::abandon(&context, &args).await,
        Command::Watch(args) => watch::watch(&context, &args).await,
        Command::Report(args) => report::report(&context, &args),
        Command::Logs(args) => logs::logs(&context, &args).await,
        Command::Journal(args) => journal::journal(&context, &args.verb).await,
        Command::Notify => notify::notify(&context).await,
        Command::Tend(args) => tend::tend(&context, &args).await,
        Command::Prune(args) => prune::prune(&context, &args).await,
        Command::Versions(args) => versions::versions(&context, &args).await,
        Command::Explain(args) => explain::explain(&context, &args),
        Command::Knowledge(args) => knowledge::knowledge(&context, &args.verb).await,
        Command::Config(args) => config::config(&context, &args.verb).await,
        Command::Completion { shell } => completion::completion(shell),
        Command::Man { directory } => man::man(&directory),
    }
}

/// The server of a command that has an inventory. On a machine without K3s, the inventory also names the server to check
/// or to upgrade. Never that to restore: an empty machine is the usual place for a restore.
fn node_by_inventory(node: Option<Destination>, command: &Command) -> Result<Option<Destination>, CommandError> {
    let (nodes, may_choose) = match command {
        Command::Check(args) => (&args.nodes, args.facts.is_none() && args.kubeconfig.is_none()),
        Command::Plan(args) => (&args.make.nodes, true),
        Command::Upgrade(args) => (&args.plan.nodes, true),
        Command::Rollback(args) => (&args.nodes, false),
        Command::Restore(args) => (&args.nodes, false),
        _ => return Ok(node),
    };
    let is_open = node.as_ref().map_or_else(|| may_choose && !has_k3s_service(), |node| node.user().is_none());
    match nodes.inventory.as_ref().filter(|_| is_open) {
        Some(file) => Inventory::read(file)?.server(node.as_ref()).map(Some),
        None => Ok(node),
    }
}

/// The node from `--node` with the file from `--ssh-config`.
fn node_with_ssh_config(
    node: Option<Destination>,
    config: Option<PathBuf>,
) -> Result<Option<Destination>, CommandError> {
    let Some(config) = config else { return Ok(node) };
    let node = node.ok_or_else(|| CommandError::usage("--ssh-config also needs --node [USER@]HOST[:PORT]"))?;
    // The path becomes part of the plan, which may be applied in another directory.
    let path = std::path::absolute(&config).ok().filter(|path| path.is_file());
    let path = path.ok_or_else(|| CommandError::usage(format!("there is no file {}", config.display())))?;
    Ok(Some(node.with_config(Some(path.to_string_lossy().into_owned()))))
}
