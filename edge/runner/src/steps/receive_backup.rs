//! The step `receive-backup`: copies the backup that several servers restore from the first one to this one.

use std::os::fd::{AsRawFd as _, OwnedFd};
use std::path::{Path, PathBuf};

use belay_engine::{Fault, FaultKind};
use belay_node::{Link, LinkError};
use rustix::fs::{MemfdFlags, Mode, OFlags};
use serde_json::{Value, json};

use crate::records::book::Book;
use crate::session::{Session, link_fault};
use crate::steps::bring_backup::FILE_TIMEOUT;

pub(crate) async fn receive_backup(session: &mut Session, book: &Book) -> Result<Value, Fault> {
    let failed = |message: String| Fault { kind: FaultKind::Failed, message, hint: None };
    let source = session.restore.clone().and_then(|source| Some((source.copy_of?, source.run)));
    let ((server, run), own_run) = source.ok_or_else(|| failed("the plan names no backup to copy".to_owned()))?;
    // The link to this node is whole, so a lost one to the other server must not count as that.
    let of_source = |error: LinkError| failed(format!("the backup could not be read on {server}: {error}"));
    let mut from = Link::open(&server, session.peers.destination(&server)).await.map_err(of_source)?;
    let files = from.backup(&run).await.map_err(of_source)?.files;
    let (mut done, total) = (0, files.iter().map(|(_, size)| size).sum::<u64>());
    for (name, _) in &files {
        book.set_progress(&format!("copying the backup from {server}"), done, total);
        let file =
            file_without_name(book.directory()).map_err(|error| failed(format!("no file for the copy: {error}")))?;
        let path = PathBuf::from(format!("/proc/self/fd/{}", file.as_raw_fd()));
        let mut file = tokio::fs::File::from_std(file.into());
        done += from.fetch_into(&run, name, (&mut file, book.directory()), FILE_TIMEOUT).await.map_err(of_source)?;
        session.helper.link.send_backup(&own_run, name, &path).await.map_err(|error| link_fault(&error))?;
    }
    let copy = session.helper.link.adopt_backup(&own_run).await.map_err(|error| link_fault(&error))?;
    Ok(json!({ "path": copy.path, "bytes": total }))
}

/// The file goes with this process, also in a kill or a power cut. It is in memory if the file system has no such files.
fn file_without_name(dir: &Path) -> rustix::io::Result<OwnedFd> {
    rustix::fs::open(dir, OFlags::TMPFILE | OFlags::RDWR | OFlags::CLOEXEC, Mode::RUSR | Mode::WUSR)
        .or_else(|_| rustix::fs::memfd_create("backup", MemfdFlags::CLOEXEC))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_keys_on_their_way_are_in_no_directory() {
        let dir = tempfile::tempdir().unwrap();
        let file = file_without_name(dir.path()).unwrap();
        rustix::io::write(&file, b"key").unwrap();
        assert_eq!(std::fs::read(format!("/proc/self/fd/{}", file.as_raw_fd())).unwrap(), b"key");
        assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 0);
    }
}
