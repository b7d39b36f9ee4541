//! The step `copy-backup`: copies a verified backup to the directory that the user gave with `--backup-to`.
//!
//! Each file is synced, read back from the disk, and compared with the receipt. The coordinator does this on its own
//! machine. If the node is another machine, `bring_backup.rs` has fetched the backup before.

use std::collections::BTreeMap;
use std::fs::OpenOptions;
use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;

use belay_engine::{Fault, FaultKind};
use belay_facts::{Digest, ErrorCode};
use belay_journal::{at_low_priority, durable};
use belay_plan::Step;
use belay_steps::{BackupReceipt, CopyBackup, CopyProof, ProveBackup};
use belay_system::{digest_of, share};

use crate::gates::GateStates;
use crate::records::recorder::Recorder;
use crate::records::run_dir::{folder_of_copies, name_of_copy};
use crate::records::step_error::StepResult;
use crate::session::Session;
use crate::steps::Take;
use crate::steps::encrypt_backup::encrypt_backup;

/// The files that describe a backup. The receipt does not list them.
const DESCRIPTIONS: [&str; 2] = ["manifest.json", "receipt.json"];

/// Copies a verified backup to `<to>/<folder>/<run>`, with mode 0700 for directories and 0600 for files. Then reads
/// every file back from the disk and compares it with the receipt.
///
/// `from` is the backup on this machine, if the path in the receipt refers to another machine. An unfinished copy has
/// another name, and is recreated.
pub fn copy_and_verify(
    receipt: &BackupReceipt,
    from: Option<&Path>,
    to: &Path,
    folder: &Path,
    run: &str,
) -> Result<CopyProof, Fault> {
    let from = from.unwrap_or(Path::new(&receipt.path));
    let parent = to.join(folder);
    let complete = parent.join(run);
    let partial = parent.join(format!("{run}.partial"));
    let failed = |path: &Path, error: &io::Error| {
        let kind = if ErrorCode::of_io(error) == ErrorCode::DiskFull { FaultKind::Space } else { FaultKind::Failed };
        copy_fault(kind, format!("the backup could not be copied to {}: {}: {error}", to.display(), path.display()))
    };
    let mut expected: BTreeMap<String, Digest> = receipt.files.iter().cloned().collect();
    expected.insert(receipt.kind.stored_name().to_owned(), receipt.digest);
    for name in DESCRIPTIONS {
        let path = from.join(name);
        let (digest, _) = digest_of(&path).map_err(|error| failed(&path, &error))?;
        expected.insert(name.to_owned(), digest);
    }
    if !complete.exists() {
        durable::remove_tree(&partial).map_err(|error| failed(&partial, &error))?;
        for dir in [to, &parent, &partial] {
            durable::create_dir(dir, 0o700).map_err(|error| failed(dir, &error))?;
        }
        for name in expected.keys() {
            let path = partial.join(name);
            copy_file(&from.join(name), &partial, name).map_err(|error| failed(&path, &error))?;
        }
    }
    let copied = if complete.exists() { &complete } else { &partial };
    let mut bytes = 0;
    for (name, digest) in &expected {
        let path = copied.join(name);
        let (found, size) = digest_of(&path).map_err(|error| failed(&path, &error))?;
        if found != *digest {
            let message = format!("{} differs from the backup: expected {digest}, read back {found}", path.display());
            return Err(copy_fault(FaultKind::Failed, message));
        }
        bytes += size;
    }
    if !complete.exists() {
        durable::rename(&partial, &complete).map_err(|error| failed(&complete, &error))?;
    }
    Ok(CopyProof { path: complete.display().to_string(), files: Some(expected.len()), bytes, sha256: None })
}

/// Copies one regular file durably. It refuses a link, because a verified backup has a regular file there.
fn copy_file(from: &Path, into: &Path, name: &str) -> io::Result<()> {
    let to = into.join(name);
    if let Some(dir) = to.parent() {
        durable::create_dir(dir, 0o700)?;
    }
    let nofollow = rustix::fs::OFlags::NOFOLLOW.bits().cast_signed();
    let mut source = OpenOptions::new().read(true).custom_flags(nofollow).open(from)?;
    let mut target = OpenOptions::new().write(true).create_new(true).mode(0o600).open(&to)?;
    io::copy(&mut source, &mut target)?;
    target.flush()?;
    target.sync_all()?;
    // Ask the kernel to drop the file from its cache, so that the comparison reads the disk and not memory.
    crate::linux::drop_from_cache(&target);
    durable::sync_parent(&to)
}

fn copy_fault(kind: FaultKind, message: String) -> Fault {
    let hint = match kind {
        FaultKind::Space => "free some space there, or specify another directory with --backup-to",
        _ => "check the directory, or specify another one with --backup-to",
    };
    Fault::new(kind, message).with_hint(hint)
}

/// This step runs in the coordinator, because the directory in the plan is on its machine.
impl Take for CopyBackup {
    async fn take(
        session: &mut Session,
        _: &mut GateStates,
        step: &Step,
        recorder: &mut Recorder,
    ) -> StepResult<CopyProof> {
        let failed = |message: String| Fault::failed(message);
        let plan = recorder.plan();
        let to = plan.backup_to.clone().ok_or_else(|| failed(format!("{} has no directory to copy to", step.id)))?;
        let receipt = recorder.proof::<ProveBackup>()?.map(|proof| proof.receipt);
        let receipt =
            receipt.ok_or_else(|| failed(format!("{} has no verification record for the backup", step.id)))?;
        recorder.set_activity(&format!("copying the backup to {to}"));
        let (folder, run) = (folder_of_copies(plan), plan.id.clone());
        // If the node is another machine, the step `prove-backup` has copied the backup to this one.
        let from = session.backup_copy.clone();
        let copying = async {
            if !plan.encrypt_to.is_empty() {
                let file = Path::new(&to).join(folder).join(name_of_copy(plan));
                return encrypt_backup(session, &receipt, (&file, from.as_deref()), recorder).await;
            }
            let to = to.clone();
            let copying = move || copy_and_verify(&receipt, from.as_deref(), Path::new(&to), &folder, &run);
            tokio::task::spawn_blocking(at_low_priority(copying))
                .await
                .map_err(|error| failed(format!("the copy was aborted: {error}")))?
        };
        let share_fault = |error| copy_fault(FaultKind::Failed, format!("the backup could not be copied: {error}"));
        Ok(share::guard(Path::new(&to), Box::pin(copying)).await.map_err(share_fault)??)
    }
}

#[cfg(test)]
mod tests;
