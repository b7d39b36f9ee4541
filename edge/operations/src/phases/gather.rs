//! Phase 2: reads the facts of the server, its API and the other nodes. `readers/` and `logins/` do the individual reads.

use std::collections::BTreeMap;

use belay_checks::Finding;
use belay_facts::{Destination, Facts, K3sVersion, Life};
use belay_runner::{Gathered, Holding, measured_start};

use super::resolve::{ResolvedUpgrade, RunOptions};
use crate::context::Context;
use crate::error::Error;
use crate::logins::facts::{add_other_nodes, without_left_out};
use crate::logins::options::NodeOptions;
use crate::plan_inputs::canaries::find_canaries;
use crate::plan_inputs::judge::describe_open_run;
use crate::plan_inputs::upgrade_path::{UpgradePath, ensure_can_take_hops, find_upgrade_path};
use crate::readers::facts::{add_rehearsals, gather_facts_with};
use crate::readers::failed_upgrades::add_failed_upgrades;
use crate::request::{Objects, Upgrade};

mod check;
mod clone_source;

pub use check::{CheckFacts, Reached, gather_check};
pub use clone_source::{CloneSource, ensure_unit_is_loaded, gather_clone_source};

/// The facts of the API, and of every node that takes part.
pub struct GatheredFacts {
    pub(super) facts: Facts,
    nodes: NodeOptions,
    /// How Belay reaches each node that is not this machine.
    pub ssh: BTreeMap<String, Destination>,
    /// What could not be read.
    pub notes: Vec<String>,
    /// The process that holds the server's unfinished run, if there is such a run.
    holding: Option<Holding>,
}

pub struct GatheredUpgrade {
    pub options: RunOptions,
    pub path: UpgradePath,
    pub cluster: GatheredFacts,
    pub canaries: Vec<String>,
}

pub async fn gather_upgrade(
    context: &Context,
    request: &Upgrade,
    resolved: ResolvedUpgrade,
) -> Result<GatheredUpgrade, Error> {
    let ResolvedUpgrade { target, options } = resolved;
    let objects = request.objects.unwrap_or(Objects::Quick);
    let mut server = gather_facts_with(context.node(), Some(objects), true).await?.ensure_up()?;
    // The upgrade path depends only on the server, so it can be refused without logging in to other nodes.
    let path = choose_path(context, request, &server.facts, target).await?;
    add_rehearsals(&context.state, &mut server.facts)?;
    add_failed_upgrades(&context.state, &mut server.facts);
    add_measured_start(context, &mut server.facts);
    let cluster = GatheredFacts::with_other_nodes(server, &options.nodes, context.node()).await?;
    let canaries = find_canaries(context, &request.canaries, &cluster.participants()).await?;
    Ok(GatheredUpgrade { options, path, cluster, canaries })
}

pub async fn gather_reboot(context: &Context, options: &RunOptions) -> Result<GatheredFacts, Error> {
    let server = gather_facts_with(context.node(), None, true).await?.ensure_up()?;
    GatheredFacts::with_other_nodes(server, &options.nodes, context.node()).await
}

impl GatheredFacts {
    async fn with_other_nodes(server: Gathered, nodes: &NodeOptions, at: Option<&Destination>) -> Result<Self, Error> {
        let mut gathered = Self::of_server(server, nodes);
        gathered.ssh = add_other_nodes(nodes, &mut gathered.facts, at).await?;
        Ok(gathered)
    }

    fn of_server(server: Gathered, nodes: &NodeOptions) -> Self {
        let Gathered { facts, notes, holding, .. } = server;
        Self { facts, nodes: nodes.clone(), ssh: BTreeMap::new(), notes, holding }
    }

    pub const fn facts(&self) -> &Facts {
        &self.facts
    }

    pub fn into_facts(self) -> Facts {
        self.facts
    }

    /// The facts that the rules evaluate. They exclude the nodes that the user left out.
    pub fn participants(&self) -> Facts {
        without_left_out(&self.facts, &self.nodes)
    }

    /// Adds the process that holds an unfinished run to the finding about that run.
    pub fn describe_open_run(&self, findings: &mut [Finding]) {
        describe_open_run(findings, self.holding.as_ref());
    }

    /// Whether a process is executing a run on this server, as far as Belay can tell.
    pub fn has_active_run(&self) -> bool {
        self.holding.as_ref().is_some_and(|holding| matches!(holding.life, Life::Lives | Life::Elsewhere))
    }
}

async fn choose_path(
    context: &Context,
    request: &Upgrade,
    facts: &Facts,
    target: K3sVersion,
) -> Result<UpgradePath, Error> {
    let path = match request.allows_hops {
        true => find_upgrade_path(context, &request.source.channels, &request.accept, facts, target).await?,
        false => UpgradePath::direct(target),
    };
    ensure_can_take_hops(request, facts, &path)?;
    Ok(path)
}

/// How long K3s took to start in an earlier run, for a unit whose readiness systemd cannot see.
fn add_measured_start(context: &Context, facts: &mut Facts) {
    let cluster = facts.cluster.as_ref().map(|cluster| cluster.id.clone()).unwrap_or_default();
    if let Some(unit) = facts.asked_node_mut().and_then(|node| node.unit.as_mut()) {
        unit.up_after = measured_start(&context.state, &cluster);
    }
}
