//! Checks on the nodes whether the local volumes that are restored still have their files.

use std::collections::BTreeMap;

use belay_facts::{Destination, ErrorCode};
use belay_plan::{RollbackPlanner, VolumeEffect, returning_volumes, volume_effects};
use belay_steps::{DirectoryState, LocalVolumes, VolumeDirectory};

use crate::context::Context;
use crate::error::Error;
use crate::logins::link::open_link;
use crate::logins::options::NodeOptions;
use crate::logins::route::{Known, destination};
use crate::request::Nodes;

/// If a node does not answer, its volumes are reported as unknown. That blocks nothing.
pub async fn read_volume_effects(
    context: &Context,
    planner: &RollbackPlanner,
    nodes: &Nodes,
    volumes: &LocalVolumes,
) -> Vec<VolumeEffect> {
    let mut by_node: BTreeMap<Option<&str>, Vec<&VolumeDirectory>> = BTreeMap::new();
    returning_volumes(volumes).into_iter().for_each(|it| by_node.entry(it.node.as_deref()).or_default().push(it));
    let mut returning = Vec::new();
    for (node, directories) in by_node {
        let read = async {
            let mut link = open_link(login_of(context, planner, nodes, node).await?.as_ref()).await?;
            Ok::<_, Error>(link.directories(directories.iter().map(|it| it.path.clone()).collect()).await?)
        };
        let unknown = |error: Error| vec![DirectoryState::Unknown(error.message); directories.len()];
        let states = read.await.unwrap_or_else(unknown);
        returning.extend(directories.into_iter().zip(states));
    }
    volume_effects(volumes, returning)
}

async fn login_of(
    context: &Context,
    planner: &RollbackPlanner,
    nodes: &Nodes,
    name: Option<&str>,
) -> Result<Option<Destination>, Error> {
    let server = planner.facts.asked_node().map_or("", |node| node.name.as_str());
    let all = planner.facts.cluster.as_ref().map_or(&[][..], |cluster| &cluster.nodes);
    let name = name
        .or((all.len() < 2).then_some(server))
        .ok_or_else(|| Error::refused(ErrorCode::PreconditionFailed, "it is not tied to one node"))?;
    if name == server || planner.ssh.contains_key(name) {
        return Ok(planner.ssh.get(name).cloned());
    }
    let options = NodeOptions::with_enrolment(context, nodes)?;
    let node = all.iter().find(|node| node.name == name && !options.is_left_out(name));
    let node = node
        .ok_or_else(|| Error::refused(ErrorCode::PreconditionFailed, "that node is excluded, or not in the cluster"))?;
    destination(&options, node, Known { name: server, to: planner.ssh.get(server) }).await
}
