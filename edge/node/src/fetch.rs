//! Downloads a backup from a node.

use std::path::Path;

use belay_facts::Span;
use belay_wire::{BackupListing, Reply, Request};
use tokio::io::{AsyncWrite, AsyncWriteExt as _};

use crate::{Link, LinkError};

/// Enough for a list of several hundred files.
const LIST_TIMEOUT: Span = Span::seconds(30);

impl Link {
    /// Lists the files of a run's backup on the node.
    ///
    /// # Errors
    /// If there is no such backup, or the node does not answer.
    pub async fn backup(&mut self, run: &str) -> Result<BackupListing, LinkError> {
        let what = "list its backup";
        match self.call(&Request::ListBackup { run: run.to_owned() }, what, LIST_TIMEOUT, |_| {}).await? {
            Reply::Backup(listing) => Ok(listing),
            _ => Err(LinkError::Confused { node: self.node().to_owned(), what: what.to_owned() }),
        }
    }

    /// Copies one file of the backup to the new file `to`, with mode 0600, and syncs it. Returns its size in bytes.
    ///
    /// # Errors
    /// The same as for `backup`, and if `to` cannot be written.
    pub async fn fetch(&mut self, run: &str, name: &str, to: &Path, within: Span) -> Result<u64, LinkError> {
        let failed = |source| LinkError::Write { path: to.display().to_string(), source };
        let mut options = tokio::fs::OpenOptions::new();
        let mut file = options.write(true).create_new(true).mode(0o600).open(to).await.map_err(failed)?;
        let bytes = self.fetch_into(run, name, (&mut file, to), within).await?;
        file.sync_all().await.map_err(failed)?;
        Ok(bytes)
    }

    /// Like [`Link::fetch`], into a stream. `to` is only used in errors.
    ///
    /// # Errors
    /// The same as for `fetch`.
    pub async fn fetch_into(
        &mut self,
        run: &str,
        name: &str,
        (file, to): (&mut (dyn AsyncWrite + Send + Unpin), &Path),
        within: Span,
    ) -> Result<u64, LinkError> {
        let failed = |source| LinkError::Write { path: to.display().to_string(), source };
        let request = Request::ReadBackup { run: run.to_owned(), name: name.to_owned() };
        let what = format!("send {name} of its backup");
        let reply = self.call_into(&request, file, to, &what, within).await?;
        file.flush().await.map_err(failed)?;
        match reply {
            Reply::Read { bytes } => Ok(bytes),
            _ => Err(LinkError::Confused { node: self.node().to_owned(), what }),
        }
    }
}
