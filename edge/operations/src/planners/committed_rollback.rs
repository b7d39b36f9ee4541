//! Plans the rollback of a run that has committed, as a new run (ADR 0008).
//!
//! The rollback either keeps the current data and replaces only the binaries, or also restores the rollback copy of the
//! datastore. The latter discards later writes, so the user must confirm it.

use belay_engine::{EndState, RunState};
use belay_facts::{CopyKind, Destination, ErrorCode, Facts};
use belay_plan::{NodePlan, Plan, RollbackPlanner, joined_agents, nodes_to_roll_back};
use belay_runner::RunDir;

use super::joined_agents::add_binaries_of_joined;
use super::loss::ensure_loss_is_confirmed;
use super::restore::{read_cluster, read_earlier};
use crate::context::Context;
use crate::error::Error;
use crate::logins::facts::add_other_nodes;
use crate::logins::link::open_link;
use crate::logins::options::NodeOptions;
use crate::prepared::Prepared;
use crate::readers::stored_copy::add_binaries;
use crate::request::{Mode, RollbackData, RollbackOptions};

/// The run that is rolled back.
struct Committed<'a> {
    plan: &'a Plan,
    /// The plans of the nodes on which it has committed.
    nodes: Vec<&'a NodePlan>,
    facts: Option<Facts>,
    server: Option<Destination>,
}

pub async fn prepare_committed(
    context: &Context,
    dir: &RunDir,
    committed_at: jiff::Timestamp,
    request: &RollbackOptions,
    mode: Mode,
) -> Result<Prepared, Error> {
    let (plan, states) = (dir.plan()?, dir.states()?);
    let is_committed = |plan: &&NodePlan| states.get(plan.node()).and_then(RunState::end) == Some(EndState::Committed);
    let nodes = plan.nodes.iter().filter(is_committed).collect();
    let run = Committed { plan: &plan, nodes, facts: dir.facts("facts.json"), server: context.server_of(&plan) };
    let mut planner = read_cluster(run.server.as_ref(), request, None).await?;
    planner.fill_unread_from(run.facts.clone());

    let server_with_copy = run.nodes.iter().find(|node| node.way_back.class.keeps_copy());
    if server_with_copy.is_none() && request.data == RollbackData::Restore {
        return Err(Error::usage(format!(
            "run {} has no rollback copy of the datastore, so its rollback keeps the data",
            plan.id
        ))
        .with_hint(format!("to restore the datastore from its backup: belay restore {}", plan.id)));
    }
    // The server with the rollback copy, if its rollback restores the datastore by default.
    let server_to_restore = if server_with_copy.is_some() && planner.restores_datastore_by_default(&run.nodes) {
        server_with_copy
    } else {
        None
    };
    let obstacle = server_to_restore.and_then(|server| planner.ensure_data_can_stay(server, run.facts.as_ref()).err());
    let chart_risk = run.nodes.iter().find(|node| node.has_api()).and_then(|server| planner.chart_risk(server));
    let can_keep_data = server_to_restore.is_some() && obstacle.is_none() && chart_risk.is_none();
    let keeps_data = match request.data {
        RollbackData::Keep => obstacle.map_or(Ok(true), Err)?,
        RollbackData::Offer if server_to_restore.is_some() => can_keep_data,
        _ => server_to_restore.is_none() && !plan.is_single_server(),
    };
    if keeps_data || !plan.is_single_server() {
        add_agents_and_members(context, &mut planner, &run, request, keeps_data).await?;
    }
    if keeps_data {
        if server_to_restore.is_some() || server_with_copy.is_none() {
            planner.warnings.extend(chart_risk);
        }
        add_binaries(&mut planner, server_to_restore.map(|server| server.node()).as_slice(), &plan.id).await?;
        return plan_binaries(planner, run);
    }
    let earlier = read_earlier(context, &mut open_link(run.server.as_ref()).await?, CopyKind::Kept, &plan.id).await?;
    let rollback = planner.plan_server(&earlier)?.with_add_ons_from_before(&plan, planner.date);
    ensure_loss_is_confirmed(context, &planner, (&earlier.copy, committed_at), request, mode).await.map_err(
        |mut error| {
            if can_keep_data {
                let keep = format!(
                    "to keep the data instead (recommended): belay rollback {} --rollback-mode binary-only",
                    plan.id
                );
                // Add this hint last: scripts expect the command that confirms the loss in the first hint.
                error.hints.push(keep);
            }
            error
        },
    )?;
    Ok(Prepared::new(rollback, planner.facts))
}

fn plan_binaries(mut planner: RollbackPlanner, run: Committed<'_>) -> Result<Prepared, Error> {
    let id = &run.plan.id;
    if planner.binaries.is_empty() {
        return Err(Error::refused(
            ErrorCode::NotFound,
            format!("no node has a version from run {id} that can be rolled back"),
        )
        .with_hint(format!("see what the run did: belay report {id}")));
    }
    planner.warnings.iter().for_each(|warning| log::warn!("{warning}"));
    let plan = planner.plan_binaries(run.facts)?.with_add_ons_from_before(run.plan, planner.date);
    Ok(Prepared::new(plan.with_chart_guard(&planner.facts, planner.date), planner.facts))
}

/// Logs in to the nodes that have no rollback copy, and finds their earlier binaries.
async fn add_agents_and_members(
    context: &Context,
    planner: &mut RollbackPlanner,
    run: &Committed<'_>,
    request: &RollbackOptions,
    keeps_data: bool,
) -> Result<(), Error> {
    let options = NodeOptions::with_enrolment(context, &request.nodes)?;
    let nodes = nodes_to_roll_back(&run.nodes, run.facts.as_ref(), &planner.facts, &options.left_out())?;
    let Some(cluster) = planner.facts.cluster.as_ref().map(|cluster| cluster.nodes.clone()) else {
        if !run.plan.is_single_server() {
            let next = format!("Roll back the agents afterwards: belay rollback {}", run.plan.id);
            planner.warnings.push(format!("the API is not responding, so only the server is rolled back. {next}"));
        }
        return Ok(());
    };
    options.ensure_in_cluster(&cluster)?;
    // A newer patch on an agent is harmless, so a plain rollback needs no login there.
    let changes_minor = run.nodes.iter().any(|node| node.from.minor != node.to.minor);
    let includes_joined =
        keeps_data && (changes_minor || matches!(request.data, RollbackData::Keep | RollbackData::Offer));
    let joined =
        if includes_joined { joined_agents(run.plan, &planner.facts, &options.left_out()) } else { Vec::new() };
    let joined: Vec<String> = joined.into_iter().map(|node| node.name.clone()).collect();
    let queried_server = planner.facts.asked_node().map(|node| node.name.clone()).unwrap_or_default();
    let wanted: Vec<&str> =
        nodes.iter().copied().chain(joined.iter().map(String::as_str)).chain([queried_server.as_str()]).collect();
    planner.ssh =
        add_other_nodes(&options.for_nodes(&wanted, run.plan, &cluster), &mut planner.facts, run.server.as_ref())
            .await?;
    add_binaries(planner, &nodes, &run.plan.id).await?;
    add_binaries_of_joined(context, planner, &joined, run.plan).await
}
