//! Copies the backup of a node over SSH to the coordinator, before anything is stopped on the node.
//!
//! The backup on the node would be lost with the node's disk. This file fetches the copy and compares it with the
//! verification record (receipt) that `prove-backup` created on the node. The copy to a directory of the user
//! (`--backup-to`) is in `copy_backup.rs`.

use std::collections::BTreeMap;
use std::path::{Component, Path, PathBuf};

use belay_engine::{Fault, FaultKind};
use belay_facts::{Digest, Span};
use belay_journal::{at_low_priority, durable};
use belay_plan::Step;
use belay_steps::{BootBackup, BootProof, CopyProof, ProveBackup, ProvenBackup};
use belay_system::digest_of;
use belay_wire::BackupReceipt;

use crate::gates::GateStates;
use crate::records::recorder::Recorder;
use crate::records::step_error::StepResult;
use crate::session::{Session, link_fault};
use crate::steps::Take;
use crate::steps::encrypt_backup::encrypt_backup;
use crate::steps::on_node::take_on_node;

/// How long one file may take. The largest is the K3s binary, and K3s keeps running during the transfer.
pub(crate) const FILE_TIMEOUT: Span = Span::seconds(1800);
/// Describes the backup. The receipt lists neither itself nor the manifest.
const RECEIPT: &str = "receipt.json";
const MANIFEST: &str = "manifest.json";

impl Take for ProveBackup {
    const ENDS_HERE: bool = true;

    async fn take(
        session: &mut Session,
        _: &mut GateStates,
        step: &Step,
        recorder: &mut Recorder,
    ) -> StepResult<ProvenBackup> {
        let mut proof: ProvenBackup = take_on_node(session, step, recorder).await?;
        if let Some(to) = session.backup_copy.clone() {
            proof.copy = Some(bring_backup(session, &proof.receipt, &to, recorder).await?);
        }
        Ok(proof)
    }

    fn missing_here(session: &Session) -> Option<&'static str> {
        (!session.backup_copy.as_ref()?.exists())
            .then_some("the backup is verified on the node, but has not been copied off it yet")
    }
}

impl Take for BootBackup {
    const ENDS_HERE: bool = true;

    async fn take(
        session: &mut Session,
        _: &mut GateStates,
        step: &Step,
        recorder: &mut Recorder,
    ) -> StepResult<BootProof> {
        let proof = take_on_node(session, step, recorder).await?;
        if let Some(copy) = session.backup_copy.clone() {
            renew_receipt(session, &copy).await?;
        }
        Ok(proof)
    }

    fn missing_here(session: &Session) -> Option<&'static str> {
        (!has_latest_receipt(session.backup_copy.as_ref()?))
            .then_some("the copy of the backup has an outdated verification record")
    }
}

/// Copies the run's verified backup to `to`, and compares every file with the receipt. An existing complete copy is
/// kept, and an incomplete one is recreated.
async fn bring_backup(
    session: &mut Session,
    receipt: &BackupReceipt,
    to: &Path,
    recorder: &Recorder,
) -> Result<CopyProof, Fault> {
    if !recorder.plan().encrypt_to.is_empty() {
        return encrypt_backup(session, receipt, (to, None), recorder).await;
    }
    if !to.exists() {
        let partial = to.with_extension("partial");
        fetch_and_verify(session, receipt, &partial, recorder).await?;
        durable::rename(&partial, to).map_err(copy_fault("complete", to))?;
    }
    let bytes: u64 = file_sizes(to).map_err(copy_fault("read", to))?.values().sum();
    Ok(CopyProof { path: to.display().to_string(), bytes, ..CopyProof::default() })
}

/// Fetches the receipt again after the node has raised its verification level. An encrypted copy keeps its existing receipt.
async fn renew_receipt(session: &mut Session, copy: &Path) -> Result<(), Fault> {
    if copy.is_file() {
        return Ok(());
    }
    let run = session.info.run.clone();
    let (to, new) = (copy.join(RECEIPT), copy.with_extension("receipt"));
    durable::remove(&new).map_err(copy_fault("renew", copy))?;
    session.helper.link.fetch(&run, RECEIPT, &new, FILE_TIMEOUT).await.map_err(|error| link_fault(&error))?;
    durable::rename_over(&new, &to).map_err(copy_fault("renew", copy))
}

/// Whether the copy has the receipt that the node wrote after booting the backup, or is encrypted and so cannot be updated.
fn has_latest_receipt(copy: &Path) -> bool {
    let receipt = std::fs::read(copy.join(RECEIPT)).ok();
    let receipt = receipt.and_then(|json| serde_json::from_slice::<BackupReceipt>(&json).ok());
    copy.is_file() || receipt.is_some_and(|receipt| receipt.level == "boots")
}

async fn fetch_and_verify(
    session: &mut Session,
    receipt: &BackupReceipt,
    to: &Path,
    recorder: &Recorder,
) -> Result<(), Fault> {
    durable::remove_tree(to).map_err(copy_fault("clear", to))?;
    durable::create_dir(to, 0o700).map_err(copy_fault("create", to))?;
    let run = session.info.run.clone();
    let listing = session.helper.link.backup(&run).await.map_err(|error| link_fault(&error))?;
    let total: u64 = listing.files.iter().map(|(_, size)| size).sum();
    let mut done = 0;
    for (name, _) in &listing.files {
        let path = path_in_copy(to, name)?;
        recorder.set_progress("copying the backup off the node", done, total);
        done += session.helper.link.fetch(&run, name, &path, FILE_TIMEOUT).await.map_err(|error| link_fault(&error))?;
    }
    for (name, target) in &listing.links {
        let path = path_in_copy(to, name)?;
        std::os::unix::fs::symlink(target, &path).map_err(copy_fault("write", &path))?;
    }
    let copy = to.to_path_buf();
    let digests = tokio::task::spawn_blocking(at_low_priority(move || file_digests(&copy))).await;
    let digests = digests.map_err(std::io::Error::other).and_then(|read| read).map_err(copy_fault("read", to))?;
    ensure_matches_receipt(receipt, &digests).map_err(|why| {
        let message = format!("the copy of the backup at {} differs from the backup on the node: {why}", to.display());
        Fault::failed(message)
    })
}

/// Checks that the copy has every file of the receipt and its datastore, and no other file except [`RECEIPT`] and
/// [`MANIFEST`].
pub(super) fn ensure_matches_receipt(receipt: &BackupReceipt, copied: &BTreeMap<String, Digest>) -> Result<(), String> {
    let mut rest = copied.clone();
    rest.remove(RECEIPT);
    rest.remove(MANIFEST);
    for (name, digest) in &receipt.files {
        match rest.remove(name) {
            Some(copied) if copied == *digest => {}
            Some(_) => return Err(format!("{name} differs")),
            None => return Err(format!("{name} is missing")),
        }
    }
    match rest.into_iter().collect::<Vec<_>>().as_slice() {
        [(_, digest)] if *digest == receipt.digest => Ok(()),
        [(name, _)] => Err(format!("{name} differs")),
        [] => Err("the datastore is missing".to_owned()),
        more => Err(format!("it has {} unknown files", more.len() - 1)),
    }
}

/// The path in the copy for a file name that came from the node, which must not lead out of the copy. Creates its
/// directory.
fn path_in_copy(root: &Path, name: &str) -> Result<PathBuf, Fault> {
    if name.is_empty() || !Path::new(name).components().all(|part| matches!(part, Component::Normal(_))) {
        let message = format!("the node lists `{name}` as a backup file, but that path is not inside the backup");
        return Err(Fault::failed(message));
    }
    let path = root.join(name);
    if let Some(dir) = path.parent() {
        // No link can lead this elsewhere, because all files are written before the links are made.
        durable::create_dir(dir, 0o700).map_err(copy_fault("create", dir))?;
    }
    Ok(path)
}

fn file_digests(root: &Path) -> std::io::Result<BTreeMap<String, Digest>> {
    file_sizes(root)?.into_keys().map(|name| Ok((name.clone(), digest_of(&root.join(name))?.0))).collect()
}

/// The relative path and the size of each regular file.
fn file_sizes(root: &Path) -> std::io::Result<BTreeMap<String, u64>> {
    let (mut found, mut todo) = (BTreeMap::new(), vec![root.to_path_buf()]);
    while let Some(dir) = todo.pop() {
        for entry in std::fs::read_dir(&dir)? {
            let entry = entry?;
            let meta = entry.metadata()?;
            if meta.is_dir() {
                todo.push(entry.path());
            } else if meta.is_file() {
                let path = entry.path();
                found.insert(path.strip_prefix(root).unwrap_or(&path).to_string_lossy().into_owned(), meta.len());
            }
        }
    }
    Ok(found)
}

fn copy_fault(what: &str, path: &Path) -> impl FnOnce(std::io::Error) -> Fault + use<> {
    let attempted = format!("could not {what} the copy of the backup at {}", path.display());
    move |error| {
        let kind = match error.kind() {
            std::io::ErrorKind::StorageFull | std::io::ErrorKind::QuotaExceeded => FaultKind::Space,
            _ => FaultKind::Failed,
        };
        Fault::new(kind, format!("{attempted}: {error}"))
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    pub fn receipt() -> BackupReceipt {
        BackupReceipt {
            path: "/var/lib/belay/node/backups/r".into(),
            kind: belay_facts::DatastoreKind::Sqlite,
            taken_at_unix: 0,
            size: 1,
            digest: Digest::of(b"datastore"),
            integrity: "ok".into(),
            revision: 1,
            keys: 1,
            root: Digest::of(b"root"),
            files: vec![("files/token".into(), Digest::of(b"token"))],
            level: "readable".into(),
            origin: None,
        }
    }

    #[test]
    fn a_copy_that_differs_from_its_receipt_is_refused() {
        let complete: BTreeMap<String, Digest> = [
            ("files/token".to_owned(), Digest::of(b"token")),
            ("datastore/state.db".to_owned(), Digest::of(b"datastore")),
            (RECEIPT.to_owned(), Digest::of(b"any")),
            (MANIFEST.to_owned(), Digest::of(b"any")),
        ]
        .into();
        assert_eq!(ensure_matches_receipt(&receipt(), &complete), Ok(()));
        let changed = |change: &dyn Fn(&mut BTreeMap<String, Digest>)| {
            let mut copy = complete.clone();
            change(&mut copy);
            ensure_matches_receipt(&receipt(), &copy)
        };
        assert!(changed(&|copy| _ = copy.remove("files/token")).is_err());
        assert!(changed(&|copy| _ = copy.insert("files/token".into(), Digest::of(b"other"))).is_err());
        assert!(changed(&|copy| _ = copy.remove("datastore/state.db")).is_err());
        assert!(changed(&|copy| _ = copy.insert("datastore/state.db".into(), Digest::of(b"cut"))).is_err());
        assert!(changed(&|copy| _ = copy.insert("files/more".into(), Digest::of(b"more"))).is_err());
    }

    #[test]
    fn a_node_cannot_name_a_file_outside_the_copy() {
        let root = tempfile::tempdir().unwrap();
        for name in ["", "../x", "/etc/passwd", "a/../../x"] {
            assert!(path_in_copy(root.path(), name).is_err(), "{name}");
        }
        assert!(path_in_copy(root.path(), "files/etc/x").unwrap().starts_with(root.path()));
    }
}
