//! One round of enrolment: tries to log in to each node, runs a pod where that fails, and tries again.
//!
//! The pod adds the entry for Belay's SSH key to root's `authorized_keys`. This file calls that entry the *line*.

use belay_facts::Destination;
use belay_node::{Link, LinkError, SshError};
use belay_policy::{EnrolledNode, Enrolment, SshServer, Trouble};
use belay_runner::Clock;
use jiff::Timestamp;

use super::cluster_view::{ClusterView, Edit, run_concurrently};
use crate::error::Error;
use crate::logins::own_key::OwnKey;

pub struct Round<'a> {
    key: &'a OwnKey,
    cluster: &'a ClusterView,
    public_key: String,
    enrolment: Enrolment,
}

impl<'a> Round<'a> {
    pub async fn begin(key: &'a OwnKey, cluster: &'a ClusterView, enrolment: Enrolment) -> Result<Self, Error> {
        let public_key = key.make(&cluster.server).await?;
        let enrolment = Enrolment { is_on: true, server: cluster.server.clone(), ..enrolment };
        key.keep(&enrolment)?;
        Ok(Self { key, cluster, public_key, enrolment })
    }

    pub fn node(&mut self, name: &str) -> &mut EnrolledNode {
        self.enrolment.nodes.entry(name.to_owned()).or_default()
    }

    pub const fn enrolment(&self) -> &Enrolment {
        &self.enrolment
    }

    pub fn line(&self) -> String {
        self.cluster.line(&self.public_key, &self.enrolment)
    }

    /// Afterwards, each node has either a verified login or a recorded problem.
    pub async fn enrol(&mut self, nodes: &[String]) -> Result<(), Error> {
        if nodes.is_empty() {
            return self.key.keep(&self.enrolment);
        }
        self.cluster.api.remove_enrolment_pods().await?;
        self.try_logins(nodes).await?;
        let needing_pod = self.nodes_where(nodes, EnrolledNode::wants_pod);
        let added = self.add_lines(&needing_pod).await?;
        let had_no_key = self.nodes_where(&added, |node| node.sshd.as_ref().is_some_and(|sshd| !sshd.had_key));
        // Only the pod reveals that a node listens on another network. The line may lack this server's address in that network.
        let line = self.line();
        let on_other_network = self.nodes_where(&added, |node| {
            node.line.as_ref() != Some(&line) && node.sshd.as_ref().is_some_and(|sshd| sshd.address.is_some())
        });
        self.add_lines(&on_other_network).await?;
        self.try_logins(&added).await?;
        let still_failing = self.nodes_where(&had_no_key, |node| !node.is_proven);
        self.remove_lines(&still_failing).await?;
        self.renew_lines(nodes).await
    }

    /// After a problem that may be transient, the next reconciliation retries immediately.
    pub fn note_check(&mut self, nodes: &[String], now: Timestamp) -> Result<(), Error> {
        for name in nodes {
            let (line, node) = (self.line(), self.node(name));
            let is_transient = node.trouble.as_ref().is_some_and(Trouble::is_transient);
            node.checked_at = if is_transient { None } else { Some(now) };
            node.checked_line = line;
        }
        self.key.keep(&self.enrolment)
    }

    fn nodes_where(&mut self, nodes: &[String], is_wanted: impl Fn(&EnrolledNode) -> bool) -> Vec<String> {
        nodes.iter().filter(|name| is_wanted(self.node(name))).cloned().collect()
    }

    async fn try_logins(&mut self, nodes: &[String]) -> Result<(), Error> {
        let mut logins = Vec::new();
        for name in nodes {
            match self.node(name).address {
                Some(_) => logins.push((name.clone(), log_in(name.clone(), self.key.destination(name)?))),
                None => self.node(name).trouble = Some(Trouble::NoAddress),
            }
        }
        for (name, login) in run_concurrently(logins).await {
            let is_ready = self.cluster.is_ready(&name);
            self.node(&name).note_login(login, is_ready);
        }
        Ok(())
    }

    /// Returns the nodes to which the line was added.
    async fn add_lines(&mut self, nodes: &[String]) -> Result<Vec<String>, Error> {
        let (line, had_no_line) = (self.line(), self.nodes_where(nodes, |node| node.line.is_none()));
        had_no_line.iter().for_each(|name| self.node(name).line = Some(line.clone()));
        self.key.keep(&self.enrolment)?;
        let mut added = Vec::new();
        for (name, message) in
            self.cluster.run_pods(nodes, &self.cluster.adding(&self.public_key, &self.enrolment)).await
        {
            let node = self.node(&name);
            match message.and_then(|message| SshServer::read(&message, node.address)) {
                Ok(sshd) => {
                    node.note_line(&line, sshd);
                    added.push(name);
                }
                Err(trouble) => {
                    // The line was recorded in advance, but this pod failed before it could write it.
                    if trouble.left_authorized_keys_unchanged() && had_no_line.contains(&name) {
                        node.line = None;
                    }
                    node.trouble = Some(trouble);
                }
            }
        }
        self.key.keep(&self.enrolment)?;
        Ok(added)
    }

    async fn remove_lines(&mut self, nodes: &[String]) -> Result<(), Error> {
        for (name, message) in self.cluster.run_pods(nodes, &Edit::removing(&self.public_key)).await {
            match message.and_then(|message| SshServer::ensure_done(&message)) {
                Ok(()) => self.node(&name).line = None,
                Err(why) => log::warn!("Belay's key could not be removed from authorized_keys on {name}: {why}"),
            }
        }
        self.key.keep(&self.enrolment)
    }

    /// Updates the lines, so that they do not keep an address that this server no longer has.
    async fn renew_lines(&mut self, nodes: &[String]) -> Result<(), Error> {
        let line = self.line();
        for name in
            self.nodes_where(nodes, |node| node.trouble.is_none() && node.line.as_ref().is_some_and(|it| *it != line))
        {
            match self
                .cluster
                .adding(&self.public_key, &self.enrolment)
                .by_login(self.key.destination(&name)?, self.node(&name).address)
                .await
            {
                Ok(()) => self.node(&name).line = Some(line.clone()),
                Err(why) => {
                    log::warn!("Belay's line in authorized_keys on {name} still has this server's old addresses: {why}")
                }
            }
        }
        self.key.keep(&self.enrolment)
    }
}

/// Succeeds only if the machine identifies itself with the node's name.
pub async fn log_in(node: String, to: Destination) -> Result<(), Trouble> {
    let inspection = async { Link::open(&node, Some(&to)).await?.inspect(Clock::of_this_machine().wall()).await };
    match Box::pin(inspection).await {
        Ok(found) if found.node.name.eq_ignore_ascii_case(&node) => Ok(()),
        Ok(found) => Err(Trouble::OtherNode(found.node.name)),
        Err(LinkError::Ssh(SshError::HostKeyChanged { .. })) => Err(Trouble::HostKeyChanged),
        Err(LinkError::Ssh(SshError::Denied { .. })) => Err(Trouble::Denied(Vec::new())),
        Err(error) => {
            Err(Trouble::Login { says: error.to_string(), next: error.hint().filter(|_| error.away().is_none()) })
        }
    }
}
