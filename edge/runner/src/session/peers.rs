//! The links to the other servers of the cluster. Before Belay stops one of several servers, each of the others reports
//! its own etcd status, because one server's view of the others can be wrong.

use std::time::Duration;

use belay_engine::Peer;
use belay_facts::{Destination, Facts, KubeNode, Span};
use belay_node::Link;
use belay_wire::{Reply, Request};
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::has_role;
use super::server_link::ServerNode;
use crate::facts::admin_api::api_behind;

/// How long it may take to reach a server.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a server may take for its answer. An answer that takes longer would be too old.
const ANSWER_TIMEOUT: Span = Span::millis(1800);

/// The other servers, as the run of one server knows them.
pub struct Peers {
    servers: Vec<(ServerNode, Option<Link>)>,
    /// When the servers were last queried.
    asked: Option<Instant>,
}

impl Peers {
    pub(super) fn new(servers: Vec<ServerNode>) -> Self {
        Self { servers: servers.into_iter().map(|server| (server, None)).collect(), asked: None }
    }

    /// How Belay reaches one of them; `None` for this machine.
    #[must_use]
    pub fn destination(&self, name: &str) -> Option<&Destination> {
        self.servers.iter().find(|(server, _)| server.name == name)?.0.destination.as_ref()
    }

    #[must_use]
    pub fn all(&self) -> Vec<ServerNode> {
        self.servers.iter().map(|(server, _)| server.clone()).collect()
    }

    /// The maximum age of the last responses. `None` if no server has been queried yet.
    #[must_use]
    pub fn age(&self) -> Option<Duration> {
        self.asked.map(|asked| asked.elapsed())
    }

    /// The etcd status of each other server that has etcd. `facts` has the roles of the servers.
    pub async fn ask_members(&mut self, facts: &Facts) -> Vec<Peer> {
        self.ask(|name| !has_role(facts, name, |node| node.has_api() && !node.has_etcd())).await
    }

    /// Queries the APIs of the other servers until one is ready, and returns why the earlier ones are not.
    pub async fn ask_other_apis(&mut self, facts: &Facts) -> Vec<(String, Option<String>)> {
        self.ask_apis(|name| has_role(facts, name, KubeNode::has_api)).await
    }

    /// Queries all servers with etcd concurrently for the status of their own member.
    async fn ask(&mut self, has_etcd: impl Fn(&str) -> bool) -> Vec<Peer> {
        self.open_missing_links().await;
        self.asked = Some(Instant::now());
        let mut asking = JoinSet::new();
        for (server, link) in self.servers.extract_if(.., |(server, _)| has_etcd(&server.name)) {
            asking.spawn(async move {
                let Some(mut link) = link else {
                    let why = "Belay could not log in to it".to_owned();
                    return (server, None, Err(why));
                };
                let answer = match link.call(&Request::Etcd, "report its etcd status", ANSWER_TIMEOUT, |_| {}).await {
                    Ok(Reply::Etcd { etcd, active: true }) => Ok(*etcd),
                    Ok(Reply::Etcd { .. }) => Err("K3s is not running on it".to_owned()),
                    Ok(_) => Err("it sent an unexpected response".to_owned()),
                    Err(error) => Err(error.to_string()),
                };
                (server, Some(link), answer)
            });
        }
        let mut answers = asking.join_all().await;
        answers.sort_by(|(one, ..), (other, ..)| one.name.cmp(&other.name));
        let mut peers = Vec::new();
        for (server, link, answer) in answers {
            peers.push((server.name.clone(), answer));
            self.servers.push((server, link));
        }
        peers
    }

    /// Queries the servers with an API in turn, until one is ready. Returns each queried server, with the reason if it
    /// is not ready.
    async fn ask_apis(&mut self, has_api: impl Fn(&str) -> bool) -> Vec<(String, Option<String>)> {
        self.open_missing_links().await;
        let mut answers = Vec::new();
        for (server, link) in self.servers.iter_mut().filter(|(server, _)| has_api(&server.name)) {
            let asking = async {
                let link = link.as_mut().ok_or("Belay could not log in to it")?;
                let api = api_behind(link).await.map_err(|error| error.to_string())?;
                let readiness = api.readyz().await.map_err(|error| error.to_string())?;
                if readiness.ok {
                    Ok(())
                } else {
                    Err(format!("failing /readyz checks: {}", readiness.failing.join(", ")))
                }
            };
            let why = asking.await.err();
            let is_ready = why.is_none();
            answers.push((server.name.clone(), why));
            if is_ready {
                break;
            }
        }
        self.asked = Some(Instant::now());
        answers
    }

    async fn open_missing_links(&mut self) {
        let mut opening = JoinSet::new();
        for (server, link) in self.servers.drain(..) {
            opening.spawn(async move {
                let link = match link {
                    Some(link) if !link.is_broken() => Some(link),
                    _ => {
                        let opened = Link::open(&server.name, server.destination.as_ref());
                        tokio::time::timeout(CONNECT_TIMEOUT, opened).await.ok().and_then(Result::ok)
                    }
                };
                (server, link)
            });
        }
        self.servers = opening.join_all().await;
    }
}

impl super::Session {
    /// Whether some server has only etcd, or only the control plane.
    #[must_use]
    pub fn is_split(&self) -> bool {
        let mut nodes = self.cluster.before.cluster.iter().flat_map(|cluster| &cluster.nodes);
        nodes.any(|node| node.has_api() != node.has_etcd())
    }
}
