//! The connection to `belay-helper`, the program that executes the steps on a node. A *link* is one such connection: it
//! leads to one helper process, over SSH or on this machine.

use belay_facts::{Destination, Facts};
use belay_node::{Link, LinkError, SshError};
use belay_plan::{Artifact, Goal, NodePlan};
use belay_vitals::LoadMeter;
use belay_wire::{CLONE_UNIT, FrameError, NodeTarget};
use tokio::time::Instant;

use super::ClusterAccess;
use super::dns::DnsAnswers;
use super::node_watch::NodeWatch;
use crate::facts::gather::endpoint_of_route;
use crate::records::error::RunError;

/// The helper on the node of a run: the link to it, and the data that each request carries.
///
/// A request reconnects if the link is broken. The route to a server's API uses that link, so requests also take the
/// [`ClusterAccess`].
pub struct NodeHelper {
    pub link: Link,
    /// The run that holds the lease on the node.
    pub(super) run: String,
    /// Whether the link leads to a clone.
    pub(super) is_clone: bool,
    /// The node's address for SSH; `None` if the node is this machine.
    pub(super) destination: Option<Destination>,
    /// What the helper on another machine sees of the API's port.
    pub(super) watch: Option<NodeWatch>,
    pub target: NodeTarget,
    /// The number of this Belay process within the run. Each takeover raises it, and the node rejects lower numbers.
    pub generation: u64,
    /// How often the link was opened again.
    pub(super) channel: u32,
    /// The node's load since this process started working on it.
    pub load: LoadMeter,
    /// How the cluster's DNS answered on the node in that time.
    pub dns: DnsAnswers,
    /// When this coordinator last renewed its lease on the node; `None` on a new link.
    pub(super) lease_renewed_at: Option<Instant>,
}

impl NodeHelper {
    /// Opens a new link after the old one broke. For a server, this also opens a new route to the API. An agent needs no
    /// API to be started or to roll back, so the link to its server is reopened only while the link to the agent works.
    pub async fn reconnect(&mut self, cluster: &mut ClusterAccess) -> Result<(), LinkError> {
        // A clone ends with its link, and a new link would lead to the live K3s.
        if self.is_clone {
            return Err(LinkError::Channel {
                node: self.link.node().to_owned(),
                what: "continue".to_owned(),
                source: FrameError::Closed,
            });
        }
        if cluster.lost_server().is_some() && !self.link.is_broken() {
            // The server may boot for minutes. Meanwhile the agent's lease must not expire.
            let _ = self.renew_lease_once().await;
            return cluster.reopen_server().await;
        }
        let link = Link::open(self.link.node(), self.destination.as_ref()).await?;
        if let Some((before, now)) = self.link.identity().virtual_address.zip(link.identity().virtual_address)
            && let Some(to) = self.destination.clone()
            && before.own != now.own
        {
            let says = format!("the address {} has moved to another node ({})", now.address, now.own);
            return Err(SshError::Unreachable { to, says }.into());
        }
        if cluster.server.is_some() {
            self.continue_on(link).await;
            return Ok(());
        }
        let endpoint = endpoint_of_route(link.api_route(&cluster.credentials.address).await?);
        self.continue_on(link).await;
        cluster.continue_at(endpoint);
        cluster.reopen_ingress_endpoints(&self.link).await;
        Ok(())
    }

    /// Uses a new link after the old one broke.
    async fn continue_on(&mut self, mut link: Link) {
        if let Some(watch) = &mut self.watch {
            watch.continue_on(&mut link).await;
        }
        self.link = link;
        self.lease_renewed_at = None;
        // A request from the old link may still reach the node. The node rejects it once it has seen the new channel number.
        self.channel += 1;
    }
}

/// Returns the description of the node that each request carries, and the binary that `stage` puts on the node.
pub(super) fn node_target(plan: &NodePlan, before: &Facts) -> Result<(NodeTarget, Option<Artifact>), RunError> {
    let plan_error = |why: &str| RunError::Plan { run: plan.id.clone(), why: why.to_owned() };
    let node = plan.preconditions.touched.first().ok_or_else(|| plan_error("it touches no node"))?;
    let node_facts = before.nodes.iter().find(|facts| facts.name == node.name);
    let arch = node_facts.map(|facts| facts.arch.as_str());
    let artifact = arch.and_then(|arch| plan.artifact(arch));
    if artifact.is_none() && !matches!(plan.goal, Goal::Backup | Goal::Drill | Goal::Reboot) {
        return Err(plan_error("it has no artifact for the node"));
    }
    let target = NodeTarget {
        // The helper refuses this unit for the live K3s, and replaces the paths for a clone.
        unit: if plan.goal.is_on_clone() { CLONE_UNIT.to_owned() } else { node.unit.clone() },
        binary: node.binary.clone(),
        data_dir: node.data_dir.clone(),
        datastore: node.datastore,
        old: node.binary_digest,
        old_version: node.version.clone(),
        new: artifact.map_or(node.binary_digest, |artifact| artifact.sha256),
        new_version: plan.to.clone(),
        timeout_stop: node.timeout_stop,
        way_back: plan.way_back.class,
        verifies_data: plan.verifies_data,
        database: node.database.clone(),
        program_dir: node_facts.and_then(|facts| facts.program_dir.clone()),
        lacked: node_facts
            .and_then(|facts| Some(facts.around.as_ref()?.start_blockers(facts.role, &facts.config)))
            .unwrap_or_default(),
    };
    Ok((target, artifact.cloned()))
}
