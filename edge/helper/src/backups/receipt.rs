//! Verifies a backup by reopening it and reading it completely.

use std::fs;
use std::path::Path;
use std::time::Duration;

use belay_facts::Digest;
use belay_steps::BackedUp;
use belay_wire::{BackupReceipt, Fault};

use crate::backups::manifest::{MANIFEST, Manifest};
use crate::datastore::{Datastore, DatastoreError, bootstrap};
use crate::facts::token;
use crate::files::digests::digests_below;
use crate::files::fault::{Attempt as _, failed};

pub(crate) const RECEIPT: &str = "receipt.json";

/// Reads a stored backup to its end and compares it with its manifest.
pub(crate) fn prove(backup: &BackedUp, within: Duration) -> Result<BackupReceipt, Fault> {
    let path = Path::new(&backup.path);
    let what = || format!("the manifest of the backup at {} could not be read", path.display());
    let manifest = fs::read(path.join(MANIFEST)).attempt(what)?;
    if Digest::of(&manifest) != backup.manifest {
        return Err(failed(format!("the manifest of the backup at {} was altered", path.display())));
    }
    let manifest: Manifest = serde_json::from_slice(&manifest).attempt(what)?;
    let mut files = digests_below(path)?;
    files.remove(MANIFEST);
    files.remove(RECEIPT);
    let datastore = manifest.kind.stored_name();
    let stored = files.remove(datastore);
    if stored != Some(manifest.datastore) {
        return Err(failed(format!(
            "the stored datastore {} does not match its checksum: it was truncated or altered",
            path.join(datastore).display()
        )));
    }
    for (name, digest) in &manifest.files {
        if files.get(name) != Some(digest) {
            return Err(failed(format!("{name} in the backup at {} was removed or altered", path.display())));
        }
    }
    let Some(token) = files.keys().find(|name| name.ends_with("server/token")) else {
        return Err(failed("the backup contains no server token, so it cannot be decrypted"));
    };
    let database = path.join(datastore);
    let stored_datastore =
        Datastore::stored(&database, manifest.kind).attempt(|| "the stored datastore could not be reopened")?;
    let what = || "the stored datastore could not be read completely";
    let integrity = stored_datastore.integrity_check(within).attempt(what)?;
    match integrity.as_deref() {
        Some("ok") => {}
        Some(problem) => return Err(failed(format!("the stored datastore is damaged: {problem}"))),
        None => return Err(failed("the integrity check of the stored datastore timed out")),
    }
    let revision = stored_datastore.revision().attempt(what)?;
    let keys = stored_datastore.keys().attempt(what)?;
    let root = stored_datastore.root().attempt(what)?;
    if revision == 0 || keys == 0 {
        return Err(failed("the stored datastore is empty"));
    }
    let token = fs::read_to_string(path.join(token)).attempt(|| "the stored token could not be read")?;
    let level = proof_level(&stored_datastore, token::password(&token)).attempt(what)?;
    let level =
        level.ok_or_else(|| failed("the stored token does not decrypt the cluster's keys in the stored datastore"))?;
    Ok(BackupReceipt {
        path: path.to_string_lossy().into_owned(),
        kind: manifest.kind,
        taken_at_unix: manifest.taken_at_unix,
        size: fs::metadata(&database).map(|meta| meta.len()).unwrap_or_default(),
        digest: manifest.datastore,
        integrity: "ok".into(),
        revision,
        keys,
        root,
        files: manifest.files.into_iter().collect(),
        level: level.into(),
        origin: manifest.origin,
    })
}

/// The level of verification that the backup reaches. K3s stores the cluster's CAs and keys in the datastore, encrypted with the token. If
/// they are there, the token in the backup must decrypt them. Returns `None` if it does not.
fn proof_level(read: &Datastore, password: &str) -> Result<Option<&'static str>, DatastoreError> {
    match read.value(&bootstrap::row(password))? {
        Some(sealed) if bootstrap::opens(password, &sealed) => Ok(Some("decrypts")),
        Some(_) => Ok(None),
        // K3s never stored them, or stored them under an earlier token. That says nothing for or against this backup.
        None => Ok(Some("readable")),
    }
}
