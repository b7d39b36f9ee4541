use std::path::Path;

use belay_facts::Span;
use belay_wire::{Reply, Request};

use crate::{Link, LinkError};

/// How long the node may take to read its logs.
const READ_TIMEOUT: Span = Span::seconds(60);

impl Link {
    /// What K3s and containerd have logged on the node during the period `last`, with tokens masked. The result is at most 8 MiB.
    ///
    /// # Errors
    /// If the node does not answer.
    pub async fn recent_log(&mut self, unit: &str, data_dir: &str, last: Span) -> Result<String, LinkError> {
        let request = Request::RecentLog { unit: unit.to_owned(), data_dir: data_dir.to_owned(), last };
        let what = "send its log";
        let mut bytes = Vec::new();
        match self.call_into(&request, &mut bytes, Path::new("memory"), what, READ_TIMEOUT).await? {
            Reply::Read { .. } => Ok(String::from_utf8_lossy(&bytes).into_owned()),
            _ => Err(LinkError::Confused { node: self.node().to_owned(), what: what.to_owned() }),
        }
    }
}
