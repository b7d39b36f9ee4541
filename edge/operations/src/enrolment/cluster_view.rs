//! The cluster as seen from this server during an enrolment.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, UdpSocket};
use std::sync::Arc;

use belay_facts::{Destination, ErrorCode, KubeNode, ensure_few_nodes};
use belay_node::{SshError, run_script};
use belay_policy::{Enrolment, Trouble, authorized_line};
use belay_runner::{Api, Clock, EnrolmentPod, open_api};
use tokio::sync::Semaphore;
use tokio::task::JoinSet;

use crate::error::Error;
use crate::logins::link::LOGINS_AT_ONCE;

const SCRIPT: &str = include_str!("authorized-keys.sh");

/// This server, the other nodes, and what is needed to run an enrolment pod on them.
pub struct ClusterView {
    pub api: Api,
    pub server: String,
    pub others: Vec<KubeNode>,
    pub image: String,
    /// The addresses from which this server may connect.
    from: BTreeSet<IpAddr>,
}

/// A change to `authorized_keys`, made by a pod or over SSH.
#[derive(Clone)]
pub struct Edit {
    key: String,
    /// `None` removes the line.
    line: Option<String>,
}

impl Edit {
    pub fn removing(public_key: &str) -> Self {
        Self { key: public_key.split(' ').nth(1).unwrap_or_default().to_owned(), line: None }
    }

    /// sshd may have other settings for this server, so the script gets the address from which the node sees it.
    fn arguments(self, node: Option<IpAddr>) -> Vec<String> {
        let from = node.and_then(own_address_towards).map(|from| from.to_string()).unwrap_or_default();
        let task = if self.line.is_some() { "add" } else { "remove" };
        [task.to_owned(), self.key, from].into_iter().chain(self.line).collect()
    }

    pub async fn by_login(self, to: Destination, address: Option<IpAddr>) -> Result<(), SshError> {
        run_script(&to, SCRIPT, &self.arguments(address).iter().map(String::as_str).collect::<Vec<_>>()).await
    }
}

impl ClusterView {
    pub async fn read() -> Result<Self, Error> {
        Self::read_again("", &[]).await
    }

    /// `server` is this server's name from an earlier read. Looking it up gathers all facts of the node, which is too expensive
    /// for every reconciliation.
    pub async fn read_again(server: &str, without: &[String]) -> Result<Self, Error> {
        let (mut link, api) = open_api("this node", None).await.map_err(|error| {
            Error::refused(error.code(), format!("enrolment needs the Kubernetes API on this server: {error}"))
                .with_hint("see why: belay check")
        })?;
        let mut others = api.kube_nodes().await?;
        let server = match others.iter().any(|node| node.name == server && node.ready) {
            true => server.to_owned(),
            false => link.inspect(Clock::of_this_machine().wall()).await?.node.name.to_lowercase(),
        };
        ensure_few_nodes(others.len()).map_err(|error| Error::refused(ErrorCode::Unsupported, error))?;
        let local = others.iter().find(|node| node.name == server).cloned().unwrap_or_default();
        let mut from: BTreeSet<IpAddr> = local.addresses().filter_map(|address| address.parse().ok()).collect();
        from.extend(others.iter().filter_map(address_of).filter_map(own_address_towards));
        // A ready server is included even if the user left it out, because Belay asks it whether another server can be stopped.
        let is_left_out = |node: &KubeNode| {
            !(node.is_server() && node.ready) && without.iter().any(|it| it.eq_ignore_ascii_case(&node.name))
        };
        others.retain(|node| node.name != server && !is_left_out(node));
        let image = match std::env::var("BELAY_ENROL_IMAGE") {
            Ok(image) => image,
            Err(_) => api.busybox_image(&local).await?,
        };
        Ok(Self { api, server, others, image, from })
    }

    pub fn names(&self) -> Vec<String> {
        self.others.iter().map(|node| node.name.clone()).collect()
    }

    pub fn is_ready(&self, node: &str) -> bool {
        self.others.iter().any(|it| it.name == node && it.ready)
    }

    /// An sshd that listens only on another network sees this server's address in that network.
    pub fn line(&self, public_key: &str, enrolment: &Enrolment) -> String {
        let mut from = self.from.clone();
        from.extend(enrolment.other_addresses().filter_map(own_address_towards));
        authorized_line(public_key, &from)
    }

    pub fn adding(&self, public_key: &str, enrolment: &Enrolment) -> Edit {
        Edit { line: Some(self.line(public_key, enrolment)), ..Edit::removing(public_key) }
    }

    pub fn pod(&self, node: &str, edit: Edit) -> EnrolmentPod {
        let arguments = edit.arguments(self.others.iter().find(|it| it.name == node).and_then(address_of));
        EnrolmentPod {
            node: node.to_owned(),
            image: self.image.clone(),
            script: [vec![SCRIPT.to_owned()], arguments].concat(),
        }
    }

    /// Returns the message of each node's pod.
    pub async fn run_pods(&self, nodes: &[String], edit: &Edit) -> BTreeMap<String, Result<String, Trouble>> {
        if !nodes.is_empty() {
            let verb = if edit.line.is_some() { "adds" } else { "removes" };
            log::info!("a pod {verb} Belay's authorized_keys line on {}", belay_report_model::names(nodes));
        }
        let run = |node: &String| {
            let (api, pod) = (self.api.clone(), self.pod(node, edit.clone()));
            (node.clone(), async move { api.run_enrolment_pod(&pod).await })
        };
        run_concurrently(nodes.iter().map(run).collect()).await
    }
}

fn address_of(node: &KubeNode) -> Option<IpAddr> {
    node.addresses().find_map(|address| address.parse().ok())
}

/// Looks up the kernel's routing table, without sending a packet.
fn own_address_towards(node: IpAddr) -> Option<IpAddr> {
    let socket = UdpSocket::bind(if node.is_ipv4() { "0.0.0.0:0" } else { "[::]:0" }).ok()?;
    socket.connect((node, 22)).and_then(|()| socket.local_addr()).ok().map(|local| local.ip())
}

/// Runs the task of each node, a limited number at a time. Returns the results by node name.
pub async fn run_concurrently<T: Send + 'static>(
    work: Vec<(String, impl Future<Output = T> + Send + 'static)>,
) -> BTreeMap<String, T> {
    let (login_permits, mut running) = (Arc::new(Semaphore::new(LOGINS_AT_ONCE)), JoinSet::new());
    for (node, task) in work {
        let login_permits = Arc::clone(&login_permits);
        running.spawn(async move {
            let _permit = login_permits.acquire().await;
            (node, task.await)
        });
    }
    running.join_all().await.into_iter().collect()
}
