//! Reads what the plan of an upgrade needs from the API: storage, operators, the pods of a drain, and canaries.
//!
//! An SSH key that may only plan (a "planner") cannot query the API. The node reads the same facts for it, in
//! `write_facts_for_planner` (`edge/operations/src/readers/facts.rs`), so a new read needs a line there too.

use std::collections::BTreeMap;

use belay_cluster::{Api, ClusterError};
use belay_facts::{Blocker, BlockerKind, ClusterFacts, Destination, Facts, NodePod, Span};
use belay_node::Link;
use belay_plan::{DrainRequest, RebootSurvey, StorageKind, kured_of, may_leave};

use crate::facts::admin_api::api_behind;
use crate::records::error::RunError;

/// Adds which volumes and databases are healthy. `server` is the node whose API is queried.
pub async fn add_healthy_storage(server: Option<&Destination>, cluster: &mut ClusterFacts) -> Result<(), RunError> {
    if cluster.nodes.len() < 2 {
        return Ok(());
    }
    // For a planner, the node has added this to the facts.
    let Some((_link, api)) = api_unless_planner(server).await? else { return Ok(()) };
    let mut healthy = BTreeMap::new();
    for kind in StorageKind::all() {
        let objects = api.objects(&kind.api_version, &kind.kind, "").await?.unwrap_or_default();
        let names = kind.healthy_among(&objects);
        if !names.is_empty() {
            healthy.insert(kind.name, names);
        }
    }
    cluster.healthy_storage = healthy;
    Ok(())
}

/// Adds the operators, and whatever prevents a workload from being restarted.
pub async fn add_restart_candidates(server: Option<&Destination>, cluster: &mut ClusterFacts) -> Result<(), RunError> {
    // For a planner, the node has added this to the facts.
    if let Some((_link, api)) = api_unless_planner(server).await? {
        cluster.restart_candidates = Some(api.restart_candidates().await?);
    }
    Ok(())
}

/// Reads the pods of every node in the facts. A planner is not permitted to read which nodes they could move to.
pub async fn survey_for_drain(
    server: Option<&Destination>,
    facts: &Facts,
    within: Span,
) -> Result<DrainRequest, RunError> {
    let Some((_link, api)) = api_unless_planner(server).await? else {
        return Ok(DrainRequest { within, open_nodes: None, pods: Vec::new() });
    };
    let names: Vec<&str> = facts.nodes.iter().map(|node| node.name.as_str()).collect();
    let pods = api.leaving_pods(&names, may_leave).await?;
    Ok(DrainRequest { within, open_nodes: Some(api.open_nodes().await?), pods })
}

/// Reads the pods and the replicas of volumes on all nodes. A planner gets none.
pub async fn survey_for_reboot(server: Option<&Destination>, facts: &Facts) -> Result<RebootSurvey, RunError> {
    let Some((_link, api)) = api_unless_planner(server).await? else { return Ok(RebootSurvey::default()) };
    Ok(read_reboot_survey(&api, facts, may_leave).await?)
}

pub(crate) async fn read_reboot_survey(
    api: &Api,
    facts: &Facts,
    may_leave: fn(&NodePod) -> bool,
) -> Result<RebootSurvey, ClusterError> {
    let names: Vec<&str> =
        facts.cluster.iter().flat_map(|cluster| &cluster.nodes).map(|node| node.name.as_str()).collect();
    let mut survey = RebootSurvey { pods: api.leaving_pods(&names, may_leave).await?, ..RebootSurvey::default() };
    for (kind, objects) in [("Volume", &mut survey.volumes), ("Replica", &mut survey.replicas)] {
        objects.extend(api.objects("longhorn.io/v1beta2", kind, "").await?.unwrap_or_default().into_values());
    }
    Ok(survey)
}

/// The nodes that hold kured's lock, for which a run would wait.
pub async fn kured_blockers(server: Option<&Destination>, facts: &Facts) -> Result<Vec<Blocker>, RunError> {
    let Some(kured) = kured_of(facts) else { return Ok(Vec::new()) };
    let Some((_link, api)) = api_unless_planner(server).await? else { return Ok(Vec::new()) };
    let mut holders = api.kured_holders(&kured, facts.taken_at).await?;
    holders.retain(|(name, _)| facts.cluster.iter().flat_map(|cluster| &cluster.nodes).any(|node| node.name == *name));
    let blocker = |(node, since)| Blocker {
        kind: BlockerKind::KuredLock,
        says: format!("{node} has held the lock since {since}"),
        node,
    };
    Ok(holders.into_iter().map(blocker).collect())
}

/// The names of the nodes that a label selector matches. `None` for a planner, who may not ask the API.
pub async fn nodes_with_labels(server: Option<&Destination>, selector: &str) -> Result<Option<Vec<String>>, RunError> {
    let Some((_link, api)) = api_unless_planner(server).await? else { return Ok(None) };
    Ok(Some(api.nodes_with_labels(selector).await?))
}

async fn api_unless_planner(server: Option<&Destination>) -> Result<Option<(Link, Api)>, RunError> {
    let mut link = Link::open("the server", server).await?;
    if link.has_plan_only_key() {
        return Ok(None);
    }
    let api = api_behind(&mut link).await?;
    Ok(Some((link, api)))
}
