//! Exchanges live paths with their counterparts in a copy. A [`Side`] is one such pair of paths.
//!
//! A second exchange would undo the first. So before the first one, the journal records the inode that becomes live (`comes`) and the inode
//! that it replaces (`goes`), and the current inodes show whether the exchange has happened. If one of the two paths is missing (a deleted
//! directory, or a log that SQLite removed when it was closed), the other one is renamed.

use std::ffi::OsString;
use std::path::{Path, PathBuf};

use belay_facts::{Mutant, mutated};
use belay_journal::durable;
use belay_wire::{Fault, RelocatedDatastoreCopy};

use crate::datastore::home::{names_in, pairs};
use crate::files::fault::{Attempt as _, needs_human};
use crate::files::tree::inode;
use crate::node::record::Side;
use crate::node::step::Step;

/// How many of the sides have been exchanged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Exchanged {
    None,
    Some,
    All,
}

impl Side {
    /// Records the current inodes. `None` if neither path exists, except for SQLite's log and index, which may appear later.
    fn new(live: &Path, beside: &Path) -> Option<Self> {
        let incoming_inode = inode(beside);
        let outgoing_inode = inode(live);
        let text = |path: &Path| path.to_string_lossy().into_owned();
        let is_sqlite_log_or_index = ["-wal", "-shm"].iter().any(|part| text(live).ends_with(part));
        (is_sqlite_log_or_index || incoming_inode.is_some() || outgoing_inode.is_some()).then(|| Self {
            live: text(live),
            beside: text(beside),
            comes: incoming_inode,
            goes: outgoing_inode,
            follows: is_sqlite_log_or_index,
        })
    }

    fn is_exchanged(&self) -> Result<bool, Fault> {
        let live_inode = inode(Path::new(&self.live));
        let beside_inode = inode(Path::new(&self.beside));
        if self.follows {
            // SQLite creates and removes these files itself, so only the outgoing inode is reliable.
            return Ok(beside_inode == self.goes);
        }
        if live_inode == self.comes && beside_inode == self.goes {
            Ok(true)
        } else if live_inode == self.goes && beside_inode == self.comes {
            Ok(false)
        } else {
            Err(needs_human(
                format!("{} and {} are not the two paths that this run exchanges", self.live, self.beside),
                "they were moved outside Belay: end the run with `belay abandon`, then restore its backup with `belay \
                 restore`",
            ))
        }
    }

    fn exchange(&self) -> Result<(), Fault> {
        let (live, beside) = (Path::new(&self.live), Path::new(&self.beside));
        match (inode(live), inode(beside)) {
            (Some(_), Some(_)) => durable::exchange(beside, live),
            (None, Some(_)) => durable::rename(beside, live),
            (Some(_), None) => durable::rename(live, beside),
            (None, None) => Ok(()),
        }
        .attempt(|| format!("{} could not be exchanged with {}", self.live, self.beside))
    }
}

/// How many of these sides have been exchanged. Sides that follow another one (SQLite's log and index) do not count:
/// K3s creates them anew when it starts.
pub(crate) fn exchange_progress(sides: &[Side]) -> Result<Exchanged, Fault> {
    let main_sides = sides.iter().filter(|side| !side.follows);
    let states = main_sides.map(Side::is_exchanged).collect::<Result<Vec<bool>, Fault>>()?;
    Ok(match (states.contains(&true), states.contains(&false)) {
        (true, true) => Exchanged::Some,
        (false, true) => Exchanged::None,
        (_, false) => Exchanged::All,
    })
}

/// Exchanges the sides that have not been exchanged yet, one after the other.
pub(crate) fn exchange_sides(sides: &[Side]) -> Result<(), Fault> {
    for side in sides {
        if !side.is_exchanged()? || mutated(Mutant::ExchangeBlindly) {
            side.exchange()?;
        }
    }
    Ok(())
}

/// Lists what to exchange so that the copy at `copy` becomes live: the whole of `server`, or its entries one by one if
/// there is a mount point in it. A datastore that is not in `server` is added.
pub(crate) fn sides_of_copy(step: &Step<'_>, copy: &Path, relocated: Option<&RelocatedDatastoreCopy>) -> Vec<Side> {
    let (server, home) = (step.server(), step.home());
    let mounts: &[String] = relocated.map_or(&[], |relocated| &relocated.mounts);
    let mut pairs_of_paths = exchangeable_parts(&server, copy, Path::new(""), mounts);
    if let Some(relocated) = relocated {
        pairs_of_paths.extend(pairs(&home, step.target().datastore, Path::new(&relocated.path)));
    }
    // A log that both directories share through a hard link needs no exchange, and its inode could not show whether one happened.
    let sides = pairs_of_paths.iter().filter_map(|(live, beside)| Side::new(live, beside));
    sides.filter(|side| side.follows || side.comes != side.goes).collect()
}

/// The largest parts of `server/name` that have no mount point in them, each with its counterpart in `copy`.
fn exchangeable_parts(server: &Path, copy: &Path, name: &Path, mounts: &[String]) -> Vec<(PathBuf, PathBuf)> {
    let (live, beside) = (join_unless_empty(server, name), join_unless_empty(copy, name));
    if mounts.iter().any(|mount| Path::new(mount) == name) {
        return Vec::new();
    }
    if !mounts.iter().any(|mount| Path::new(mount).starts_with(name)) {
        return vec![(live, beside)];
    }
    let mut names: Vec<OsString> = names_in(&live).into_iter().chain(names_in(&beside)).collect();
    names.sort_unstable();
    names.dedup();
    names.into_iter().flat_map(|entry| exchangeable_parts(server, copy, &name.join(entry), mounts)).collect()
}

/// Returns `path` itself for an empty name: joining an empty name would add a trailing slash, which follows a link.
fn join_unless_empty(path: &Path, name: &Path) -> PathBuf {
    if name.as_os_str().is_empty() { path.to_path_buf() } else { path.join(name) }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn a_side_that_is_missing_is_moved_and_asked_again_nothing_happens() {
        let dir = tempfile::tempdir().unwrap();
        let at = |name: &str| dir.path().join(name);
        fs::write(at("live"), "old").unwrap();
        fs::write(at("beside"), "new").unwrap();
        fs::write(at("only-beside"), "new").unwrap();
        fs::write(at("only-live"), "old").unwrap();
        let sides: Vec<Side> = [("live", "beside"), ("a", "only-beside"), ("only-live", "b"), ("c", "d")]
            .iter()
            .filter_map(|(live, beside)| Side::new(&at(live), &at(beside)))
            .collect();
        assert_eq!(sides.len(), 3, "where both are missing there is nothing to do");
        assert_eq!(exchange_progress(&sides).unwrap(), Exchanged::None);
        exchange_sides(&sides[..1]).unwrap();
        assert_eq!(exchange_progress(&sides).unwrap(), Exchanged::Some);
        for _again in 0..2 {
            exchange_sides(&sides).unwrap();
            assert_eq!(exchange_progress(&sides).unwrap(), Exchanged::All);
            let read = |name: &str| fs::read_to_string(at(name)).ok();
            assert_eq!((read("live").as_deref(), read("beside").as_deref()), (Some("new"), Some("old")));
            assert_eq!((read("a").as_deref(), read("only-beside")), (Some("new"), None));
            assert_eq!((read("only-live"), read("b").as_deref()), (None, Some("old")));
        }
        // Created while the old file still exists, so that it cannot get the same inode.
        fs::write(at("other"), "somebody else's").unwrap();
        fs::rename(at("other"), at("live")).unwrap();
        assert!(exchange_progress(&sides).unwrap_err().message.contains("are not the two paths"));
    }

    #[test]
    fn around_a_mount_point_what_is_beside_it_is_exchanged() {
        let dir = tempfile::tempdir().unwrap();
        let at = |name: &str| dir.path().join(name);
        for name in ["server/tls", "server/db/etcd", "server/db/snapshots", "copy/tls", "copy/db/snapshots", "copy/new"]
        {
            fs::create_dir_all(at(name)).unwrap();
        }
        let named = |mounts: &[&str]| {
            let mounts: Vec<String> = mounts.iter().map(|&mount| mount.to_owned()).collect();
            let parts = exchangeable_parts(&at("server"), &at("copy"), Path::new(""), &mounts);
            parts
                .into_iter()
                .map(|(live, _)| live.strip_prefix(at("server")).unwrap().to_path_buf())
                .collect::<Vec<_>>()
        };
        assert_eq!(named(&[]), [Path::new("")]);
        assert_eq!(named(&["db"]), [Path::new("new"), Path::new("tls")]);
        assert_eq!(named(&["db/etcd"]), [Path::new("db/snapshots"), Path::new("new"), Path::new("tls")]);
    }
}
