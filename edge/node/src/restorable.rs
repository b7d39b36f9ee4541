//! Requests that prepare a restore or a manual rollback. An *earlier state* is a backup or a rollback copy from which a server can
//! be restored.

use std::path::Path;

use belay_facts::{CopyKind, Digest, Span};
use belay_wire::{Difference, DirectoryState, Earlier, LostValues, Reply, Request, Restorable};
use tokio::io::AsyncRead;

use crate::{Link, LinkError};

const LIST_TIMEOUT: Span = Span::seconds(60);
/// Enough to read two complete datastores from a slow disk, and to take a snapshot of etcd first.
const COMPARE_TIMEOUT: Span = Span::seconds(300);
/// Enough to send the K3s binary, the largest file of a backup, over a mobile network.
const SEND_TIMEOUT: Span = Span::seconds(1800);
/// Enough to read and decrypt a complete datastore.
const VERIFY_TIMEOUT: Span = Span::seconds(900);

impl Link {
    /// The earlier states of the server that the node can restore, oldest first.
    ///
    /// # Errors
    /// If the node does not answer.
    pub async fn restorables(&mut self) -> Result<Vec<Restorable>, LinkError> {
        let what = "list the states that it can restore";
        match self.call(&Request::Restorables, what, LIST_TIMEOUT, |_| {}).await? {
            Reply::Restorables(found) => Ok(found),
            _ => Err(LinkError::Confused { node: self.node().to_owned(), what: what.to_owned() }),
        }
    }

    /// Describes one of these earlier states.
    ///
    /// # Errors
    /// A fault if it no longer exists or cannot be read, or any other error if the node does not answer.
    pub async fn earlier(&mut self, what: CopyKind, run: &str) -> Result<Earlier, LinkError> {
        let action = "describe an earlier state";
        match self.call(&Request::Earlier { what, run: run.to_owned() }, action, COMPARE_TIMEOUT, |_| {}).await? {
            Reply::Earlier(earlier) => Ok(*earlier),
            _ => Err(LinkError::Confused { node: self.node().to_owned(), what: action.to_owned() }),
        }
    }

    /// Sends one file of a backup from this machine to the node: its content, and its path for errors.
    ///
    /// # Errors
    /// If the file cannot be read here or written there, or if the node does not answer.
    pub async fn send_backup(
        &mut self,
        run: &str,
        name: &str,
        file: (&mut (dyn AsyncRead + Send + Unpin), &Path),
    ) -> Result<(), LinkError> {
        let request = Request::WriteBackup { run: run.to_owned(), name: name.to_owned() };
        let action = format!("receive {name} of a backup");
        match self.call_with_content(&request, file, &action, SEND_TIMEOUT).await? {
            Reply::Noted => Ok(()),
            _ => Err(LinkError::Confused { node: self.node().to_owned(), what: action }),
        }
    }

    /// Tells the node that it has received all files of a backup. The node verifies the backup and can restore it from then on. If
    /// `manifests` is not empty, the backup's manifest must have one of these digests.
    ///
    /// # Errors
    /// A fault if the backup is incomplete, or any other error if the node does not answer.
    pub async fn adopt_backup(&mut self, run: &str, manifests: &[Digest]) -> Result<Restorable, LinkError> {
        let action = "verify a backup";
        let request =
            Request::AdoptBackup { run: run.to_owned(), within: VERIFY_TIMEOUT, manifests: manifests.to_vec() };
        match self.call(&request, action, VERIFY_TIMEOUT + LIST_TIMEOUT, |_| {}).await? {
            Reply::Restorables(found) => found.into_iter().next(),
            _ => None,
        }
        .ok_or_else(|| LinkError::Confused { node: self.node().to_owned(), what: action.to_owned() })
    }

    /// The content of the user objects that the rollback of a run discarded.
    ///
    /// # Errors
    /// If the node does not answer.
    pub async fn lost_values(&mut self, run: &str) -> Result<LostValues, LinkError> {
        let what = "send the discarded objects";
        match self.call(&Request::LostValues { run: run.to_owned() }, what, COMPARE_TIMEOUT, |_| {}).await? {
            Reply::LostValues(values) => Ok(values),
            _ => Err(LinkError::Confused { node: self.node().to_owned(), what: what.to_owned() }),
        }
    }

    /// The state of these local volume directories on the node.
    ///
    /// # Errors
    /// If the node does not answer.
    pub async fn directories(&mut self, paths: Vec<String>) -> Result<Vec<DirectoryState>, LinkError> {
        let (count, what) = (paths.len(), "check the directories of volumes");
        match self.call(&Request::Directories { paths }, what, LIST_TIMEOUT, |_| {}).await? {
            Reply::Directories(states) if states.len() == count => Ok(states),
            _ => Err(LinkError::Confused { node: self.node().to_owned(), what: what.to_owned() }),
        }
    }

    /// The objects that were written after one of these earlier states.
    ///
    /// # Errors
    /// A fault if the state no longer exists or a datastore cannot be read, or any other error if the node does not
    /// answer.
    pub async fn difference(&mut self, what: CopyKind, run: &str, within: Span) -> Result<Difference, LinkError> {
        let request = Request::Difference { what, run: run.to_owned(), within };
        let action = "compare its datastore with an earlier state";
        match self.call(&request, action, within + LIST_TIMEOUT, |_| {}).await? {
            Reply::Difference(difference) => Ok(difference),
            _ => Err(LinkError::Confused { node: self.node().to_owned(), what: action.to_owned() }),
        }
    }
}
