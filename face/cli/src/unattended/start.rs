//! Makes the plan of the next rung, as `belay upgrade --yes` does.

use std::ops::ControlFlow;

use belay_policy::{Outlook, State};
use clap::Parser as _;

use super::look::{Work, outlook_if_went_back, outlook_of_error};
use crate::args::{Args, Command, UpgradeArgs};
use crate::context::Context;
use crate::error::{CommandError, Kind};
use crate::planning::make::{Planned, make_plan_from, read_start, several_upgrades};
use crate::running::held::ensure_no_open_run_on_node;
use crate::running::run::Prepared;
use crate::running::telling::recipients;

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
    error.message = format!("the upgrade to {} cannot begin: {}", work.release, error.message);
    outlook_of_error(State::Blocked, error).about(&work.release)
}

async fn prepare(context: &Context, work: &Work) -> Result<ControlFlow<Outlook, Prepared>, CommandError> {
    let args = upgrade_args(&work.options)?;
    ensure_no_open_run_on_node(context, None).await?;
    recipients()?;
    let mut start = read_start(context, &args.plan).await?;
    let rungs = several_upgrades(&start, &args.plan.accept, &context.known()?.knowledge)?;
    start.to = rungs.into_iter().flatten().next().unwrap_or(start.to);
    if let Some(outlook) = outlook_if_went_back(&work.history, &start.to, &work.release, &work.running) {
        return Ok(ControlFlow::Break(outlook));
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
