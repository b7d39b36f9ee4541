//! Requests for a clone: an isolated copy of a server that runs on the same machine, for rehearsals and drills.

use belay_facts::Span;
use belay_wire::Request;

use crate::{Link, LinkError};

/// How long the helper may take to stop a clone and delete its files.
const REMOVAL_TIMEOUT: Span = Span::seconds(180);

impl Link {
    /// Reserves the machine's clone, of which it can have only one. From then on, no request over this link reaches the live K3s.
    ///
    /// # Errors
    /// If another command has a clone there, or the node does not answer.
    pub async fn into_link_to_clone(mut self) -> Result<Self, LinkError> {
        self.address_clone();
        // The first request for the clone reserves it, and this one has no other effect.
        self.call(&Request::Held, "prepare for a clone", REMOVAL_TIMEOUT, |_| {}).await?;
        Ok(self)
    }

    /// Removes the clone, and waits until it is gone.
    ///
    /// # Errors
    /// If part of the clone remains, or the node does not answer.
    pub async fn remove_clone(&mut self) -> Result<(), LinkError> {
        self.call(&Request::RemoveClone, "remove the clone", REMOVAL_TIMEOUT, |_| {}).await.map(drop)
    }
}
