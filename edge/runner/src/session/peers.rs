//! The links to the other servers of the cluster. Before Belay stops one of several servers, each of the others says there
//! how its etcd is, because one server's view of the others can be wrong.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use belay_engine::Peer;
use belay_facts::{Destination, EtcdFacts, Span};
use belay_node::Link;
use belay_wire::{Reply, Request};
use jiff::Timestamp;
use tokio::task::JoinSet;

use super::server_link::ServerNode;

/// How long it may take to reach a server.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a server may take for its answer. An answer that takes longer would be too old.
const ANSWER_TIMEOUT: Span = Span::millis(1800);

/// The other servers, as the run of one server knows them.
#[derive(Default)]
pub struct Peers {
    servers: Vec<(ServerNode, Option<Link>)>,
    /// When the last answers were asked for.
    asked: Option<Instant>,
    /// When the kubelet of each node had renewed its lease last, just after K3s started here.
    pub leases: Option<BTreeMap<String, Timestamp>>,
}

impl Peers {
    pub(super) fn new(servers: Vec<ServerNode>) -> Self {
        Self { servers: servers.into_iter().map(|server| (server, None)).collect(), ..Self::default() }
    }

    /// How Belay reaches one of them; `None` for this machine.
    #[must_use]
    pub fn destination(&self, name: &str) -> Option<&Destination> {
        self.servers.iter().find(|(server, _)| server.name == name)?.0.destination.as_ref()
    }

    /// How old the last answers are at most. `None` if nobody was asked yet.
    #[must_use]
    pub fn age(&self) -> Option<Duration> {
        self.asked.map(|asked| asked.elapsed())
    }

    /// Asks every server at the same time what its etcd says of itself.
    pub async fn ask(&mut self) -> Vec<Peer> {
        self.open_missing_links().await;
        self.asked = Some(Instant::now());
        let mut asking = JoinSet::new();
        for (server, link) in self.servers.drain(..) {
            asking.spawn(async move {
                let Some(mut link) = link else {
                    let why = "Belay could not log in there".to_owned();
                    return (server, None, Err(why));
                };
                let answer = match link.call(&Request::Etcd, "tell how its etcd is", ANSWER_TIMEOUT, |_| {}).await {
                    Ok(Reply::Etcd { etcd, active: true }) => Ok(*etcd),
                    Ok(Reply::Etcd { .. }) => Err("K3s is not up there".to_owned()),
                    Ok(_) => Err("it sent another answer".to_owned()),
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
    /// What etcd says of itself on this node.
    ///
    /// # Errors
    /// Says why the node did not tell.
    pub async fn own_etcd(&mut self) -> Result<EtcdFacts, String> {
        match self.ask_helper(&Request::Etcd, "tell how its etcd is", Span::seconds(10)).await {
            Ok(Reply::Etcd { etcd, .. }) => Ok(*etcd),
            Ok(_) => Err(format!("{} sent another answer", self.node())),
            Err(error) => Err(error.to_string()),
        }
    }

    /// Remembers when each node was heard of last, so that the gate `peers` sees who is heard of again. The API may not
    /// answer yet; then the gate does this.
    pub async fn note_leases(&mut self) {
        self.peers.leases = None;
        if let Ok(api) = self.cluster.api().await {
            self.peers.leases = api.leases_renewed().await.ok();
        }
    }
}
