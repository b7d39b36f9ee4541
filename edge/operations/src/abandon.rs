//! Permanently ends a run that neither `resume` nor `rollback` can finish.
//!
//! The run is ended first on the node, where it could still act or keep K3s down, and then in this machine's journal.

use std::collections::BTreeMap;

use belay_facts::{Destination, ErrorCode, Life};
use belay_node::{Abandonment, LinkError};
use belay_plan::Goal;
use belay_runner::{Holding, RunDir, RunError, abandon as end_journal};
use serde::Serialize;

use crate::context::Context;
use crate::error::Error;
use crate::logins::link::open_link;
use crate::readers::held::find_open_run;
use crate::request::Mode;
use crate::root::ensure_root;

/// The result as JSON.
#[derive(Serialize)]
#[serde(rename_all = "kebab-case")]
pub struct Abandoned {
    pub run: String,
    /// What the run leaves on the node; `None` if the node has no such open run.
    pub node: Option<Abandonment>,
    /// What the run leaves on each of its other nodes that have not ended it.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub other_nodes: BTreeMap<String, Abandonment>,
    /// False with `--dry-run`.
    pub abandoned: bool,
}

/// `show` is called with what would be left behind, before the user is asked to confirm.
pub async fn abandon(
    context: &Context,
    named: Option<&str>,
    mode: Mode,
    show: impl Fn(&Abandoned),
) -> Result<Abandoned, Error> {
    let here = context.state.find(named).ok();
    // The first node of a reboot may be the one that has stayed down.
    let reboot = here.as_ref().and_then(|dir| dir.plan().ok()).filter(|plan| plan.goal() == Goal::Reboot);
    let first = here.as_ref().and_then(|dir| dir.first_node_plan().ok());
    let node = reboot.as_ref().map_or_else(|| context.node_for(first.as_ref()), |plan| context.server_of(plan));
    ensure_root(node.as_ref())?;
    let mut link = open_link(node.as_ref()).await?;
    let held = find_open_run(context, &mut link).await?;
    let run = choose_run(named, held.as_ref(), here.as_ref())?;
    let held = held.filter(|held| held.run == run);
    if let Some(held) = held.as_ref().filter(|held| matches!(held.life, Life::Lives | Life::Paused)) {
        return Err(Error::refused(ErrorCode::RunUnfinished, held).with_hint(held.hint()));
    }
    let on_node = match &held {
        Some(_) => Some(link.abandon(&run, true).await?),
        None => None,
    };
    let open_here = here.filter(|dir| dir.id() == run);
    let others = open_here.as_ref().map(|dir| other_nodes(dir, node.as_ref())).unwrap_or_default();
    let other_nodes = abandon_on_others(&others, &run, true).await;
    let foreseen = Abandoned { run: run.clone(), node: on_node, other_nodes, abandoned: false };
    show(&foreseen);
    match mode {
        Mode::Plan | Mode::DryRun => return Ok(foreseen),
        Mode::Ask => context.screen.ask(&format!("Abandon run {run} permanently?"))?,
        Mode::Yes => {}
    }
    let on_node = match foreseen.node {
        Some(_) => Some(link.abandon(&run, false).await?),
        None => None,
    };
    let others = if foreseen.other_nodes.is_empty() { &[] } else { others.as_slice() };
    let other_nodes = abandon_on_others(others, &run, false).await;
    if let Some(dir) = open_here {
        match end_journal(&dir, "a user ended the run with belay abandon") {
            Ok(()) => {}
            // The run has ended on the node, and only the node matters here.
            Err(RunError::Ended { .. }) if on_node.is_some() => {}
            Err(error) if on_node.is_some() => {
                log::warn!("the run was abandoned on the node, but the local journal could not be updated: {error}")
            }
            Err(error) => return Err(error.into()),
        }
    }
    for node in belay_runner::lift_leftover_cordons(node.as_ref(), |other| other == run).await {
        log::info!("uncordoned {node}");
    }
    if let Ok(plan) = context.state.run(&run).plan() {
        match belay_runner::clean_up_abandoned(node.as_ref(), &plan).await {
            Ok(done) => done.iter().for_each(|change| log::info!("{change}")),
            Err(why) => {
                log::warn!("pods with the label upgrade.belay/restart, or the canary volume, may be left: {why}")
            }
        }
    }
    Ok(Abandoned { run, node: on_node, other_nodes, abandoned: true })
}

/// The nodes of the run other than `asked`, and how Belay reaches them.
fn other_nodes(dir: &RunDir, asked: Option<&Destination>) -> Vec<(String, Option<Destination>)> {
    let Ok(plan) = dir.plan() else { return Vec::new() };
    let is_reboot = plan.goal() == Goal::Reboot && !plan.is_single_server();
    let nodes =
        plan.nodes.into_iter().skip(usize::from(!is_reboot)).filter(|node| !is_reboot || node.ssh.as_ref() != asked);
    nodes.map(|plan| (plan.node().to_owned(), plan.ssh)).collect()
}

/// Ends the run on each of these nodes that has not ended it. An unreachable node may be the reason why the user abandons the
/// run, so Belay continues with the others.
async fn abandon_on_others(
    nodes: &[(String, Option<Destination>)],
    run: &str,
    dry_run: bool,
) -> BTreeMap<String, Abandonment> {
    let mut ended = BTreeMap::new();
    for (node, to) in nodes {
        match abandon_if_open(to.as_ref(), run, dry_run).await {
            Ok(on_node) => ended.extend(on_node.map(|on_node| (node.clone(), on_node))),
            Err(error) => {
                let to = to.as_ref().map_or_else(String::new, |to| format!(" --node {to}"));
                log::warn!(
                    "the run may still be open on {node}: {error}\n  next: abandon it there when {node} is reachable: \
                     belay abandon {run}{to}"
                );
            }
        }
    }
    ended
}

async fn abandon_if_open(to: Option<&Destination>, run: &str, dry_run: bool) -> Result<Option<Abandonment>, LinkError> {
    let mut link = open_link(to).await?;
    match link.held().await?.filter(|held| held.run == run) {
        Some(_) => link.abandon(run, dry_run).await.map(Some),
        None => Ok(None),
    }
}

/// The run that the user named, else the unfinished run on the node, else the last run in the state directory.
fn choose_run(named: Option<&str>, held: Option<&Holding>, here: Option<&RunDir>) -> Result<String, Error> {
    let found = match (named, held, here) {
        (Some(named), Some(held), _) if held.run == named => held.run.clone(),
        (Some(_), _, Some(dir)) | (None, None, Some(dir)) => dir.id(),
        (None, Some(held), _) => held.run.clone(),
        (Some(named), held, None) => {
            let error = Error::refused(
                ErrorCode::NotFound,
                format!("there is no run {named} on this machine, and none is unfinished on the node"),
            );
            return Err(match held {
                Some(held) => {
                    error.with_hint(format!("to abandon the unfinished run on the node: belay abandon {}", held.run))
                }
                None => error.with_hint("list all runs: belay report --list"),
            });
        }
        (None, None, None) => {
            return Err(Error::refused(ErrorCode::NotFound, "there is no run to abandon")
                .with_hint("list all runs: belay report --list"));
        }
    };
    Ok(found)
}
