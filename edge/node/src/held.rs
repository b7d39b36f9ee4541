//! Requests about the unfinished run of a node. The Belay process that last locked the node *holds* that run.

use belay_facts::Span;
use belay_wire::{Abandonment, Held, Reply, Request};

use crate::{Link, LinkError};

const REQUEST_TIMEOUT: Span = Span::seconds(30);
/// The node may first have to finish a step for a Belay process that was killed, and then systemd has to reload its units.
const ABANDON_TIMEOUT: Span = Span::seconds(150);

impl Link {
    /// The unfinished run on the node, and the Belay process that holds it.
    ///
    /// # Errors
    /// If the node does not answer.
    pub async fn held(&mut self) -> Result<Option<Held>, LinkError> {
        let what = "report its open run";
        match self.call(&Request::Held, what, REQUEST_TIMEOUT, |_| {}).await? {
            Reply::Held(held) => Ok(held),
            _ => Err(LinkError::Confused { node: self.node().to_owned(), what: what.to_owned() }),
        }
    }

    /// Abandons an unfinished run permanently. If `dry_run` is set, only reports what that would do.
    ///
    /// # Errors
    /// A fault if this run is not open on the node, or any other error if the node does not answer.
    pub async fn abandon(&mut self, run: &str, dry_run: bool) -> Result<Abandonment, LinkError> {
        let what = "abandon the run";
        match self.call(&Request::Abandon { run: run.to_owned(), look: dry_run }, what, ABANDON_TIMEOUT, |_| {}).await?
        {
            Reply::Abandonment(abandonment) => Ok(abandonment),
            _ => Err(LinkError::Confused { node: self.node().to_owned(), what: what.to_owned() }),
        }
    }

    /// The bytes of the node's own journal of a run; `None` if the node has none.
    ///
    /// # Errors
    /// If the node cannot read it or does not answer.
    pub async fn journal(&mut self, run: &str) -> Result<Option<Vec<u8>>, LinkError> {
        let what = "send its journal of the run";
        match self.call(&Request::Journal { run: run.to_owned() }, what, REQUEST_TIMEOUT, |_| {}).await? {
            Reply::Journal(journal) => Ok(journal),
            _ => Err(LinkError::Confused { node: self.node().to_owned(), what: what.to_owned() }),
        }
    }
}
