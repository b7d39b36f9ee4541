use std::net::SocketAddr;

use belay_facts::Span;
use belay_wire::{Reply, Request};

use crate::{Link, LinkError};

const REPLY_MARGIN: Span = Span::seconds(15);

impl Link {
    /// Asks the node to open a TCP connection to each target. Returns one string per target: the error, or an empty string on success.
    ///
    /// # Errors
    /// If the node does not answer.
    pub async fn connect(&mut self, targets: &[SocketAddr], within: Span) -> Result<Vec<String>, LinkError> {
        let request = Request::Connect { targets: targets.iter().map(ToString::to_string).collect(), within };
        let what = "connect to other servers";
        match self.call(&request, what, within + REPLY_MARGIN, |_| {}).await? {
            Reply::Connected { why } if why.len() == targets.len() => Ok(why),
            _ => Err(LinkError::Confused { node: self.node().to_owned(), what: what.to_owned() }),
        }
    }
}
