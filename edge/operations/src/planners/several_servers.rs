//! Logs in to the servers that are restored together, and looks at those that stay.

use std::time::Duration;

use belay_facts::{Destination, Facts, KubeNode};
use belay_plan::{EarlierState, GoingBack, Plan};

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
    options.ensure_in_cluster(&[now.as_slice(), &then].concat())?;
    // Lost servers take long not to answer, so Belay asks them only if it matters.
    if members.ensure_no_split(&members.stay).is_err() {
        let mut running = running_servers(&options.reaching_only(&members.stay, &then), &back.facts, server).await;
        // A broken database leaves a lost server ready for ever. The database itself tells later who is connected.
        let counts = |node: &&KubeNode| node.ready && !(members.share_database && options.is_left_out(&node.name));
        running.extend(now.iter().filter(counts).map(|node| node.name.clone()));
        members
            .ensure_no_split(&members.stay.iter().filter(|name| running.contains(name)).cloned().collect::<Vec<_>>())?;
    }
    let options = options.only_for(&then);
    let (reached, problems) = reach_each(&options, &back.facts, server).await?;
    if !problems.is_empty() {
        let mut silent: Vec<&str> = problems.iter().map(|problem| problem.node.as_str()).collect();
        silent.sort_unstable();
        let cure = format!(
            "or restore the others without what is lost or switched off: --without {}",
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

/// The nodes on which K3s runs, by their own word or by an open port of the API or of etcd. One that answers in no way is lost.
async fn running_servers(options: &NodeOptions, facts: &Facts, server: Option<&Destination>) -> Vec<String> {
    let (reached, problems) = reach_each(options, facts, server).await.unwrap_or_default();
    let runs = |state: &str| matches!(state, "active" | "activating");
    let told = reached
        .into_iter()
        .filter_map(|it| it.inspected?.node.unit.filter(|unit| runs(&unit.active_state)).and(Some(it.name)));
    let mut running: Vec<String> = told.collect();
    let nodes = facts.cluster.iter().flat_map(|cluster| &cluster.nodes);
    for node in nodes.filter(|node| problems.iter().any(|problem| problem.node == node.name)) {
        let connect = |port| tokio::net::TcpStream::connect((node.address.clone().unwrap_or_default(), port));
        let opens = async |port| matches!(tokio::time::timeout(Duration::from_secs(3), connect(port)).await, Ok(Ok(_)));
        if tokio::join!(opens(6443), opens(2380)) != (false, false) {
            running.push(node.name.clone());
        }
    }
    running
}
