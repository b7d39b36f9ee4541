//! Takes a backup: copies the datastore while K3s runs, and all files that K3s needs with it.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs;
use std::path::{Path, PathBuf};

use belay_facts::{BackupOrigin, BackupReason, Digest};
use belay_journal::{crash_point, durable};
use belay_steps::{BackedUp, Backup, Restorable};
use belay_wire::Fault;
use sha2::{Digest as _, Sha256};

use crate::backups::confirmed::require_confirmed;
use crate::backups::manifest::{MANIFEST, Manifest};
use crate::backups::origin::{cluster_in, reason_by_journal};
use crate::backups::restorable::restorables;
use crate::backups::shared_binary::add_binary;
use crate::backups::stored_files::StoredFiles;
use crate::datastore::home::names_in;
use crate::datastore::{Datastore, save_online};
use crate::facts::discovery::Installation;
use crate::facts::named_files::named_files;
use crate::files::digests::{digest_file, digests_below};
use crate::files::fault::{Attempt as _, failed, refused};
use crate::files::optional::text_or_empty;
use crate::files::priority::LowPriority;
use crate::files::tree;
use crate::files::tree::{partial_path, size_of};
use crate::node::step::Step;

/// Stores a complete backup at `path`, or nothing. Its datastore contains at least `request.seen`, the highest revision
/// that the API had confirmed.
pub(crate) fn back_up(step: &mut Step<'_>, path: &Path, request: Backup) -> Result<BackedUp, Fault> {
    let partial = partial_path(path);
    tree::remove_tree(&partial)?;
    // Only an earlier attempt of this run can have left a backup here: its outcome was never journalled.
    tree::remove_tree(path)?;
    durable::create_dir(&partial, 0o700).attempt(|| format!("{} could not be created", partial.display()))?;
    let result = take_backup(step, &partial, request).and_then(|()| {
        durable::rename(&partial, path).attempt(|| format!("{} could not be completed", path.display()))
    });
    if result.is_err() {
        let _ = tree::remove_tree(&partial);
    }
    result?;
    let manifest = digest_file(&path.join(MANIFEST)).attempt(|| "the backup's manifest could not be read")?.0;
    let bytes = size_of(path);
    Ok(BackedUp { path: path.to_string_lossy().into_owned(), bytes, manifest })
}

/// Refuses a backup during a rotation of the secrets-encryption keys. The keys on disk can then differ from the keys
/// that the datastore was written with, and the copy might not decrypt. K3s' source names these stages in
/// pkg/secretsencrypt/config.go.
pub(crate) fn refuse_rotation(server: &Path) -> Result<(), Fault> {
    let path = server.join("cred/encryption-state.json");
    let state = text_or_empty(&path).attempt(|| format!("{} could not be read", path.display()))?;
    let rotating = ["reencrypt_request", "reencrypt_active", "prepare", "rotate"];
    match rotating.into_iter().find(|stage| state.contains(stage)) {
        Some(stage) => Err(refused(format!(
            "a rotation of the secrets-encryption keys is at stage `{stage}`; finish it with `k3s secrets-encrypt`"
        ))),
        None => Ok(()),
    }
}

fn take_backup(step: &mut Step<'_>, to: &Path, Backup { seen: confirmed, reason }: Backup) -> Result<(), Fault> {
    let server = step.server();
    let secrets = [server.join("tls"), server.join("cred"), server.join("token")];
    let datastore = to.join(step.target().datastore.stored_name());
    let files = to.join("files");
    let mut stored = StoredFiles::new(to);
    for attempt in 1.. {
        let before = fingerprint(&secrets)?;
        step.channel.progress("copying the datastore online", attempt, 0);
        for old in [datastore.parent().unwrap_or(to), &files] {
            tree::remove_tree(old)?;
            durable::create_dir(old, 0o700).attempt(|| format!("{} could not be created", old.display()))?;
        }
        let within = step.mutation.deadline.duration().saturating_sub(step.begun.elapsed());
        let (mutation, channel) = (step.mutation, &mut *step.channel);
        let mut progress = |rows| channel.progress(&format!("copying the database: {rows} rows"), 0, 0);
        save_online(step.places, &mutation.target, &mutation.run, &datastore, within, &mut progress)?;
        crash_point(format_args!("copied the datastore online"));
        stored.links.clear();
        for name in files_of_server(&server) {
            stored.add(&server.join(name))?;
        }
        // If a certificate was renewed or a key rotated meanwhile, the copied files do not belong together. Then the
        // copy begins again.
        if fingerprint(&secrets)? == before {
            break;
        }
        if attempt >= 5 || step.is_late() {
            return Err(failed("certificates or keys kept changing while the backup was taken"));
        }
    }
    let _priority = LowPriority::enter(step.places);
    // The copy must contain every revision that the API confirmed. A restore in mode `aside` is exempt: it never rolls back to this
    // backup, and the datastore may have lost those writes. For example, a running API server still reports its last revision after
    // its external database was emptied.
    if confirmed > 0 && !step.is_aside_mode() {
        let revision = Datastore::unproven(&datastore, step.target().datastore).and_then(|read| read.revision());
        require_confirmed("the backup", revision.attempt(|| "the stored datastore could not be reopened")?, confirmed)?;
    }
    let found = Installation::of_unit(step.places, &step.target().unit)?;
    for path in files_outside_server(step, &found) {
        stored.add(&path)?;
    }
    if step.target().datastore.is_sql_server() {
        stored.leave_out_passwords(&server)?;
    }
    add_binary(step, to, &mut stored)?;
    // The binary is stored at its real path. The unit may name a link to it.
    found.unit.program().into_iter().for_each(|program| stored.record_link(Path::new(program)));
    write_manifest(step, to, stored.links, reason)
}

/// What K3s recreates, and what only grows.
const LEFT_OUT: [&str; 4] = ["db", "static", "logs", "kine.sock"];
/// The size limit for other entries of `server`. Administrators keep small files there that K3s needs to start, such as an audit policy.
const LARGEST: u64 = 16 * 1024 * 1024;

/// The names in `server` that a backup needs. The datastore is copied separately.
fn files_of_server(server: &Path) -> Vec<OsString> {
    let always = ["tls", "cred", "token", "node-token", "agent-token", "manifests"];
    let is_other = |name: &OsString| !LEFT_OUT.iter().chain(&always).any(|known| name == *known);
    let is_small = |name: &OsString| {
        let real = fs::canonicalize(server.join(name)).unwrap_or_default();
        (real.is_file() || real.is_dir()) && size_of(&real) <= LARGEST
    };
    let others = names_in(server).into_iter().filter(|name| is_other(name) && is_small(name));
    always.iter().map(OsString::from).chain(others).collect()
}

/// Everything outside `server` that this K3s depends on: its configuration and its unit files.
fn files_outside_server(step: &Step<'_>, found: &Installation) -> Vec<PathBuf> {
    let etc = &step.places.etc;
    let mut paths: Vec<PathBuf> = vec![etc.join("rancher/k3s"), etc.join("rancher/node")];
    paths.push(PathBuf::from(&found.unit.fragment));
    let interlock = step.places.interlock(&step.target().unit);
    paths.extend(found.unit.drop_ins.iter().map(PathBuf::from).filter(|path| *path != interlock));
    paths.extend(found.unit.environment_files.iter().map(PathBuf::from));
    paths.extend(
        found.config.files().iter().map(PathBuf::from).filter(|path| !path.starts_with(etc.join("rancher/k3s"))),
    );
    let agent = step.data_dir().join("agent/etc");
    let templates = ["config.toml.tmpl", "config-v3.toml.tmpl", "config.toml.d", "config-v3.toml.d", "certs.d"];
    paths.extend(templates.map(|name| agent.join("containerd").join(name)));
    paths.push(agent.join("kubelet.conf.d"));
    let data_dir = step.data_dir();
    paths.extend(named_files(&found.config).into_iter().filter(|path| !path.starts_with(&data_dir)));
    paths.retain(|path| !path.as_os_str().is_empty());
    paths
}

/// One digest over the names and contents of all files.
fn fingerprint(paths: &[PathBuf]) -> Result<Digest, Fault> {
    let mut hasher = Sha256::new();
    for root in paths {
        // A path may be a link to a directory in which the administrator keeps secrets.
        for (name, digest) in digests_below(&fs::canonicalize(root).unwrap_or_else(|_| root.clone()))? {
            hasher.update(format!("{name}\0{digest}\n"));
        }
    }
    Ok(Digest::from_bytes(hasher.finalize().into()))
}

fn write_manifest(
    step: &Step<'_>,
    to: &Path,
    links: BTreeMap<String, String>,
    reason: BackupReason,
) -> Result<(), Fault> {
    let mut files = digests_below(to)?;
    let datastore = files
        .remove(step.target().datastore.stored_name())
        .ok_or_else(|| failed("the copy of the datastore is missing"))?;
    let kind = step.target().datastore;
    let reason = if reason.is_unknown() { reason_by_journal(step.run()) } else { reason };
    let (taken_at_unix, earlier) = (step.now().wall / 1000, Restorable::backups_among(&restorables(step.places)));
    let origin = Some(BackupOrigin::after(&earlier, reason, cluster_in(to, kind), taken_at_unix));
    let manifest = Manifest { taken_at_unix, kind, datastore, files, links, origin };
    let what = || "the backup's manifest could not be written";
    let json = serde_json::to_vec(&manifest).attempt(what)?;
    durable::replace(&to.join(MANIFEST), &json, 0o600).attempt(what)
}
