//! Imports a backup from elsewhere, such as a network share or another disk. The coordinator sends it file by file. Once the node has
//! verified it, it can be restored like the node's own backups. The journal of the run that took it is not here, so the backup itself must
//! show which K3s it belongs to.

use std::fs::{self, OpenOptions};
use std::io::{Read as _, Write as _};
use std::os::unix::fs::{OpenOptionsExt as _, PermissionsExt as _};
use std::path::{Component, Path, PathBuf};
use std::time::Duration;

use belay_facts::{Architecture, Digest, ErrorCode, RollbackMode, Span};
use belay_journal::durable;
use belay_steps::BackedUp;
use belay_wire::{BackupReceipt, Fault, NodeTarget, Restorable};

use crate::backups::known_runs::{IMPORTED_FILE, Imported, ensure_run_name, known_runs};
use crate::backups::manifest::{MANIFEST, Manifest};
use crate::backups::receipt::{RECEIPT, prove};
use crate::backups::restorable;
use crate::backups::stored_installation::installation_in_backup;
use crate::facts::discovery::Installation;
use crate::facts::version::stated_version;
use crate::files::command::{k3s_with_clean_env, run_checked};
use crate::files::digests::{digest_file, digests_below};
use crate::files::fault::{Attempt as _, failed, refused};
use crate::files::node_paths::NodePaths;
use crate::files::tree::{partial_path, remove_tree, size_of};
use crate::node::channel::Channel;
use crate::node::lock::node_lock;
use crate::node::run::NodeRun;

const LOCK_WAIT: Duration = Duration::from_secs(5);

/// Receives one file of a backup. An interrupted import can be continued: a file that exists already is replaced.
pub(crate) fn write(places: &NodePaths, run: &str, name: &str, channel: &mut dyn Channel) -> Result<(), Fault> {
    let written = write_file(places, run, name, channel);
    // Reads the remaining bytes even after an error, so that the next frame is a request again.
    channel.finish_bytes();
    written
}

fn write_file(places: &NodePaths, run: &str, name: &str, channel: &mut dyn Channel) -> Result<(), Fault> {
    let stays_below = Path::new(name).components().all(|part| matches!(part, Component::Normal(_)));
    if !stays_below || name.is_empty() {
        return Err(refused(format!("`{name}` is not a valid file name in a backup")));
    }
    let root = partial_path(&backup_dir(places, run)?);
    let path = root.join(name);
    let what = || format!("{} could not be written", path.display());
    if let Some(dir) = path.parent() {
        durable::create_dir(dir, 0o700).attempt(what)?;
    }
    durable::remove(&path).attempt(what)?;
    let mut file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(&path).attempt(what)?;
    loop {
        let piece = channel.bytes()?;
        if piece.is_empty() {
            break;
        }
        file.write_all(&piece).attempt(what)?;
    }
    file.sync_all().and_then(|()| durable::sync_parent(&path)).attempt(what)
}

fn backup_dir(places: &NodePaths, run: &str) -> Result<PathBuf, Fault> {
    ensure_run_name(run)?;
    Ok(places.backup_dir(run))
}

/// Verifies the imported backup as `prove-backup` does, and adds it to the earlier states of this node. `journalled` holds the digests of
/// that run's manifests from the coordinator's journal.
pub(crate) fn adopt(
    places: &NodePaths,
    run: &str,
    journalled: &[Digest],
    within: Duration,
) -> Result<Restorable, Fault> {
    let _lock = node_lock(places, LOCK_WAIT)?;
    let to = backup_dir(places, run)?;
    let from = partial_path(&to);
    // If this node already has the backup, keep that one: a second copy would add nothing.
    if to.join(RECEIPT).is_file() && known_runs(places).iter().any(|known| known.id == run && known.proven.is_some()) {
        remove_tree(&from)?;
        return restorable::find_restorable(places, belay_facts::CopyKind::Backup, run).map(|(found, _)| found);
    }
    let what = || format!("the backup of run {run} could not be imported");
    let receipt: BackupReceipt = serde_json::from_slice(&fs::read(from.join(RECEIPT)).attempt(what)?).attempt(what)?;
    let manifest = digest_file(&from.join(MANIFEST)).attempt(what)?.0;
    if let Err(fault) = ensure_as_journalled(places, run, manifest, journalled) {
        remove_tree(&from)?;
        return Err(fault);
    }
    remove_unlisted(&from)?;
    let path = |dir: &Path| dir.to_string_lossy().into_owned();
    let proven = prove(&BackedUp { path: path(&from), bytes: size_of(&from), manifest }, within)?;
    if (proven.digest, proven.root) != (receipt.digest, receipt.root) {
        return Err(failed(format!("the backup of run {run} does not match its verification record")));
    }
    let target = target_of_backup(places, &from, &proven)?;
    remove_tree(&to)?;
    durable::rename(&from, &to).attempt(what)?;
    let backed_up = BackedUp { path: path(&to), bytes: size_of(&to), manifest };
    let imported = Imported { target, backed_up, proven: BackupReceipt { path: path(&to), ..proven } };
    let dir = places.run_dir(run);
    durable::create_dir(&dir, 0o700).attempt(what)?;
    let json = serde_json::to_vec(&imported).attempt(what)?;
    durable::replace(&dir.join(IMPORTED_FILE), &json, 0o600).attempt(what)?;
    restorable::find_restorable(places, belay_facts::CopyKind::Backup, run).map(|(found, _)| found)
}

/// Anyone who can write to the backup storage can forge a copy that matches its own verification record. So this compares with the
/// journals: the manifest holds the digest of every file, and a journal holds the digest of the manifest.
fn ensure_as_journalled(places: &NodePaths, run: &str, manifest: Digest, journalled: &[Digest]) -> Result<(), Fault> {
    // With several servers, each has a different backup of the same run.
    let local_run = NodeRun::read(places, run)
        .ok()
        .flatten()
        .filter(|run| run.target.as_ref().is_some_and(|it| !it.way_back.has_shared_datastore()));
    let known: Vec<Digest> =
        journalled.iter().copied().chain(local_run.and_then(|run| Some(run.backed_up?.manifest))).collect();
    let Some(wanted) = known.first() else { return Ok(()) };
    if known.contains(&manifest) {
        return Ok(());
    }
    let why = format!(
        "this is not the backup that run {run} made: its manifest has the digest {manifest}, but the journal records \
         {wanted}"
    );
    Err(Fault {
        code: ErrorCode::VerificationFailed,
        hint: Some("the copy was modified or replaced; restore a different one".to_owned()),
        ..refused(why)
    })
}

/// A NAS adds files of its own, and an earlier import may have left some. None of them may reach K3s with a restore.
fn remove_unlisted(backup: &Path) -> Result<(), Fault> {
    let what = || format!("the backup at {} could not be imported", backup.display());
    let manifest: Manifest = serde_json::from_slice(&fs::read(backup.join(MANIFEST)).attempt(what)?).attempt(what)?;
    let own = [MANIFEST, RECEIPT, manifest.kind.stored_name()];
    let mut unlisted = digests_below(backup)?
        .into_keys()
        .filter(|name| !own.contains(&name.as_str()) && !manifest.files.contains_key(name));
    unlisted.try_for_each(|name| durable::remove(&backup.join(name)).attempt(what))
}

/// Describes the K3s that a backup was taken of.
fn target_of_backup(places: &NodePaths, backup: &Path, proven: &BackupReceipt) -> Result<NodeTarget, Fault> {
    let found = installation_in_backup(places, backup)
        .ok_or_else(|| refused(format!("the backup at {} has no unit that runs a K3s server", backup.display())))?;
    let files = backup.join("files");
    let binary = binary_in(&files, &found)?;
    let stored = files.join(binary.strip_prefix("/").unwrap_or(&binary));
    let what = || format!("the version of the binary in {} could not be determined", backup.display());
    fs::set_permissions(&stored, fs::Permissions::from_mode(0o700)).attempt(what)?;
    let output = run_checked(k3s_with_clean_env(&stored).arg("--version"), Duration::from_secs(30)).attempt(what);
    let output = output.map_err(|fault| other_architecture(&stored, &places.own_exe).unwrap_or(fault))?;
    let version = stated_version(&output.stdout).ok_or_else(|| failed(what()))?;
    let digest: Digest = digest_file(&stored).attempt(what)?.0;
    let data_dir = restorable::server_dir_in_backup(backup, &found.data_dir)?;
    let data_dir = data_dir.strip_prefix(&files).ok().and_then(Path::parent).map(|dir| Path::new("/").join(dir));
    let data_dir = data_dir.unwrap_or_else(|| found.data_dir.clone());
    Ok(NodeTarget {
        unit: found.unit.name.clone(),
        binary: binary.to_string_lossy().into_owned(),
        data_dir: data_dir.to_string_lossy().into_owned(),
        datastore: proven.kind,
        old: digest,
        old_version: version.clone(),
        new: digest,
        new_version: version,
        timeout_stop: Span::seconds(90),
        way_back: RollbackMode::Aside,
        verifies_data: false,
        database: crate::datastore::live::other_file(&found),
        program_dir: found.program_dir(places).map(|dir| dir.to_string_lossy().into_owned()),
        lacked: Vec::new(),
    })
}

/// Returns a specific error if a binary cannot run because its architecture differs from this helper's.
fn other_architecture(binary: &Path, helper: &Path) -> Option<Fault> {
    let of = |path: &Path| {
        let mut header = [0; 20];
        fs::File::open(path).ok()?.read_exact(&mut header).ok()?;
        Architecture::of_program(&header).map(Architecture::name)
    };
    let (theirs, ours) = (of(binary)?, of(helper)?);
    let hint = Some(format!("use a machine with the architecture {theirs}"));
    (theirs != ours).then(|| Fault {
        hint,
        ..refused(format!("the K3s in the backup is for {theirs}, but this machine is {ours}"))
    })
}

/// The path that the binary had on its node. If the unit named a link, the backup has the binary at its real path,
/// where it is the largest file.
fn binary_in(files: &Path, found: &Installation) -> Result<PathBuf, Fault> {
    let named = found.unit.program().map(PathBuf::from);
    let is_stored = |path: &PathBuf| files.join(path.strip_prefix("/").unwrap_or(path)).is_file();
    if let Some(named) = named.filter(is_stored) {
        return Ok(named);
    }
    let all = digests_below(files)?.into_keys();
    let largest = all.max_by_key(|name| fs::metadata(files.join(name)).map_or(0, |meta| meta.len()));
    largest.map(|name| Path::new("/").join(name)).ok_or_else(|| refused("the backup has no K3s binary"))
}
