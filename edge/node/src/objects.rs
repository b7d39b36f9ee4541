use belay_facts::{Inventory, Span};
use belay_wire::{Reply, Request};

use crate::{Link, LinkError};

/// Includes the time for a snapshot, which etcd may need first.
const READ_TIMEOUT: Span = Span::seconds(300);
/// How much longer than the helper's own limit the coordinator waits for the answer.
const REPLY_MARGIN: Span = Span::seconds(60);

impl Link {
    /// A summary of the cluster's objects, read from the datastore of this server. The helper reads the newest copy that is less than a day
    /// old. If there is none, or if `fresh` is set, it reads the live datastore.
    ///
    /// # Errors
    /// A fault if the node has no datastore or cannot read it, or any other error if the node does not answer.
    pub async fn objects(&mut self, fresh: bool) -> Result<Inventory, LinkError> {
        let what = "read the objects from its datastore";
        match self
            .call(&Request::Objects { fresh, within: READ_TIMEOUT }, what, READ_TIMEOUT + REPLY_MARGIN, |_| {})
            .await?
        {
            Reply::Objects(inventory) => Ok(*inventory),
            _ => Err(LinkError::Confused { node: self.node().to_owned(), what: what.to_owned() }),
        }
    }
}
