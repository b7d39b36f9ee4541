//! Requests that concern permissions, approvals and the audit trail of a node.

use belay_facts::{Facts, Span};
use belay_wire::{Approve, Reply, Request};

use crate::{Link, LinkError};

const REQUEST_TIMEOUT: Span = Span::seconds(90);
/// The timeout includes the time that the node needs to read its own facts.
const FACTS_TIMEOUT: Span = Span::seconds(200);

impl Link {
    /// Presents an approval to the node. Returns the approver, or `None` if the node does not require an approval.
    ///
    /// # Errors
    /// A fault if the node will not stage the binary, or any other error if it does not answer.
    pub async fn approve(&mut self, approval: Approve) -> Result<Option<String>, LinkError> {
        let what = "verify an approval";
        match self.call(&Request::Approve(approval), what, REQUEST_TIMEOUT, |_| {}).await? {
            Reply::Approved(approver) => Ok(approver),
            _ => Err(LinkError::Confused { node: self.node().to_owned(), what: what.to_owned() }),
        }
    }

    /// The lines about a run that the node's journald still has.
    ///
    /// # Errors
    /// If the node cannot read them or does not answer.
    pub async fn audit_lines(&mut self, run: &str) -> Result<Vec<String>, LinkError> {
        let what = "send its audit trail";
        match self.call(&Request::Audit { run: run.to_owned() }, what, REQUEST_TIMEOUT, |_| {}).await? {
            Reply::Audit(lines) => Ok(lines),
            _ => Err(LinkError::Confused { node: self.node().to_owned(), what: what.to_owned() }),
        }
    }

    /// The facts that the node itself has read from its API.
    ///
    /// # Errors
    /// If the node cannot read them or does not answer.
    pub async fn cluster_facts(&mut self) -> Result<Facts, LinkError> {
        let what = "report the facts of its cluster";
        match self.call(&Request::ClusterFacts, what, FACTS_TIMEOUT, |_| {}).await? {
            Reply::Facts(facts) => Ok(*facts),
            _ => Err(LinkError::Confused { node: self.node().to_owned(), what: what.to_owned() }),
        }
    }
}
