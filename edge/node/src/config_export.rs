use belay_facts::Span;
use belay_wire::{Reply, Request};

use crate::{Link, LinkError};

/// The timeout is long because the helper parses every manifest, and manifests with CRDs can be several megabytes.
const READ_TIMEOUT: Span = Span::seconds(120);

impl Link {
    /// Exports the configuration of this node as text, without secrets.
    ///
    /// # Errors
    /// A fault if the helper cannot read a file or has no key, or any other error if the node does not answer.
    pub async fn config_export(&mut self) -> Result<String, LinkError> {
        let what = "export its configuration";
        match self.call(&Request::ConfigExport, what, READ_TIMEOUT, |_| {}).await? {
            Reply::ConfigExport(text) => Ok(text),
            _ => Err(LinkError::Confused { node: self.node().to_owned(), what: what.to_owned() }),
        }
    }
}
