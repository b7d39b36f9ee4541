//! Makes the plan of the next rung, as `belay upgrade --yes` does.

use std::collections::BTreeSet;
use std::ops::ControlFlow;

use belay_facts::K3sVersion;
use belay_policy::{Outlook, State};
use clap::Parser as _;

use super::look::{Work, outlook_if_went_back, outlook_of_error};
use crate::args::{Args, Command, UpgradeArgs};
use crate::context::Context;
use crate::error::{CommandError, Kind};
use crate::planning::download::download_release;
use crate::planning::make::{Planned, Start, make_plan_from, read_start, several_upgrades};
use crate::reaching::facts::add_other_nodes;
use crate::reaching::options::NodeOptions;
use crate::running::held::ensure_no_open_run_on_node;
use crate::running::run::Prepared;

/// Breaks with the reason if there is no plan.
pub async fn prepare_next_rung(context: &Context, work: &Work) -> ControlFlow<Outlook, Prepared> {
    let prepared =
        prepare(context, work).await.unwrap_or_else(|error| ControlFlow::Break(outlook_of_refusal(work, error)));
    prepared.map_break(|outlook| outlook.about(&work.release))
}

pub fn outlook_of_refusal(work: &Work, mut error: CommandError) -> Outlook {
    if error.kind == Kind::NothingToDo {
        return Outlook::new(State::UpToDate, error.message);
    }
    if error.hints.iter().any(|hint| hint.contains("--accept")) {
        error.hints.push("in the policy, that is: accept: ['RULE=REASON@DATE']".to_owned());
    }
    if work.options.iter().any(|option| option.starts_with("--without")) && error.kind == Kind::Usage {
        error.hints.push("--without stands for the key `without` of the policy".to_owned());
    }
    error.message = format!("the upgrade to {} cannot begin: {}", work.release, error.message);
    outlook_of_error(State::Blocked, error).about(&work.release)
}

async fn prepare(context: &Context, work: &Work) -> Result<ControlFlow<Outlook, Prepared>, CommandError> {
    let args = upgrade_args(&work.options)?;
    ensure_no_open_run_on_node(context, None).await?;
    let start = start_of_next_rung(context, &args).await?;
    if let Some(outlook) = outlook_if_went_back(&work.history, &start.to, &work.release, &work.running) {
        return Ok(ControlFlow::Break(outlook));
    }
    // Only an accepted risk lets the next rung skip a minor.
    let is_new = work.running.iter().all(|running| running.minor < start.to.minor);
    if is_new && start.releases.is_later_minor(start.to.minor) && !work.needs_approval {
        return Err(CommandError::refused("a policy never skips a minor on its way to one that Belay does not know")
            .with_hint("let the policy want the next minor first"));
    }
    let Planned { plan, facts, findings, preview } = make_plan_from(context, &args.plan, start).await?;
    if let Some(node) = plan.nodes.iter().find(|node| node.from > node.to) {
        return Err(CommandError::refused(format!(
            "{} runs {}, and a policy never downgrades",
            node.node(),
            node.from
        )));
    }
    Ok(ControlFlow::Continue(Prepared {
        plan,
        facts,
        findings,
        preview,
        follow_ups: args.follow_ups.times(),
        allowance: None,
    }))
}

/// Brings the next rung into the cache, for the processors of all nodes. Returns its release.
pub async fn download_next_rung(context: &Context, work: &Work) -> Result<K3sVersion, CommandError> {
    let args = upgrade_args(&work.options)?;
    let Start { to, mut gathered, .. } = start_of_next_rung(context, &args).await?;
    // A node that is off now must not hold up the download for the server.
    let reached = add_other_nodes(&NodeOptions::read(&args.plan.nodes)?, &mut gathered.facts, None).await;
    for arch in gathered.facts.nodes.iter().map(|node| node.arch.as_str()).collect::<BTreeSet<_>>() {
        download_release(context, &to, arch, &args.plan.source).await?;
    }
    reached.map(|_| to)
}

async fn start_of_next_rung(context: &Context, args: &UpgradeArgs) -> Result<Start, CommandError> {
    let mut start = read_start(context, &args.plan).await?;
    let rungs = several_upgrades(&start, &args.plan.accept, &context.known()?.knowledge)?;
    start.to = rungs.into_iter().flatten().next().unwrap_or(start.to);
    Ok(start)
}

/// The options go through the command line's parser, so they get its defaults and its environment variables.
fn upgrade_args(options: &[String]) -> Result<UpgradeArgs, CommandError> {
    let inventory = std::env::var("BELAY_INVENTORY").ok().map(|file| format!("--inventory={file}"));
    let words = ["belay", "upgrade", "--yes"].into_iter().chain(options.iter().chain(&inventory).map(String::as_str));
    match Args::try_parse_from(words).map(|args| args.command) {
        Ok(Command::Upgrade(args)) => Ok(args),
        Ok(_) => Err(CommandError::internal("`belay upgrade` was read as another command")),
        Err(error) => {
            let message = error.to_string();
            let first = message.lines().next().unwrap_or_default().trim_start_matches("error: ");
            Err(CommandError::usage(first).with_hint("correct it in /etc/default/belay"))
        }
    }
}
