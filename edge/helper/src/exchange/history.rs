//! Keeps audit logs and etcd snapshots in place when `server/` is exchanged with a copy.
//!
//! Before the exchange, the copy gets a hard link to each of these files. Both directories then have the same files, so no
//! power cut can lose a record, nothing large is copied while K3s is down, and a log shipper keeps its position.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use belay_journal::{crash_point, durable};
use belay_wire::{Fault, RelocatedDatastoreCopy};

use crate::facts::history::{History, is_state_of_k3s};
use crate::files::attributes::copy_attributes;
use crate::files::fault::Attempt as _;
use crate::files::tree::{files_below, inode};
use crate::node::step::Step;

/// Gives `copy` exactly the audit logs and etcd snapshots of the live directory. K3s must be down. It is safe to repeat.
pub(crate) fn link_history(
    step: &Step<'_>,
    history: &History,
    copy: &Path,
    relocated: Option<&RelocatedDatastoreCopy>,
) -> Result<(), Fault> {
    let live = step.server();
    let what = || format!("the audit logs and etcd snapshots in {} could not be kept in place", live.display());
    // A mount point is not exchanged, so its files stay in place without links.
    let is_mount = |name: &Path| relocated.is_some_and(|it| it.mounts.iter().any(|mount| Path::new(mount) == name));
    let list = |dir: &Path| -> Result<Vec<PathBuf>, Fault> {
        Ok(files_below(dir, &is_mount).attempt(what)?.into_keys().filter(|name| history.contains(name)).collect())
    };
    let live_files = list(&live)?;
    // Copies made by earlier versions of Belay contain the logs and snapshots that existed at that time.
    for name in list(copy)?.iter().filter(|name| inode(&copy.join(name)) != inode(&live.join(name))) {
        durable::remove(&copy.join(name)).attempt(what)?;
    }
    // A failure on one file must not prevent the others from being linked.
    let linked: Vec<io::Result<()>> = live_files.iter().map(|name| link(&live, copy, name)).collect();
    linked.into_iter().collect::<io::Result<()>>().attempt(what)
}

fn link(live: &Path, copy: &Path, name: &Path) -> io::Result<()> {
    let (from, to) = (live.join(name), copy.join(name));
    let mut dirs: Vec<&Path> = name.ancestors().skip(1).collect();
    dirs.reverse();
    for dir in dirs.into_iter().skip(1) {
        if copy.join(dir).is_symlink() {
            if is_state_of_k3s(dir) {
                return Err(io::Error::other(format!("{} used to be a link", live.join(dir).display())));
            }
            durable::remove(&copy.join(dir))?;
        }
        if !copy.join(dir).exists() {
            durable::create_dir(&copy.join(dir), 0o700)?;
            copy_attributes(&live.join(dir), &copy.join(dir))?;
        }
    }
    // The API server never syncs its audit log.
    if !from.is_symlink() {
        File::open(&from)?.sync_all()?;
    }
    if from.is_symlink() && to.is_dir() && !to.is_symlink() {
        durable::remove_tree(&to)?;
    }
    if inode(&to).is_none() {
        fs::hard_link(&from, &to)?;
    }
    durable::sync_parent(&to)?;
    crash_point(format_args!("linked {}", to.display()));
    Ok(())
}
