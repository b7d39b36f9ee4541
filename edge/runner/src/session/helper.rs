use belay_facts::{Destination, Facts};
use belay_node::Link;
use belay_plan::{Artifact, Goal, NodePlan};
use belay_vitals::LoadMeter;
use belay_wire::{CLONE_UNIT, NodeTarget};
use tokio::time::Instant;

use super::dns::DnsAnswers;
use super::node_watch::NodeWatch;
use crate::records::error::RunError;

/// The helper on the node of a run: the link to it, and what each request tells it.
pub struct NodeHelper {
    pub link: Link,
    /// The node's address for SSH; `None` if the node is this machine.
    pub(super) destination: Option<Destination>,
    /// What the helper on another machine sees of the API's port.
    pub(super) watch: Option<NodeWatch>,
    pub target: NodeTarget,
    pub generation: u64,
    /// How often the link was opened again.
    pub(super) channel: u32,
    /// How busy the node was since this process works on it.
    pub load: LoadMeter,
    /// How the cluster's DNS answered on the node in that time.
    pub dns: DnsAnswers,
    /// When this coordinator last renewed its lease on the node; `None` on a new link.
    pub(super) lease_renewed_at: Option<Instant>,
}

impl NodeHelper {
    /// Uses a new link after the old one broke.
    pub(super) async fn continue_on(&mut self, mut link: Link) {
        if let Some(watch) = &mut self.watch {
            watch.continue_on(&mut link).await;
        }
        self.link = link;
        self.lease_renewed_at = None;
        // A request of the old link may still reach the node. The node refuses it once it has seen the new number.
        self.channel += 1;
    }
}

/// What each request tells the helper about the node, and the binary that `stage` puts there.
pub(super) fn node_target(plan: &NodePlan, before: &Facts) -> Result<(NodeTarget, Option<Artifact>), RunError> {
    let plan_error = |why: &str| RunError::Plan { run: plan.id.clone(), why: why.to_owned() };
    let node = plan.material.touched.first().ok_or_else(|| plan_error("it touches no node"))?;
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
        database: node.database.clone(),
        program_dir: node_facts.and_then(|facts| facts.program_dir.clone()),
        lacked: node_facts
            .and_then(|facts| Some(facts.around.as_ref()?.lacks_for_start(facts.role, &facts.config)))
            .unwrap_or_default(),
    };
    Ok((target, artifact.cloned()))
}
