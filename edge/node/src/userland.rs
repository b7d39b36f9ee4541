use belay_facts::{Span, UserlandFacts};
use belay_wire::{Reply, Request};

use crate::{Link, LinkError};

/// Reading 300 MB from a memory card at 10 MB/s takes half a minute.
const READ_TIMEOUT: Span = Span::seconds(120);

impl Link {
    /// Compares the binaries that K3s extracted on this node with their checksums.
    ///
    /// # Errors
    /// A fault if K3s does not run from extracted binaries, or any other error if the node does not answer.
    pub async fn userland(&mut self) -> Result<UserlandFacts, LinkError> {
        let what = "check the binaries that K3s extracted";
        match self.call(&Request::Userland, what, READ_TIMEOUT, |_| {}).await? {
            Reply::Userland(userland) => Ok(userland),
            _ => Err(LinkError::Confused { node: self.node().to_owned(), what: what.to_owned() }),
        }
    }
}
