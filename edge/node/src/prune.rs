//! Lists and removes the files that earlier runs left on a node.

use belay_facts::{Retention, Span};
use belay_wire::{Leftover, Reply, Request};

use crate::{Link, LinkError};

/// The timeout is long because the helper computes the sizes of entire directory trees.
const LIST_TIMEOUT: Span = Span::seconds(120);
/// Enough for many small files on a slow disk.
const REMOVE_TIMEOUT: Span = Span::seconds(600);

impl Link {
    /// Files that earlier runs left on the node and that may be removed.
    ///
    /// # Errors
    /// A fault while a run is open on the node, or any other error if the node does not answer.
    pub async fn leftovers(&mut self, retention: Option<Retention>) -> Result<Vec<Leftover>, LinkError> {
        let what = "list the leftovers of old runs";
        match self.call(&Request::Leftovers { retention }, what, LIST_TIMEOUT, |_| {}).await? {
            Reply::Leftovers(found) => Ok(found),
            _ => Err(LinkError::Confused { node: self.node().to_owned(), what: what.to_owned() }),
        }
    }

    /// Removes those of the paths that are still leftovers, and returns them.
    ///
    /// # Errors
    /// The same as for `leftovers`, and if one cannot be removed.
    pub async fn prune(
        &mut self,
        retention: Option<Retention>,
        paths: Vec<String>,
    ) -> Result<Vec<Leftover>, LinkError> {
        let what = "remove the leftovers of old runs";
        match self.call(&Request::Prune { paths, retention }, what, REMOVE_TIMEOUT, |_| {}).await? {
            Reply::Leftovers(removed) => Ok(removed),
            _ => Err(LinkError::Confused { node: self.node().to_owned(), what: what.to_owned() }),
        }
    }
}
