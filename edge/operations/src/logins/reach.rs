//! Logs in to all nodes of the cluster concurrently, and verifies that each is the expected node.

use std::sync::Arc;

use belay_facts::{Destination, Digest, ErrorCode, Facts, NodeRole};
use belay_node::{Inspected, Link};
use tokio::sync::Semaphore;
use tokio::task::JoinSet;

use super::link::LOGINS_AT_ONCE;
use super::options::NodeOptions;
use super::problem::{Problem, refusal};
use super::route::{Known, Route, routes};
use crate::error::Error;

/// A node that answers.
pub struct ReachedNode {
    pub name: String,
    pub role: NodeRole,
    /// `None` for this machine.
    pub to: Option<Destination>,
    /// The facts that the node reported. `None` for the server whose facts the caller already has.
    pub inspected: Option<Inspected>,
}

/// Opens a link to every node of the cluster that the user did not leave out. `facts` are those of the server at `server`; `None`
/// means this machine.
///
/// Fails unless every node answers and its name is verified. The error lists each node that failed, with the command that fixes it.
pub async fn reach_all(
    options: &NodeOptions,
    facts: &Facts,
    server: Option<&Destination>,
) -> Result<Vec<ReachedNode>, Error> {
    let (reached, problems) = reach_each(options, facts, server).await?;
    let count = reached.len() + problems.len();
    if problems.is_empty() { Ok(reached) } else { Err(refusal(problems, count)) }
}

/// Like `reach_all`, but returns the nodes that answer, and the problems of the others.
pub async fn reach_each(
    options: &NodeOptions,
    facts: &Facts,
    server: Option<&Destination>,
) -> Result<(Vec<ReachedNode>, Vec<Problem>), Error> {
    let (Some(cluster), Some(queried_server)) =
        (facts.cluster.as_ref().filter(|it| !it.nodes.is_empty()), facts.asked_node())
    else {
        let is_on_server = facts.asked_node().is_some_and(|node| node.role == belay_facts::NodeRole::Server);
        let code = if is_on_server { ErrorCode::ApiUnavailable } else { ErrorCode::PreconditionFailed };
        return Err(Error::refused(code, "could not list the nodes of the cluster")
            .with_hint("see why: belay check, on a server of the cluster or with --node"));
    };
    let routes = routes(options, cluster, Known { name: &queried_server.name, to: server }).await?;
    // Without root, the digest may be that of a kubeconfig, which can have the same certificates in another form.
    let ca = (queried_server.helper.uid == 0).then_some(cluster.ca);
    let mut logins = JoinSet::new();
    let login_permits = Arc::new(Semaphore::new(LOGINS_AT_ONCE));
    let now = facts.taken_at;
    for route in routes {
        let login_permits = Arc::clone(&login_permits);
        logins.spawn(async move {
            let _permit = login_permits.acquire().await;
            reach(route, ca, now).await
        });
    }
    let (mut reached, mut problems) = (Vec::new(), Vec::new());
    for result in logins.join_all().await {
        match result {
            Ok(node) => reached.push(node),
            Err(problem) => problems.push(problem),
        }
    }
    reached.sort_by(|a, b| a.name.cmp(&b.name));
    Ok((reached, problems))
}

async fn reach(route: Route, ca: Option<Digest>, now: jiff::Timestamp) -> Result<ReachedNode, Problem> {
    let opened = Link::open(&route.node, route.to.as_ref()).await;
    let mut link = opened.map_err(|error| Problem::of_link(&route, &error))?;
    let mut inspected = None;
    if !route.is_known {
        let found = link.inspect(now).await.map_err(|error| Problem::of_link(&route, &error))?;
        if let Some(problem) = Problem::of_identity(&route, &found, ca) {
            return Err(problem);
        }
        inspected = Some(found);
    }
    Ok(ReachedNode { name: route.node, role: route.role, to: route.to, inspected })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::request::Nodes;

    #[tokio::test]
    async fn every_node_that_does_not_answer_is_named_at_once() {
        let dir = tempfile::tempdir().unwrap();
        let config = dir.path().join("ssh_config");
        // OpenSSH runs this program instead of connecting to a machine.
        std::fs::write(&config, "Host *\n  ProxyCommand false\n").unwrap();
        let base = include_str!("../../../../core/checks/fixtures/base.json");
        let mut facts = serde_json::from_str::<serde_json::Value>(base).unwrap()["facts"].take();
        let nodes = facts["cluster"]["nodes"].as_array_mut().unwrap();
        for name in ["agent-1", "agent-2", "agent-3"] {
            let mut agent = nodes[0].clone();
            agent["name"] = name.into();
            agent["address"] = format!("{name}.invalid").into();
            nodes.push(agent);
        }
        let facts = Facts::from_json(&facts.to_string()).unwrap();
        let server = "root@n1.invalid".parse::<Destination>().unwrap();
        let server = server.with_config(config.to_str().map(str::to_owned));
        let args = Nodes { without: vec!["agent-2".to_owned()], ..Nodes::default() };
        let Err(error) = reach_all(&NodeOptions::read(&args).unwrap(), &facts, Some(&server)).await else {
            panic!("no node can answer")
        };
        assert!(error.message.starts_with("3 of 3 nodes are unreachable or failed verification:"), "{error:?}");
        for node in ["\n  n1: ", "\n  agent-1: ", "\n  agent-3: "] {
            assert!(error.message.contains(node), "{error:?}");
        }
        assert!(!error.message.contains("agent-2") && !error.hints.is_empty(), "{error:?}");
    }
}
