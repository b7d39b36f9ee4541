//! Compares a cluster with its state before a committed run, and finds regressions.

use belay_checks::{AcceptedRisks, Finding};
use belay_engine::{ClusterEnd, EndState, Event};
use belay_plan::{Goal, Plan};
use belay_runner::{FailedRead, Gathered, Host, RunDir, ServerNode, gather_since};

use crate::context::Context;
use crate::error::Error;
use crate::plan_inputs::judge::judge;
use crate::readers::facts::gather_facts;
use crate::runs::run::hosts;

/// The last run that changed the cluster and committed. Backups and reboots leave K3s as it is.
pub fn last_committed(context: &Context) -> Result<Option<RunDir>, Error> {
    Ok(context
        .state
        .runs()?
        .into_iter()
        .rev()
        .find(|run| run.first_node_plan().is_ok_and(|plan| changes_k3s(plan.goal)) && has_committed(run)))
}

/// The time at which an ended run committed on its first node, or else on another, since the plan's first node need not be
/// upgraded first. `None` if no node has committed, or if the run was a backup or a reboot. While agents are still being
/// upgraded, the run rolls itself back, even though its server has committed.
pub fn commit_time(run: &RunDir) -> Result<Option<jiff::Timestamp>, Error> {
    let mut ends = run.records_of_all()?;
    ends.retain(|it| matches!(it.record.event, Event::End { state: EndState::Committed, .. }));
    let end = ends.iter().rfind(|it| it.node.is_none()).or(ends.first());
    let Some(end) = end.map(|end| &end.record) else { return Ok(None) };
    Ok((changes_k3s(run.first_node_plan()?.goal) && run.end()?.is_some()).then_some(end.at))
}

const fn changes_k3s(goal: Goal) -> bool {
    !matches!(goal, Goal::Backup | Goal::Reboot)
}

pub fn has_committed(run: &RunDir) -> bool {
    matches!(run.end(), Ok(Some(ClusterEnd::Whole(EndState::Committed))))
}

/// How a cluster differs from its state before a run.
pub struct JudgedSince {
    pub gathered: Gathered,
    pub findings: Vec<Finding>,
    pub failed_reads: Vec<FailedRead>,
}

/// Reads what has happened in the cluster since the run, and finds the regressions.
pub async fn judge_since(context: &Context, run: &RunDir, policy: &AcceptedRisks) -> Result<JudgedSince, Error> {
    let plan = run.plan()?;

    let server = ServerNode { name: plan.server.name.clone(), destination: context.server_of(&plan) };
    let mut gathered = gather_facts(server.destination.as_ref()).await?;
    let failed_reads = gather_since(run, &nodes_of(context, &plan), &server, &mut gathered).await?;
    let findings = judge(&gathered.facts, None, policy, &context.known()?.knowledge)?;
    Ok(JudgedSince { gathered, findings, failed_reads })
}

/// The nodes of a run, and how Belay reaches them.
pub fn nodes_of(context: &Context, plan: &Plan) -> Vec<ServerNode> {
    let of_host = |(name, host): (String, Host)| ServerNode { name, destination: host.destination };
    hosts(context, plan).into_iter().map(of_host).collect()
}
