//! `difference`: what restoring an earlier state would change: objects, the user's files, and local volumes.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use belay_facts::{CopyKind, DatastoreKind};
use belay_journal::durable;
use belay_wire::{Difference, Fault, LocalVolumes, NodeTarget, Restorable};

use crate::backups::restorable::{find_restorable, server_dir_in_backup};
use crate::datastore::home::{Home, SQLITE};
use crate::datastore::live::{datastore_kind, live_home};
use crate::datastore::lost::{LISTED, Lost, Since, compare};
use crate::datastore::volumes::local_volumes;
use crate::datastore::{Datastore, save_online};
use crate::exchange::reverted::reverted_files;
use crate::facts::discovery::Installation;
use crate::files::fault::{Attempt as _, refused};
use crate::files::node_paths::NodePaths;
use crate::files::tree;

/// Compares that earlier state with the live one. Changes nothing; for etcd it takes a snapshot and removes it again.
pub(crate) fn difference(places: &NodePaths, what: CopyKind, run: &str, within: Duration) -> Result<Difference, Fault> {
    let (earlier, run) = find_restorable(places, what, run)?;
    let target = run.target.as_ref().ok_or_else(|| refused("that run did not change any node"))?;
    let earlier_datastore = match what {
        CopyKind::Kept => {
            let relocated = run.kept.as_ref().and_then(|kept| kept.apart.as_ref());
            Datastore::of_home(&Home::copied(&earlier.path, relocated), earlier.datastore)
        }
        CopyKind::Backup => {
            Datastore::stored(&Path::new(&earlier.path).join(earlier.datastore.stored_name()), earlier.datastore)
        }
    };
    let earlier_datastore =
        earlier_datastore.attempt(|| format!("the datastore in {} could not be read", earlier.path))?;
    let scratch = places.state.join("difference");
    let live_datastore = read_live_datastore(places, target, &scratch, within).map_err(|fault| fault.message);
    let compared = live_datastore.as_ref().map_err(Clone::clone).and_then(|live_datastore| {
        compare(&earlier_datastore, Since::copied(earlier.revision), live_datastore).map_err(|error| error.to_string())
    });
    let mut notes = Vec::new();
    let mut volumes_in = |datastore| {
        local_volumes(datastore).map_err(|why| notes.push(format!("the local volumes could not be read: {why}"))).ok()
    };
    let volumes = LocalVolumes {
        earlier: volumes_in(&earlier_datastore).unwrap_or_default(),
        present: live_datastore.as_ref().ok().and_then(volumes_in),
    };
    drop(live_datastore);
    tree::remove_tree(&scratch)?;
    let reverted_files = files_to_revert(places, target, &earlier).unwrap_or_else(|fault| {
        notes.push(fault.message);
        Vec::new()
    });
    let unread = compared.as_ref().err().cloned();
    let Lost { complete, mut objects, uncounted, is_of_another, .. } = compared.unwrap_or_default();
    let unlisted = objects.len().saturating_sub(LISTED) as u64;
    objects.truncate(LISTED);
    let present_lost = is_of_another || unread.is_some();
    Ok(Difference { complete, objects, unlisted, uncounted, present_lost, unread, reverted_files, volumes, notes })
}

fn files_to_revert(places: &NodePaths, target: &NodeTarget, earlier: &Restorable) -> Result<Vec<String>, Fault> {
    let data_dir = Path::new(&target.data_dir);
    // A new machine has nothing to lose.
    let Ok(live) = fs::canonicalize(data_dir.join("server")) else { return Ok(Vec::new()) };
    let copy = match earlier.what {
        CopyKind::Kept => PathBuf::from(&earlier.path),
        CopyKind::Backup => server_dir_in_backup(Path::new(&earlier.path), data_dir)?,
    };
    reverted_files(&Installation::of_unit(places, &target.unit)?.config, &live, (earlier.what, &copy))
        .attempt(|| format!("the files in {} could not be compared", live.display()))
}

/// The live datastore. If K3s is stopped, this reads its files, whatever the reason for the stop is.
fn read_live_datastore(
    places: &NodePaths,
    target: &NodeTarget,
    scratch: &Path,
    within: Duration,
) -> Result<Datastore, Fault> {
    let what = || "the current datastore could not be read";
    let found = Installation::of_unit(places, &target.unit)?;
    let (home, kind) = (live_home(&found), datastore_kind(&found));
    if kind != target.datastore {
        return Err(refused("the current datastore is of a different type"));
    }
    if kind == DatastoreKind::Sqlite && fs::metadata(home.at(SQLITE)).is_ok_and(|meta| meta.len() == 0) {
        return Err(refused(format!("the current datastore {} is empty", home.at(SQLITE).display())));
    }
    if kind == DatastoreKind::Sqlite || kind == DatastoreKind::Etcd && found.unit.active_state != "active" {
        return Datastore::of_home(&home, kind).attempt(what);
    }
    tree::remove_tree(scratch)?;
    durable::create_dir(scratch, 0o700).attempt(what)?;
    let copy = scratch.join("snapshot.db");
    save_online(places, target, "difference", &copy, within, &mut |_| {})?;
    Datastore::stored(&copy, kind).attempt(what)
}
