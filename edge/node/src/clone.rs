use belay_facts::Span;
use belay_wire::Request;

use crate::{Link, LinkError};

/// How long the helper may take to end a clone and to delete its files.
const REMOVAL: Span = Span::seconds(180);

impl Link {
    /// Takes the machine's place for a clone. From here on no request of this link reaches the live K3s.
    ///
    /// # Errors
    /// If another command has a clone there, or the node does not answer.
    pub async fn into_clone(mut self) -> Result<Self, LinkError> {
        self.address_clone();
        self.call(&Request::Held, "prepare for a clone", REMOVAL, |_| {}).await?;
        Ok(self)
    }

    /// Removes the clone, and waits until it is gone.
    ///
    /// # Errors
    /// If a part of it stays, or the node does not answer.
    pub async fn remove_clone(&mut self) -> Result<(), LinkError> {
        self.call(&Request::RemoveClone, "remove the clone", REMOVAL, |_| {}).await.map(drop)
    }
}
