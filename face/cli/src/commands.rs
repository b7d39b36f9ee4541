//! The commands of `belay`. `run` dispatches to the one on the command line.
//!
//! A command that starts a run only converts its arguments to a request (`args/`). Every other command has a file that shows its result.

mod abandon;
mod auto;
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
mod platform;
mod prune;
mod report;
mod restore;
mod status;
mod tend;
mod versions;
mod watch;

use std::path::PathBuf;

use belay_facts::Destination;
use belay_operations::{Context, Error, Exit, Inventory, operate, remove_leftover_clone, write_facts_for_planner};
use belay_runner::{StateDir, has_k3s_service};

use crate::args::{Args, Command, ConfigArgs, ConfigCommand, Output};
use crate::terminal::{Terminal, show_outcome};

pub async fn run(args: Args) -> Result<Exit, Error> {
    platform::ensure_runs_here(&args)?;
    let output = args.output;
    match (output, &args.command) {
        (Output::Text | Output::Json, _)
        | (Output::Junit | Output::Sarif | Output::Markdown, Command::Check(_))
        | (Output::Junit | Output::Markdown | Output::Html, Command::Report(_)) => {}
        _ => {
            return Err(Error::usage(
                "this command does not support that output format: only `belay check` (junit, sarif, markdown) and \
                 `belay report` (junit, markdown, html) have formats other than text and json",
            )
            .with_hint("omit --output, or use --output json"));
        }
    }
    let node = node_with_ssh_config(node_by_inventory(args.node, &args.command)?, args.ssh_config)?;
    let state = args.state.map_or_else(StateDir::of_this_user, StateDir::new);
    let node = node.map(|node| belay_operations::enrolment::with_own_key(&state, node));
    let context = &Context::new(state, node, &Terminal);
    remove_leftover_clone().await;
    let (request, mode) = match args.command {
        Command::Upgrade(args) => args.request(std::io::IsTerminal::is_terminal(&std::io::stdin()))?,
        Command::Apply(args) => args.request(),
        Command::Reboot(args) => args.request(),
        Command::Backup(args) => args.request(),
        Command::Resume(args) => args.request(),
        Command::Rollback(args) => args.request(std::io::IsTerminal::is_terminal(&std::io::stdin()))?,
        Command::Rehearse(args) => args.request()?,
        Command::Restore(args) if args.run.is_some() || args.backup.is_some() => args.request(),
        Command::Restore(_) => return restore::list_backups(context).await,
        Command::Drill(args) if args.weekly || args.no_weekly => return drill::set_weekly(context, args.weekly).await,
        Command::Drill(args) => args.clone.request(None),
        Command::Status => return status::status(context).await,
        Command::Check(args) => return check::check(context, args, output).await,
        Command::Plan(args) => return plan::plan(context, args).await,
        Command::Auto(args) => return auto::auto(context, &args).await,
        Command::Approve { args, dry_run } => return auto::approve(context, &args, dry_run).await,
        Command::FactsForPlanner { file } => return write_facts_for_planner(&file).await.map(|()| Exit::Done),
        Command::Halt(args) => return halt::halt(context, &args).await,
        Command::Abandon(args) => return abandon::abandon(context, &args).await,
        Command::Watch(args) => return watch::watch(context, &args).await,
        Command::Report(args) => return report::report(context, &args, output),
        Command::Logs(args) => return logs::logs(context, &args).await,
        Command::Journal(args) => return journal::journal(context, &args.verb).await,
        Command::Notify => return notify::notify(context).await,
        Command::Tend(consent) => return tend::tend(context, consent.mode()).await,
        Command::Prune(consent) => return prune::prune(context, consent.mode()).await,
        Command::Versions(args) => return versions::versions(context, &args).await,
        Command::Explain(args) => return explain::explain(context, &args),
        Command::Knowledge(args) => return knowledge::knowledge(context, &args.verb).await,
        Command::Config(args) => return config::config(context, &args.verb).await,
        Command::Completion { shell } => return completion::completion(shell),
        Command::Man { directory } => return man::man(&directory),
    };
    show_outcome(operate(context, &request, mode).await?)
}

/// Resolves the server for a command that has an inventory. On a machine without K3s, the inventory also selects the server to check or
/// upgrade. It never selects the server to restore, because a restore usually runs on a machine without K3s.
fn node_by_inventory(node: Option<Destination>, command: &Command) -> Result<Option<Destination>, Error> {
    let (nodes, may_choose) = match command {
        Command::Check(args) => {
            (&args.nodes, args.facts.is_none() && args.kubeconfig.is_none() && args.kube_context.is_none())
        }
        Command::Plan(args) => (&args.make.nodes, true),
        Command::Upgrade(args) => (&args.plan.nodes, true),
        Command::Reboot(args) => (&args.nodes, true),
        Command::Config(ConfigArgs { verb: ConfigCommand::Export(args) }) => (&args.nodes, true),
        Command::Rollback(args) => (&args.back.nodes, false),
        Command::Restore(args) => (&args.back.nodes, false),
        _ => return Ok(node),
    };
    let needs_inventory = match &node {
        Some(node) => node.user().is_none(),
        None => may_choose && !has_k3s_service(),
    };
    match &nodes.inventory {
        Some(file) if needs_inventory => Inventory::read(file)?.server(node.as_ref()).map(Some),
        _ => Ok(node),
    }
}

/// Combines the node from `--node` with the file from `--ssh-config`.
fn node_with_ssh_config(node: Option<Destination>, config: Option<PathBuf>) -> Result<Option<Destination>, Error> {
    let Some(config) = config else { return Ok(node) };
    let node = node.ok_or_else(|| Error::usage("--ssh-config also needs --node [USER@]HOST[:PORT]"))?;
    // The path becomes part of the plan, which may be applied in another directory.
    let path = std::path::absolute(&config).ok().filter(|path| path.is_file());
    let path = path.ok_or_else(|| Error::usage(format!("there is no file {}", config.display())))?;
    Ok(Some(node.with_config(Some(path.to_string_lossy().into_owned()))))
}
