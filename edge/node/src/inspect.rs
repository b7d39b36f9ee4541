//! Reads a node's facts and API credentials through its helper.

use std::time::Duration;

use belay_facts::{NodeFacts, Span, Unread};
use belay_wire::{Credentials, Inspection, Reply, Request};
use tokio::time::Instant;

use crate::without_root::{is_denied, remove_facts_that_need_root};
use crate::{Link, LinkError, certificates};

/// How long the helper may take to read all facts of a node. The integrity check of a large database takes longest.
const INSPECT_TIMEOUT: Span = Span::seconds(120);
const REQUEST_TIMEOUT: Span = Span::seconds(15);
/// A busy datastore may miss a request. Belay makes up to `TRIES` attempts, `PAUSE` apart, and stops retrying after `ASK_AGAIN_WITHIN`.
const TRIES: u32 = 3;
const PAUSE: Duration = Duration::from_millis(500);
const ASK_AGAIN_WITHIN: Duration = Duration::from_secs(15);

/// The facts of a node, and what the helper could not read.
#[derive(Clone, Debug)]
pub struct Inspected {
    pub node: NodeFacts,
    /// Messages for users that say which fact is missing and why.
    pub notes: Vec<String>,
    /// Facts that a helper without root could not read.
    pub unread: Vec<Unread>,
    /// The certificates of the cluster's server CA. Their digest identifies the cluster. An agent has a copy of the server's file.
    pub server_ca: Option<String>,
}

impl Link {
    /// Reads all facts of the node. The time is a parameter so that the remaining validity of certificates is reproducible.
    ///
    /// # Errors
    /// If the node does not answer. A fact that cannot be read results in a note, not an error.
    pub async fn inspect(&mut self, now: jiff::Timestamp) -> Result<Inspected, LinkError> {
        let started = Instant::now();
        for _ in 1..TRIES {
            let inspected = self.inspect_once(now).await?;
            if !may_be_busy(&inspected.node) || started.elapsed() > ASK_AGAIN_WITHIN {
                return Ok(inspected);
            }
            tokio::time::sleep(PAUSE).await;
        }
        self.inspect_once(now).await
    }

    /// Repeats the datastore integrity check with more time if it timed out during the inspection. If the node does not answer, the result
    /// remains unknown.
    pub async fn finish_integrity_check(&mut self, node: &mut NodeFacts) {
        if let Some(datastore) = node.datastore.as_mut().filter(|it| it.keys.is_some() && it.integrity.is_none())
            && let Ok(Reply::Integrity { said }) =
                self.call(&Request::Integrity, "check its datastore", INSPECT_TIMEOUT, |_| {}).await
        {
            datastore.integrity = said;
        }
    }

    async fn inspect_once(&mut self, now: jiff::Timestamp) -> Result<Inspected, LinkError> {
        let what = "report its facts";
        let Reply::Inspection(inspection) = self.call(&Request::Inspect, what, INSPECT_TIMEOUT, |_| {}).await? else {
            return Err(LinkError::Confused { node: self.node().to_owned(), what: what.to_owned() });
        };
        let Inspection { mut node, certificates: files, mut notes } = *inspection;
        let find = |end: &str| files.iter().find(|file| file.path.ends_with(end)).map(|file| file.pem.clone());
        let server_ca = find("/server/tls/server-ca.crt").or_else(|| find("/agent/server-ca.crt"));
        let mut found = Vec::new();
        for file in &files {
            match certificates::read(file, now) {
                Ok(mut read) => found.append(&mut read),
                Err(note) => notes.push(note),
            }
        }
        node.certificates = if files.is_empty() { None } else { Some(found) };
        // This matters only if the helper did not run as root. A local helper has the user of this process, which can therefore test
        // each path. For a remote one, assume that every path is denied.
        let unread = remove_facts_that_need_root(&mut node, &|path| !self.is_local() || is_denied(path));
        if !unread.is_empty() {
            let facts: Vec<&str> = unread.iter().map(|unread| unread.fact.as_str()).collect();
            notes.push(format!("without root: {}", facts.join(", ")));
        }
        Ok(Inspected { node, notes, unread, server_ca })
    }

    /// The credentials for this node's API server.
    ///
    /// # Errors
    /// A fault if the helper cannot read them, or any other error if the node does not answer.
    pub async fn credentials(&mut self) -> Result<Credentials, LinkError> {
        let what = "send the credentials of its API server";
        match self.call(&Request::Credentials, what, REQUEST_TIMEOUT, |_| {}).await? {
            Reply::Credentials(credentials) => Ok(*credentials),
            _ => Err(LinkError::Confused { node: self.node().to_owned(), what: what.to_owned() }),
        }
    }
}

/// Whether K3s is running but did not answer a request, so that a retry may succeed.
fn may_be_busy(node: &NodeFacts) -> bool {
    let is_etcd_unhealthy =
        node.datastore.as_ref().is_some_and(|it| it.etcd.as_ref().is_some_and(|etcd| etcd.healthy == Some(false)));
    node.unit.as_ref().is_some_and(|unit| unit.active_state == "active")
        && (is_etcd_unhealthy || !node.helper.unread.is_empty())
}
