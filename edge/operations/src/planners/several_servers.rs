//! Logs in to the servers that are restored together.

use belay_facts::{Destination, Facts, KubeNode};
use belay_plan::{EarlierState, Plan, RollbackPlanner};

use super::split_brain::{ensure_no_split_brain, remaining_servers};
use crate::error::Error;
use crate::logins::options::NodeOptions;
use crate::logins::problem::refusal;
use crate::logins::reach::reach_each;
use crate::readers::stored_copy::add_binaries;

pub async fn plan_servers(
    planner: &mut RollbackPlanner,
    earlier: &EarlierState,
    options: NodeOptions,
    server: Option<&Destination>,
) -> Result<Plan, Error> {
    let nodes_in = |facts: &Facts| facts.cluster.iter().flat_map(|it| it.nodes.clone()).collect::<Vec<KubeNode>>();
    let current_nodes = nodes_in(&planner.facts);
    let members = planner.adopt_earlier_nodes(earlier, &options.left_out())?;
    let backup_nodes = nodes_in(&planner.facts);
    let remaining = remaining_servers(&members, &current_nodes, &backup_nodes);
    options.ensure_in_cluster(&[current_nodes.as_slice(), &backup_nodes, &remaining].concat())?;
    ensure_no_split_brain(&members, &remaining, &options, &planner.facts, server).await?;
    let options = options.only_for(&backup_nodes);
    let (reached, problems) = reach_each(&options, &planner.facts, server).await?;
    if !problems.is_empty() {
        let mut failed_nodes: Vec<&str> = problems.iter().map(|problem| problem.node.as_str()).collect();
        failed_nodes.sort_unstable();
        let hint = format!(
            "or restore without the nodes that are lost or powered off: --without {}",
            failed_nodes.join(" --without ")
        );
        let count = reached.len() + problems.len();
        return Err(refusal(problems, count).with_hint(hint));
    }
    for node in reached {
        planner.ssh.extend(node.to.map(|to| (node.name, to)));
        planner.facts.nodes.extend(node.inspected.map(|inspected| inspected.node));
    }
    let (agents, run) = planner.newer_agents(&earlier.copy);
    add_binaries(planner, &agents, run).await?;
    Ok(planner.plan_servers(earlier, &members, options.left_out())?)
}
