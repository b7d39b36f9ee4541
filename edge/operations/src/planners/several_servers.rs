//! Logs in to the servers that are restored together.

use belay_facts::{Destination, Facts, KubeNode};
use belay_plan::{EarlierState, GoingBack, Plan};

use super::split_brain::{ensure_no_split_brain, remaining_servers};
use crate::error::Error;
use crate::logins::options::NodeOptions;
use crate::logins::problem::refusal;
use crate::logins::reach::reach_each;
use crate::readers::stored_copy::add_binaries;

pub async fn plan_servers(
    back: &mut GoingBack,
    earlier: &EarlierState,
    options: NodeOptions,
    server: Option<&Destination>,
) -> Result<Plan, Error> {
    let nodes_in = |facts: &Facts| facts.cluster.iter().flat_map(|it| it.nodes.clone()).collect::<Vec<KubeNode>>();
    let now = nodes_in(&back.facts);
    let members = back.adopt_earlier_nodes(earlier, &options.left_out())?;
    let then = nodes_in(&back.facts);
    let remaining = remaining_servers(&members, &now, &then);
    options.ensure_in_cluster(&[now.as_slice(), &then, &remaining].concat())?;
    ensure_no_split_brain(&members, &remaining, &options, &back.facts, server).await?;
    let options = options.only_for(&then);
    let (reached, problems) = reach_each(&options, &back.facts, server).await?;
    if !problems.is_empty() {
        let mut silent: Vec<&str> = problems.iter().map(|problem| problem.node.as_str()).collect();
        silent.sort_unstable();
        let cure = format!(
            "or restore without the nodes that are lost or powered off: --without {}",
            silent.join(" --without ")
        );
        let count = reached.len() + problems.len();
        return Err(refusal(problems, count).with_hint(cure));
    }
    for node in reached {
        back.ssh.extend(node.to.map(|to| (node.name, to)));
        back.facts.nodes.extend(node.inspected.map(|inspected| inspected.node));
    }
    let (agents, run) = back.newer_agents(&earlier.copy);
    add_binaries(back, &agents, run).await?;
    Ok(back.plan_servers(earlier, &members, options.left_out())?)
}
