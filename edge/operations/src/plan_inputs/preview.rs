//! The preview of an upgrade: what happens to workloads, and for how long.

use belay_checks::Finding;
use belay_facts::{Facts, K3sVersion};
use belay_plan::{Goal, MeasuredRun, NodePlan, Preview, PreviewRequest};

use crate::context::Context;
use crate::error::Error;
use crate::readers::report::read_report;

/// How many earlier upgrades of the node the expected times are based on.
const MAX_MEASURED: usize = 5;
/// How many of the latest runs are searched for them.
const MAX_SEARCHED: usize = 50;

/// Creates the preview of an upgrade to `to`, for the node of `plan` or else for the first node.
pub fn make_preview(
    context: &Context,
    facts: &Facts,
    findings: &[Finding],
    to: &K3sVersion,
    plan: Option<&NodePlan>,
) -> Result<Option<Preview>, Error> {
    let knowledge = &context.known()?.knowledge;
    let node = plan.map(NodePlan::node).or_else(|| Some(&facts.asked_node()?.name));
    let node_facts = node.and_then(|node| facts.of_node(node));
    let facts = node_facts.as_ref().unwrap_or(facts);
    let measured = measured_runs(context, facts);
    Ok(Preview::predict(PreviewRequest { facts, findings, knowledge, to, plan, measured: &measured }))
}

/// The upgrades of this node that were started on this machine, the latest first. Skips runs that cannot be read.
fn measured_runs(context: &Context, facts: &Facts) -> Vec<MeasuredRun> {
    let (Some(cluster), [node]) = (&facts.cluster, facts.nodes.as_slice()) else { return Vec::new() };
    let of_this_node =
        |plan: &NodePlan| plan.goal == Goal::Upgrade && plan.cluster.id == cluster.id && plan.node() == node.name;
    let runs = context.state.runs().unwrap_or_default();
    let runs = runs
        .into_iter()
        .rev()
        .take(MAX_SEARCHED)
        .filter(|run| run.first_node_plan().is_ok_and(|plan| of_this_node(&plan)));
    runs.filter_map(|run| belay_report_model::measured_run(&read_report(&run).ok()?)).take(MAX_MEASURED).collect()
}

#[cfg(test)]
mod tests;
