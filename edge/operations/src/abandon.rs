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

/// Abandons the run `requested_id`, or else the one that `choose_run` selects. `show` is called with what would be left
/// behind, before the user is asked to confirm.
pub async fn abandon(
    context: &Context,
    requested_id: Option<&str>,
    mode: Mode,
    show: impl Fn(&Abandoned),
) -> Result<Abandoned, Error> {
    let local_run = context.state.find(requested_id).ok();
    // The first node of a reboot may be the one that has stayed down.
    let reboot_plan = local_run.as_ref().and_then(|dir| dir.plan().ok()).filter(|plan| plan.goal() == Goal::Reboot);
    let first_plan = local_run.as_ref().and_then(|dir| dir.first_node_plan().ok());
    let node =
        reboot_plan.as_ref().map_or_else(|| context.node_for(first_plan.as_ref()), |plan| context.server_of(plan));
    ensure_root(node.as_ref())?;
    let mut link = open_link(node.as_ref()).await?;
    let holding = find_open_run(context, &mut link).await?;
    let run = choose_run(requested_id, holding.as_ref(), local_run.as_ref())?;
    let holding = holding.filter(|holding| holding.run == run);
    if let Some(holding) = holding.as_ref().filter(|holding| matches!(holding.life, Life::Lives | Life::Paused)) {
        return Err(Error::refused(ErrorCode::RunUnfinished, holding).with_hint(holding.hint()));
    }
    let on_node = match &holding {
        Some(_) => Some(link.abandon(&run, true).await?),
        None => None,
    };
    let matching_local_run = local_run.filter(|dir| dir.id() == run);
    let others = matching_local_run.as_ref().map(|dir| other_nodes(dir, node.as_ref())).unwrap_or_default();
    let other_nodes = abandon_on_others(&others, &run, true).await;
    let preview = Abandoned { run: run.clone(), node: on_node, other_nodes, abandoned: false };
    show(&preview);
    match mode {
        Mode::Plan | Mode::DryRun => return Ok(preview),
        Mode::Ask => context.screen.ask(&format!("Abandon run {run} permanently?"))?,
        Mode::Yes => {}
    }
    let on_node = match preview.node {
        Some(_) => Some(link.abandon(&run, false).await?),
        None => None,
    };
    let others = if preview.other_nodes.is_empty() { &[] } else { others.as_slice() };
    let other_nodes = abandon_on_others(others, &run, false).await;
    if let Some(dir) = matching_local_run {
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

/// The nodes of the run other than `first_node`, and how Belay reaches them.
fn other_nodes(dir: &RunDir, first_node: Option<&Destination>) -> Vec<(String, Option<Destination>)> {
    let Ok(plan) = dir.plan() else { return Vec::new() };
    let is_reboot = plan.goal() == Goal::Reboot && !plan.is_single_server();
    let mut nodes = plan.nodes;
    if is_reboot {
        // A multi-node reboot is abandoned through the plan's server, which need not be its first node.
        nodes.retain(|node| node.ssh.as_ref() != first_node);
    } else if !nodes.is_empty() {
        nodes.remove(0);
    }
    nodes.into_iter().map(|plan| (plan.node().to_owned(), plan.ssh)).collect()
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
            Ok(Some(abandonment)) => {
                ended.insert(node.clone(), abandonment);
            }
            Ok(None) => {}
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
    match link.held().await?.filter(|holding| holding.run == run) {
        Some(_) => link.abandon(run, dry_run).await.map(Some),
        None => Ok(None),
    }
}

/// The run that the user named, else the unfinished run on the node, else the last run in the state directory.
fn choose_run(
    requested_id: Option<&str>,
    holding: Option<&Holding>,
    local_run: Option<&RunDir>,
) -> Result<String, Error> {
    let found = match (requested_id, holding, local_run) {
        (Some(requested_id), Some(holding), _) if holding.run == requested_id => holding.run.clone(),
        (Some(_), _, Some(dir)) | (None, None, Some(dir)) => dir.id(),
        (None, Some(holding), _) => holding.run.clone(),
        (Some(requested_id), holding, None) => {
            let error = Error::refused(
                ErrorCode::NotFound,
                format!("there is no run {requested_id} on this machine, and none is unfinished on the node"),
            );
            return Err(match holding {
                Some(holding) => {
                    error.with_hint(format!("to abandon the unfinished run on the node: belay abandon {}", holding.run))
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
