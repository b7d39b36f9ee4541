//! The links to the other servers of the cluster. Before Belay stops one of several servers, each of the others reports
//! its own etcd status, because one server's view of the others can be wrong.

use std::time::Duration;

use belay_engine::Peer;
use belay_facts::{Destination, EtcdFacts, Facts, KubeNode, Span};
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

/// The name of a server, and why its API is not ready; `None` if it is ready.
type ApiReadiness = (String, Option<String>);

/// Another server, and Belay's link to it.
struct PeerLink {
    server: ServerNode,
    /// `None` before the first query, and if the last login failed.
    link: Option<Link>,
}

/// The other servers of the cluster, as seen from the server that the run works on.
pub struct Peers {
    servers: Vec<PeerLink>,
    /// When the servers were last queried.
    queried_at: Option<Instant>,
}

impl Peers {
    pub(super) fn new(servers: Vec<ServerNode>) -> Self {
        Self { servers: servers.into_iter().map(|server| PeerLink { server, link: None }).collect(), queried_at: None }
    }

    /// How Belay reaches one of them; `None` for this machine.
    #[must_use]
    pub fn destination(&self, name: &str) -> Option<&Destination> {
        self.servers.iter().find(|peer| peer.server.name == name)?.server.destination.as_ref()
    }

    #[must_use]
    pub fn all(&self) -> Vec<ServerNode> {
        self.servers.iter().map(|peer| peer.server.clone()).collect()
    }

    /// The maximum age of the last responses. `None` if no server has been queried yet.
    #[must_use]
    pub fn age(&self) -> Option<Duration> {
        self.queried_at.map(|at| at.elapsed())
    }

    /// Queries the other etcd members concurrently, and returns their statuses sorted by name. `facts` has the roles of
    /// the servers. A server whose role is unknown is queried too.
    pub async fn ask_members(&mut self, facts: &Facts) -> Vec<Peer> {
        self.open_missing_links().await;
        self.queried_at = Some(Instant::now());
        let mut queries = JoinSet::new();
        // Each task takes its server out of the list, because it must own the link.
        for mut peer in self.servers.extract_if(.., |peer| may_have_etcd(facts, &peer.server.name)) {
            queries.spawn(async move {
                let status = peer.etcd_status().await;
                (peer, status)
            });
        }
        let mut answers = queries.join_all().await;
        answers.sort_by(|(one, _), (other, _)| one.server.name.cmp(&other.server.name));
        let mut statuses = Vec::new();
        for (peer, status) in answers {
            statuses.push((peer.server.name.clone(), status));
            self.servers.push(peer);
        }
        statuses
    }

    /// Queries the APIs of the other servers one by one, until one is ready. Returns the result of each query.
    pub async fn ask_other_apis(&mut self, facts: &Facts) -> Vec<ApiReadiness> {
        self.open_missing_links().await;
        let mut answers = Vec::new();
        for peer in &mut self.servers {
            if !has_role(facts, &peer.server.name, KubeNode::has_api) {
                continue;
            }
            let problem = peer.ensure_api_ready().await.err();
            let is_ready = problem.is_none();
            answers.push((peer.server.name.clone(), problem));
            if is_ready {
                break;
            }
        }
        self.queried_at = Some(Instant::now());
        answers
    }

    /// Logs in to each server that has no working link, concurrently.
    async fn open_missing_links(&mut self) {
        let mut logins = JoinSet::new();
        for PeerLink { server, link } in self.servers.drain(..) {
            logins.spawn(async move {
                let link = match link {
                    Some(link) if !link.is_broken() => Some(link),
                    _ => {
                        let login = Link::open(&server.name, server.destination.as_ref());
                        tokio::time::timeout(CONNECT_TIMEOUT, login).await.ok().and_then(Result::ok)
                    }
                };
                PeerLink { server, link }
            });
        }
        self.servers = logins.join_all().await;
    }
}

impl PeerLink {
    /// The status of this server's etcd member, or why it is unknown.
    async fn etcd_status(&mut self) -> Result<EtcdFacts, String> {
        let link = self.link.as_mut().ok_or("Belay could not log in to it")?;
        match link.call(&Request::Etcd, "report its etcd status", ANSWER_TIMEOUT, |_| {}).await {
            Ok(Reply::Etcd { etcd, active: true }) => Ok(*etcd),
            Ok(Reply::Etcd { .. }) => Err("K3s is not running on it".to_owned()),
            Ok(_) => Err("it sent an unexpected response".to_owned()),
            Err(error) => Err(error.to_string()),
        }
    }

    /// Fails with the reason if this server's API is not ready.
    async fn ensure_api_ready(&mut self) -> Result<(), String> {
        let link = self.link.as_mut().ok_or("Belay could not log in to it")?;
        let api = api_behind(link).await.map_err(|error| error.to_string())?;
        let readiness = api.readyz().await.map_err(|error| error.to_string())?;
        if readiness.ok { Ok(()) } else { Err(format!("failing /readyz checks: {}", readiness.failing.join(", "))) }
    }
}

/// Whether a server counts as an etcd member. Every server does, unless the facts show that it runs only the API.
fn may_have_etcd(facts: &Facts, name: &str) -> bool {
    let runs_only_api = has_role(facts, name, |node| node.has_api() && !node.has_etcd());
    !runs_only_api
}

impl super::Session {
    /// Whether some server has only etcd, or only the control plane.
    #[must_use]
    pub fn is_split(&self) -> bool {
        let mut nodes = self.cluster.before.cluster.iter().flat_map(|cluster| &cluster.nodes);
        nodes.any(|node| node.has_api() != node.has_etcd())
    }
}
