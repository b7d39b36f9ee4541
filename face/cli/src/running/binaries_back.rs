//! The nodes to which a rollback gives only their earlier binary: agents, and each of several servers.
//!
//! The run has left that binary beside the present one.

use belay_engine::{EndState, RunState};
use std::collections::BTreeMap;

use belay_facts::{CopyKind, Destination, Facts, NodeRole, Span, WayClass};
use belay_node::Restorable;
use belay_plan::{BinaryRestoreRequest, ClusterPlan, Part, Plan, Server, binary_restore_plan};
use belay_runner::RunDir;

use crate::args::NodesArgs;
use crate::context::today;
use crate::error::CommandError;
use crate::output;
use crate::reaching::facts::add_other_nodes;
use crate::reaching::link::open_link;
use crate::reaching::options::NodeOptions;
use crate::running::earlier_copy::restore_source;

/// A committed run of several nodes, which the user wants to take back.
pub struct RunOfCluster<'a> {
    pub dir: &'a RunDir,
    pub plan: &'a ClusterPlan,
    pub nodes: &'a NodesArgs,
}

/// The plans of the nodes that get only their binary back, and all servers of the cluster.
pub struct BinariesBack {
    /// The first one is that through which Belay reaches the cluster.
    pub servers: Vec<Server>,
    pub of_servers: Vec<Plan>,
    pub agents: Vec<Plan>,
}

impl RunOfCluster<'_> {
    /// Whether the only server still has the version that it got from the run. Its earlier data go back with it.
    pub fn server_goes_back(&self, facts: &Facts) -> Result<bool, CommandError> {
        let now = facts.nodes.first().and_then(|node| node.binary.as_ref()?.version.as_ref());
        Ok(self.committed()?.iter().any(|plan| plan.way_back.class.keeps_copy() && now != Some(&plan.from)))
    }

    /// Makes the plan for each agent, and for each of several servers, that still has the version that it got from the
    /// run. Logs in to these nodes, and adds their facts to those of the server.
    pub async fn plan_binaries(
        &self,
        facts: &mut Facts,
        server: Option<&Destination>,
        soak: Span,
    ) -> Result<BinariesBack, CommandError> {
        let mut back =
            BinariesBack { servers: servers_of(facts, server, None), of_servers: Vec::new(), agents: Vec::new() };
        // Without an API, no gate could say whether a node is well.
        let Some(cluster) = facts.cluster.as_ref().map(|cluster| cluster.nodes.clone()) else {
            if !self.plan.servers.is_empty() {
                return Err(CommandError::refused(
                    "no server answers, and each has to say whether it can do without another one",
                )
                .with_hint("see in the log why K3s does not start, on each server: journalctl -u k3s"));
            }
            output::print_note(&format!(
                "The API does not answer, so the server goes back alone. Take the agents back after that: belay rollback {}",
                self.dir.id()
            ));
            return Ok(back);
        };
        let options = NodeOptions::read(self.nodes)?;
        options.ensure_in_cluster(&cluster)?;
        let committed = self.committed()?;
        self.ensure_old_etcd_starts(&committed, facts)?;
        let has_new = |plan: &Plan| {
            cluster.iter().any(|node| node.name == plan.node() && node.kubelet != plan.from.tag())
                && !options.is_left_out(plan.node())
        };
        let mut go_back: Vec<&Plan> =
            committed.into_iter().filter(|plan| !plan.way_back.class.keeps_copy() && has_new(plan)).collect();
        let known = facts.nodes.first().map(|node| node.name.clone()).unwrap_or_default();
        let mut names: Vec<&str> = go_back.iter().map(|plan| plan.node()).collect();
        names.push(&known);
        let ssh = add_other_nodes(&options.for_nodes(&names, self.plan, &cluster), facts, server).await?;
        back.servers = servers_of(facts, server, Some(&ssh));
        let leads_etcd = |plan: &&Plan| {
            let node = facts.nodes.iter().find(|node| node.name == plan.node());
            node.and_then(|node| node.datastore.as_ref()?.etcd.as_ref()?.leads) == Some(true)
        };
        go_back.sort_by_key(leads_etcd);
        for plan in go_back {
            let to = ssh.get(plan.node());
            let found = kept_binary(plan.node(), to, &self.dir.id()).await?;
            let facts = facts.of_node(plan.node()).ok_or(belay_plan::Refusal::Facts)?;
            let (ssh, date) = (to.cloned(), today());
            let request =
                BinaryRestoreRequest { to: found.version.clone(), source: restore_source(found), ssh, soak, date };
            let plan = binary_restore_plan(&facts, request)?;
            if plan.way_back.class.is_of_member() { back.of_servers.push(plan) } else { back.agents.push(plan) }
        }
        Ok(back)
    }

    /// The running etcd decides, because a plan may not have known the etcd of its release. The plan counts where etcd
    /// does not tell.
    fn ensure_old_etcd_starts(&self, committed: &[&Plan], now: &Facts) -> Result<(), CommandError> {
        let Some(server) = committed.iter().find(|plan| plan.way_back.class.is_of_member()) else { return Ok(()) };
        let has_last = committed.iter().any(|plan| plan.way_back.class == WayClass::LastMember);
        let etcd = self.dir.facts("facts.json").map(|before| Part::etcd_between(&before, now, has_last));
        let has = match etcd {
            Some(etcd) if etcd.moved().is_some() => "has",
            etcd if has_last && etcd.as_ref().is_none_or(Part::may_move) => "may have",
            _ => return Ok(()),
        };
        Err(CommandError::refused(format!(
            "etcd of all servers {has} moved on with {}, and that of {} does not start on its files any more",
            server.to, server.from
        ))
        .with_hint(format!(
            "see how to restore the whole cluster by hand, as it was before the run: belay restore {}",
            self.dir.id()
        )))
    }

    /// The plans of the nodes on which the run has committed.
    fn committed(&self) -> Result<Vec<&Plan>, CommandError> {
        let states = self.dir.states()?;
        let is_committed = |plan: &&Plan| states.get(plan.node()).and_then(RunState::end) == Some(EndState::Committed);
        Ok(self.plan.nodes.iter().filter(is_committed).collect())
    }
}

/// What a run has left on a node to go back with.
pub async fn kept_binary(node: &str, to: Option<&Destination>, run: &str) -> Result<Restorable, CommandError> {
    let found = open_link(to).await?.restorables().await?;
    found.into_iter().find(|one| one.what == CopyKind::Kept && one.run == run).ok_or_else(|| {
        CommandError::refused(format!(
            "{node} no longer has its binary from before run {run}: the next run that commits there removes it, and so \
             does `belay prune`"
        ))
        .with_hint(format!("install the earlier version there by hand, or leave {node} out: --without {node}"))
    })
}

/// All servers in these facts, and how to reach them. The first one is at `server`.
fn servers_of(facts: &Facts, server: Option<&Destination>, ssh: Option<&BTreeMap<String, Destination>>) -> Vec<Server> {
    let known = facts.nodes.first().map(|node| Server { name: node.name.clone(), ssh: server.cloned() });
    let others = facts.nodes.iter().skip(1).filter(|node| node.role == NodeRole::Server);
    let others =
        others.map(|node| Server { name: node.name.clone(), ssh: ssh.and_then(|ssh| ssh.get(&node.name).cloned()) });
    known.into_iter().chain(others).collect()
}
