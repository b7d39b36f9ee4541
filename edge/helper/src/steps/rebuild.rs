//! `rebuild`: makes a `server` directory from an earlier state, beside the live one and while K3s still runs.

use std::fs;
use std::path::{Path, PathBuf};

use belay_facts::{CopyKind, DatastoreKind};
use belay_journal::durable;
use belay_steps::Rebuild;
use belay_wire::{Fault, FaultKind, RebuildProof, RelocatedDatastoreCopy};

use crate::backups::receipt::prove;
use crate::backups::restorable::{find_restorable, path_in_backup, server_dir_in_backup};
use crate::backups::stored_files::restore_links;
use crate::datastore::bootstrap::shared_files;
use crate::datastore::etcd::Founders;
use crate::datastore::home::{ETCD, Home, SQLITE, beside, copy_datastore, is_old_etcd};
use crate::datastore::mark::{is_marked, is_of_datastore, mark};
use crate::datastore::{Datastore, make, refuse_foreign};
use crate::exchange::packaged::Leaving;
use crate::facts::discovery::Installation;
use crate::facts::history::History;
use crate::facts::token;
use crate::files::attributes::copy_attributes;
use crate::files::blocks::Mode;
use crate::files::fault::{Attempt as _, failed, refused, with_hint};
use crate::files::tree::{inode, partial_path, remove_tree};
use crate::files::tree_copy::{TreeCopy, copy_file};
use crate::node::effect::{Effect, Found};
use crate::node::record::Before;
use crate::node::run::NodeRun;
use crate::node::step::Step;

impl Effect for Rebuild {
    fn probe(&self, step: &mut Step<'_>) -> Result<Found<RebuildProof>, Fault> {
        let path = step.rebuilt();
        match &step.run().rebuilt {
            Some(proof) if inode(Path::new(&proof.path)) == Some(proof.inode) => Ok(Found::Done(proof.clone())),
            None if !path.exists() && !partial_path(&path).exists() => Ok(Found::NotDone),
            _ => Ok(Found::Partial(format!("{} is not complete", path.display()))),
        }
    }

    fn before(&self, step: &mut Step<'_>) -> Result<Before, Fault> {
        let what = self.what;
        let (earlier, _) = find_restorable(step.places, what, &self.run)?;
        let target = step.target();
        if earlier.binary_digest != target.new || earlier.version != target.new_version {
            return Err(refused("the backup or rollback copy on this node does not match the plan"));
        }
        let has_only_control_plane =
            (earlier.datastore, target.datastore) == (DatastoreKind::Etcd, DatastoreKind::External);
        if earlier.datastore != target.datastore && !has_only_control_plane {
            return Err(refused("the cluster now uses a different datastore type than the one being restored"));
        }
        if what == CopyKind::Backup {
            let stored = Path::new(&earlier.path).join(earlier.datastore.stored_name());
            let refusal = refuse_foreign(&stored, &step.server(), target.datastore, self.founders(step));
            refusal.map_err(|why| refused(why.to_string()))?;
        }
        if self.takes_only_datastore() && !step.server().join("tls").is_dir() {
            let hint = "restore the other servers without it (--without), then join it to the restored cluster";
            return Err(with_hint(refused("this machine has no K3s server certificates to keep"), hint));
        }
        let found = Installation::of_unit(step.places, &target.unit)?;
        let server = match what {
            CopyKind::Kept => PathBuf::from(&earlier.path),
            CopyKind::Backup if self.takes_only_datastore() => {
                server_dir_in_backup(Path::new(&earlier.path), &step.data_dir())?
            }
            CopyKind::Backup => path_in_backup(Path::new(&earlier.path), &step.server()),
        };
        token::matches(&found.config, &server).map_err(|why| {
            let hint = format!(
                "set the token from {} in the K3s configuration, then run the command again",
                server.join("token").display()
            );
            with_hint(refused(format!("nothing can be restored: {why}")), hint)
        })?;
        Ok(Before::default())
    }

    fn act(&self, step: &mut Step<'_>) -> Result<RebuildProof, Fault> {
        let path = step.rebuilt();
        let partial = partial_path(&path);
        for old in [&path, &partial] {
            remove_tree(old)?;
        }
        let relocated = step.relocated_dir().map(|dir| RelocatedDatastoreCopy {
            path: beside(&dir, &step.mutation.run, ".restore").to_string_lossy().into_owned(),
            mounts: step.home().mounted(step.places),
        });
        let result = rebuild(step, self, &partial, relocated.as_ref())
            .and_then(|()| durable::rename(&partial, &path).attempt(|| format!("{} is not complete", path.display())))
            .and_then(|()| proof(step, self, &path, relocated.clone()));
        let result = result.map_err(|fault| match fault.kind {
            FaultKind::Failed | FaultKind::Refused if fault.hint.is_none() => {
                with_hint(fault, hint_for_other_source(self))
            }
            _ => fault,
        });
        if result.is_err() {
            for old in
                [Some(path), Some(partial), relocated.map(|relocated| relocated.path.into())].into_iter().flatten()
            {
                let _ = remove_tree(&old);
            }
        }
        result
    }

    fn remembered(run: &NodeRun, proof: &RebuildProof) -> bool {
        run.rebuilt.as_ref() == Some(proof)
    }
}

/// Suggests another way to restore an earlier state if this copy is damaged.
fn hint_for_other_source(request: &Rebuild) -> String {
    match request.what {
        CopyKind::Kept => format!("restore the backup of that run instead: belay restore {}", request.run),
        CopyKind::Backup => {
            "list the other backups: belay restore. To use a copy from elsewhere, add: --from DIR".to_owned()
        }
    }
}

/// What the request says about the servers that are restored together.
trait WithOthers {
    fn founders<'a>(&'a self, step: &'a Step<'_>) -> Option<Founders<'a>>;
    /// Whether the backup was taken of another server, so that this one keeps its own certificates and files.
    fn takes_only_datastore(&self) -> bool;
}

impl WithOthers for Rebuild {
    fn founders<'a>(&'a self, step: &'a Step<'_>) -> Option<Founders<'a>> {
        self.together.as_ref().map(|together| Founders { together, run: &step.mutation.run })
    }

    fn takes_only_datastore(&self) -> bool {
        self.together.as_ref().is_some_and(|together| !together.is_own_backup())
    }
}

/// Builds the directory. If the live datastore is outside `server`, the earlier datastore is rebuilt next to the live one.
fn rebuild(
    step: &mut Step<'_>,
    request: &Rebuild,
    to: &Path,
    relocated: Option<&RelocatedDatastoreCopy>,
) -> Result<(), Fault> {
    let what = request.what;
    let (earlier, run) = find_restorable(step.places, what, &request.run)?;
    let from = Path::new(&earlier.path);
    let history = History::of_unit(step.places, &step.target().unit, &step.server());
    match what {
        CopyKind::Kept => {
            let kept = run.kept.ok_or_else(|| refused("that run saved no rollback copy"))?;
            let kind = earlier.datastore;
            let kept_home = Home::copied(&kept.path, kept.apart.as_ref());
            copy_tree(step, from, to, &is_old_etcd, &|name| is_of_datastore(kind, name) || history.contains(name))?;
            let home = home_for_datastore(step, to, relocated)?;
            copy_datastore(&kept_home, kind, home.server(), Mode::Exact, &mut |_| {})?;
            if !is_marked(&kept_home, kind, &kept.mark)? || !is_marked(&home, kind, &kept.mark)? {
                return Err(failed(format!("the rollback copy {} was altered", from.display())));
            }
            Ok(())
        }
        CopyKind::Backup => {
            let backup = run.backed_up.ok_or_else(|| refused("that run took no backup"))?;
            let within = step.mutation.deadline.duration().saturating_sub(step.begun.elapsed());
            let receipt = prove(&backup, within)?;
            if run.proven.as_ref().is_none_or(|proven| (proven.digest, proven.root) != (receipt.digest, receipt.root)) {
                return Err(failed(format!("the backup {} does not match its verification record", from.display())));
            }
            rebuild_from_backup(step, request, (from, &history), to, relocated)
        }
    }
}

/// Returns where to write the datastore of a rebuilt `server`: into the directory itself, or beside the live datastore
/// if that is not in `server`. In the second case `db` becomes the same link as in the live `server`, or is left out if
/// it is a mount point, because the mount stays where it is. If the link is in `db`, it is made there.
fn home_for_datastore(step: &Step<'_>, to: &Path, relocated: Option<&RelocatedDatastoreCopy>) -> Result<Home, Fault> {
    let (db, live) = (to.join("db"), step.server().join("db"));
    let what = || format!("{} could not be created", db.display());
    let Some(relocated) = relocated else {
        if db.is_symlink() {
            durable::remove(&db).attempt(what)?;
        }
        return Ok(Home::of(to));
    };
    remove_tree(Path::new(&relocated.path))?;
    if let Ok(target) = fs::read_link(&live)
        && fs::read_link(&db).ok().as_ref() != Some(&target)
    {
        remove_tree(&db)?;
        durable::replace_link(&db, &target).attempt(what)?;
    } else if relocated.mounts.iter().any(|mount| mount == "db") {
        remove_tree(&db)?;
    } else if !live.is_symlink() {
        if db.is_symlink() {
            durable::remove(&db).attempt(what)?;
        }
        // Without its link, K3s would create an empty datastore.
        let name = if step.target().datastore == DatastoreKind::Etcd { ETCD } else { SQLITE };
        if let Ok(target) = fs::read_link(step.server().join(name)) {
            durable::create_dir(&db, 0o700).attempt(what)?;
            durable::replace_link(&to.join(name), &target).attempt(what)?;
        }
    }
    Ok(Home::of(&relocated.path))
}

/// Copies everything from the backup, unless it is a backup of another server. Whatever the backup lacks comes from the live directory, if
/// that is readable: administrators keep their own files there, such as admission and audit policies. The live datastore, audit logs and
/// etcd snapshots are not copied.
fn rebuild_from_backup(
    step: &mut Step<'_>,
    request: &Rebuild,
    (backup, history): (&Path, &History),
    to: &Path,
    relocated: Option<&RelocatedDatastoreCopy>,
) -> Result<(), Fault> {
    let live = step.server();
    let what = || format!("{} could not be rebuilt from {}", to.display(), backup.display());
    if request.takes_only_datastore() {
        durable::create_dir(to, 0o700).attempt(what)?;
    } else {
        copy_tree(step, &path_in_backup(backup, &live), to, &|_| false, &|name| history.contains(name))?;
        restore_links(backup, &live.join("manifests"), &to.join("manifests"))?;
    }
    let leaving = Leaving::old_version(step);
    for entry in fs::read_dir(&live).into_iter().flatten().flatten() {
        let name = entry.file_name();
        if name == "db" || history.contains(Path::new(&name)) || to.join(&name).symlink_metadata().is_ok() {
            continue;
        }
        let copied = match entry.file_type().attempt(what)? {
            kind if kind.is_dir() => {
                let is_packaged = |file: &Path| name == "manifests" && leaving.has_written(&file.to_string_lossy());
                let left_out = |file: &Path| {
                    history.contains(&Path::new(&name).join(file))
                        || entry.path().join(file).is_file() && is_packaged(file)
                };
                copy_tree(step, &entry.path(), &to.join(&name), &|_| false, &left_out)
            }
            kind if kind.is_file() => copy_file(&entry.path(), &to.join(&name)).attempt(what),
            // Such as `logs`, if the audit log is on another disk.
            kind if kind.is_symlink() => fs::read_link(entry.path())
                .and_then(|target| durable::replace_link(&to.join(&name), &target))
                .attempt(what),
            _ => Ok(()),
        };
        if let Err(fault) = copied {
            // In mode `aside`, the live directory may be damaged. An unreadable file in it must not prevent the restore.
            if !step.is_aside_mode() {
                return Err(fault);
            }
            remove_tree(&to.join(&name))?;
        }
    }
    if request.takes_only_datastore() {
        copy_shared_files(&server_dir_in_backup(backup, &step.data_dir())?, to)?;
    }
    let kind = step.target().datastore;
    let home = home_for_datastore(step, to, relocated)?;
    durable::create_dir(&home.server().join("db"), 0o700).attempt(what)?;
    if kind.is_embedded() {
        make(&backup.join(kind.stored_name()), &live, home.server(), kind, request.founders(step)).attempt(what)?;
    }
    let db = to.join("db");
    // Old directories of etcd, which K3s keeps when it resets etcd.
    for entry in fs::read_dir(live.join("db")).into_iter().flatten().flatten().filter(|_| relocated.is_none()) {
        let name = entry.file_name();
        if is_old_etcd(&Path::new("db").join(&name)) && entry.file_type().attempt(what)?.is_dir() {
            copy_tree(step, &entry.path(), &db.join(&name), &|_| true, &|_| false)?;
        }
    }
    durable::sync_dir(&home.server().join("db")).attempt(what)?;
    if live.exists() {
        copy_attributes(&live, to).attempt(what)?;
    }
    fs::File::open(to).and_then(|dir| dir.sync_all()).attempt(what)
}

/// Copies the CAs and keys that all servers share from the backup of another server. K3s refuses to start if its own are
/// newer than those in the datastore, for example after the encryption key was changed.
fn copy_shared_files(stored: &Path, to: &Path) -> Result<(), Fault> {
    for name in shared_files() {
        let (from, to) = (stored.join(name), to.join(name));
        let what = || format!("{} could not be copied from the backup", to.display());
        if !from.is_file() || fs::read(&from).attempt(what)? == fs::read(&to).unwrap_or_default() {
            continue;
        }
        if let Some(dir) = to.parent() {
            durable::create_dir(dir, 0o700).attempt(what)?;
        }
        durable::remove(&to).attempt(what)?;
        copy_file(&from, &to).attempt(what)?;
        fs::File::open(&to).and_then(|file| file.sync_all()).attempt(what)?;
    }
    Ok(())
}

fn copy_tree(
    step: &mut Step<'_>,
    from: &Path,
    to: &Path,
    linked: &dyn Fn(&Path) -> bool,
    left_out: &dyn Fn(&Path) -> bool,
) -> Result<(), Fault> {
    let channel = &mut *step.channel;
    let sizes = crate::files::tree::files_below(from, &|name| linked(name) || left_out(name));
    let total = sizes.map_or(0, |sizes| sizes.values().sum());
    let mut done = 0;
    let mut copying = |bytes| {
        done += bytes;
        channel.progress("preparing the directory to restore", done, total);
    };
    let mut copy = TreeCopy::new(linked, &mut copying);
    copy.left_out = left_out;
    copy.copy(from, to)
}

fn proof(
    step: &Step<'_>,
    request: &Rebuild,
    path: &Path,
    apart: Option<RelocatedDatastoreCopy>,
) -> Result<RebuildProof, Fault> {
    let kind = step.target().datastore;
    let what = || format!("the datastore in {} could not be read", path.display());
    let path = path.to_string_lossy().into_owned();
    let home = Home::copied(&path, apart.as_ref());
    let revision = if kind.is_embedded() {
        Datastore::of_home(&home, kind).and_then(|read| read.revision()).attempt(what)?
    } else {
        find_restorable(step.places, request.what, &request.run)?.0.revision
    };
    Ok(RebuildProof {
        inode: inode(Path::new(&path))
            .ok_or_else(|| failed("the directory prepared for the restore has disappeared"))?,
        mark: mark(&home, kind)?,
        revision,
        bytes: crate::files::tree::size_of(Path::new(&path)),
        path,
        apart,
    })
}
