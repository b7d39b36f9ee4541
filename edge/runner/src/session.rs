//! The connections that a run holds on one node: the link to the helper, the Kubernetes API of its cluster, and the
//! probe of that API.
//!
//! [`NodeHelper`] has what belongs to the node, and [`ClusterAccess`] what belongs to its cluster. A server has the API
//! itself; for an agent, the cluster is reached over a second link, to the server. [`Session`] opens both parts, and
//! reconnects if a link broke. `steps` decides what to request, and `gates` decides what a response means for the
//! cluster's health. A health check gets only the parts that it uses, never the whole session.

use std::path::PathBuf;

use belay_engine::NodeProbe;
use belay_facts::{BackupReason, DatastoreKind, Destination, Digest, Facts, KubeNode, NodeFacts, NodeRole, Span};
use belay_node::{Link, LinkError};
use belay_plan::{Artifact, NodePlan, RestoreSource};
use belay_vitals::LoadMeter;

use crate::facts::gather::endpoint_of_route;
use crate::records::clock::Clock;
use crate::records::error::RunError;
use crate::session::helper::node_target;
use crate::session::node_watch::NodeWatch;

mod blame;
mod cleanup;
pub mod clone;
mod cluster;
mod cordon;
mod dns;
mod helper;
mod ingress_endpoints;
mod lease;
mod link_fault;
mod load;
mod node_info;
mod node_watch;
mod peers;
mod requests;
mod server_link;
pub mod short_deadlines;

pub use cluster::ClusterAccess;
pub use helper::NodeHelper;
pub use link_fault::link_fault;
pub use node_info::NodeInfo;
pub use peers::Peers;
pub use requests::QUESTION_TIMEOUT;
pub use server_link::ServerNode;

/// The open connections of one run to one node and its cluster, and what the plan says about that node.
pub struct Session {
    pub helper: NodeHelper,
    pub cluster: ClusterAccess,
    /// The other servers. Empty if the cluster has one server, or if the node is an agent.
    pub peers: Peers,
    pub info: NodeInfo,
    pub clock: Clock,
    /// The plan's digest. The node stores it with the fence, its lock for the run.
    pub plan: Digest,
    /// What `stage` puts on the node; `None` if the plan stages nothing.
    pub artifact: Option<Artifact>,
    /// The path of that binary in the coordinator's cache. The image archive is stored next to it.
    pub artifact_path: PathBuf,
    /// The source of a restore. Its binary is already on the node.
    pub restore: Option<RestoreSource>,
    /// Where the coordinator keeps its copy of the backup, if the node is another machine.
    pub backup_copy: Option<PathBuf>,
    pub backup_reason: BackupReason,
    pub rehearsing: clone::Rehearsing,
    /// Set while the health checks should uncordon the node as soon as the API responds.
    pub must_lift_cordon: bool,
}

/// The timeout for reading the API's latest revision before a rollback. The API may be unhealthy, and the rollback must
/// not wait for it. The node later reads the revision from the datastore itself.
const REVISION_TIMEOUT: Span = Span::millis(800);

/// Whether the facts contain this node, with a role that matches.
fn has_role(facts: &Facts, name: &str, role: impl Fn(&KubeNode) -> bool) -> bool {
    facts.cluster.iter().flat_map(|cluster| &cluster.nodes).any(|node| node.name == name && role(node))
}

/// Whether a server counts as an API server. Every server does, unless the facts show that it runs only etcd.
fn may_have_api(facts: &Facts, name: &str) -> bool {
    let runs_only_etcd = has_role(facts, name, |node| node.has_etcd() && !node.has_api());
    !runs_only_etcd
}

impl Session {
    /// Opens the link, the route to the API, and the probe. K3s may be down: its credentials are needed, but it does
    /// not have to respond.
    ///
    /// `destination` is the node's address for SSH, or `None` if the node is this machine. `servers` are the other
    /// servers of the cluster. An agent needs one.
    pub async fn open(
        plan: &NodePlan,
        destination: Option<Destination>,
        servers: Vec<ServerNode>,
        before: Facts,
        generation: u64,
        clock: Clock,
    ) -> Result<Self, RunError> {
        let (target, artifact) = node_target(plan, &before)?;
        let mut link = Link::open(plan.node(), destination.as_ref()).await?;
        let is_agent = before.nodes.iter().any(|node| node.name == plan.node() && node.role == NodeRole::Agent);
        let api_servers: Vec<ServerNode> =
            servers.iter().filter(|server| may_have_api(&before, &server.name)).cloned().collect();
        // A server with only etcd uses the API of another server, as an agent does. If Belay knows no such server, it
        // reaches the API through this server's own load balancer.
        let has_only_etcd = before.nodes.iter().any(NodeFacts::has_only_etcd) && !api_servers.is_empty();
        let (cluster, watch, peers) = if plan.goal.is_on_clone() {
            link = link.into_link_to_clone().await?;
            (ClusterAccess::of_clone(before), None, Vec::new())
        } else if is_agent {
            if api_servers.is_empty() {
                let why = "it upgrades an agent, but no login is configured for its server".to_owned();
                return Err(RunError::Plan { run: plan.id.clone(), why });
            }
            (ClusterAccess::of_agent(before, api_servers).await?, None, Vec::new())
        } else if has_only_etcd {
            (ClusterAccess::of_agent(before, api_servers).await?, None, servers)
        } else {
            let cluster = Self::open_api_of_server(plan, &mut link, &servers, before).await?;
            let watch = match destination {
                Some(_) => Some(NodeWatch::begin(&mut link).await),
                None => None,
            };
            (cluster, watch, servers)
        };
        let info = NodeInfo {
            name: plan.node().to_owned(),
            run: plan.id.clone(),
            lacks_api: cluster.server.is_some(),
            is_member: target.way_back.has_shared_datastore(),
            has_etcd: target.datastore == DatastoreKind::Etcd,
            is_restored_together: plan.restore.as_ref().is_some_and(|source| source.together.is_some()),
            is_clone: plan.goal.is_on_clone(),
            add_ons: plan.add_ons.clone(),
            guarded_charts: plan.guarded_charts.clone(),
        };
        let helper = NodeHelper {
            link,
            run: info.run.clone(),
            is_clone: info.is_clone,
            destination,
            watch,
            target,
            generation,
            channel: 0,
            load: LoadMeter::default(),
            dns: dns::DnsAnswers::default(),
            lease_renewed_at: None,
        };
        Ok(Self {
            helper,
            cluster,
            peers: Peers::new(peers),
            info,
            clock,
            plan: plan.digest,
            artifact,
            artifact_path: PathBuf::new(),
            restore: plan.restore.clone(),
            backup_copy: None,
            backup_reason: plan.backup_reason(),
            must_lift_cordon: false,
            rehearsing: clone::Rehearsing::of(plan),
        })
    }

    /// The cluster of a server, whose API is reached over the server's own link.
    async fn open_api_of_server(
        plan: &NodePlan,
        link: &mut Link,
        servers: &[ServerNode],
        before: Facts,
    ) -> Result<ClusterAccess, RunError> {
        let credentials = match (link.credentials().await, &plan.restore) {
            // The server's data may be missing from the node. A restore then uses the credentials from the data that it restores.
            (Err(_), Some(source)) => match (link.earlier(source.what, &source.run).await, &source.copy_of) {
                // The backup has not been copied to this server yet.
                (Err(_), Some((server, run))) => {
                    let destination =
                        servers.iter().find(|it| it.name == *server).and_then(|it| it.destination.as_ref());
                    Link::open(server, destination).await?.earlier(source.what, run).await?.credentials
                }
                (earlier, _) => earlier?.credentials,
            },
            (credentials, _) => credentials?,
        };
        let endpoint = endpoint_of_route(link.api_route(&credentials.address).await?);
        Ok(ClusterAccess::of_server(before, credentials, endpoint)?)
    }

    /// See [`NodeHelper::reconnect`].
    pub async fn reconnect(&mut self) -> Result<(), LinkError> {
        self.helper.reconnect(&mut self.cluster).await
    }

    /// Whether the connection to the node is lost, or for an agent that to its server. Use it to find out why the API
    /// does not answer.
    pub async fn is_connection_lost(&mut self) -> bool {
        self.helper.link.is_lost().await || self.cluster.is_server_lost().await
    }

    /// The name of the node to which the connection was lost.
    #[must_use]
    pub fn lost_node(&self) -> &str {
        match self.cluster.lost_server() {
            Some(server) if !self.helper.link.is_broken() => server,
            _ => self.node(),
        }
    }

    /// The name of the node.
    #[must_use]
    pub fn node(&self) -> &str {
        &self.info.name
    }

    /// Whether the node is another machine.
    #[must_use]
    pub const fn is_remote(&self) -> bool {
        self.helper.destination.is_some()
    }

    /// Whether the node is an agent, or a server with only etcd. The health checks then use another server's API.
    #[must_use]
    pub const fn lacks_api(&self) -> bool {
        self.info.lacks_api
    }

    /// Whether the node is a server that shares its datastore with other servers.
    #[must_use]
    pub const fn is_member(&self) -> bool {
        self.info.is_member
    }

    /// Reads the administrator's credentials again, because K3s may renew its certificates when it starts.
    pub async fn renew_credentials(&mut self) -> Result<(), RunError> {
        if self.lacks_api() {
            if self.cluster.is_server_lost().await {
                self.cluster.reopen_server().await?;
            }
        } else if self.helper.link.is_broken() {
            self.reconnect().await?;
        }
        let link = self.cluster.server.as_mut().map_or(&mut self.helper.link, |server| &mut server.link);
        let credentials = link.credentials().await?;
        let endpoint = if credentials.address == self.cluster.credentials.address {
            None
        } else {
            Some(endpoint_of_route(link.api_route(&credentials.address).await?))
        };
        Ok(self.cluster.renew(credentials, endpoint)?)
    }

    /// The highest datastore revision that a client may have seen, as far as this process knows. It does not matter for
    /// an agent, whose rollback changes no datastore.
    pub async fn seen_revision(&mut self) -> u64 {
        if self.lacks_api() {
            return 0;
        }
        let probed_revision = self.cluster.probed_revision();
        let request = async { self.cluster.api().await.ok()?.revision().await.ok() };
        let current_revision = tokio::time::timeout(REVISION_TIMEOUT.duration(), request).await.ok().flatten();
        probed_revision.max(current_revision.unwrap_or(0))
    }

    /// What the helper on another machine observed on the API's port. `None` if the node is this machine, where the
    /// prober itself runs on the node.
    pub async fn node_probe(&mut self) -> Option<NodeProbe> {
        let now = self.clock.wall();
        self.helper.watch.as_mut()?.summary(&mut self.helper.link, now).await
    }
}
