//! Carries the user's files over from the abandoned `server/`: manifests and snapshots that were added while the
//! abandoned version ran.

use std::fs;
use std::path::Path;

use belay_journal::durable;
use belay_wire::Fault;

use crate::exchange::packaged::{Leaving, is_of_every_version};
use crate::files::digests::digests_below;
use crate::files::fault::Attempt as _;
use crate::files::tree;

/// Lists the files to carry over: the user's manifests that are new or changed, and snapshots that the copy lacks. The
/// names are relative to `server/` and sorted.
pub(crate) fn files_to_carry_over(abandoned: &Path, kept: &Path, leaving: &Leaving) -> Result<Vec<String>, Fault> {
    let mut carry = Vec::new();
    let new = digests_below(&abandoned.join("manifests"))?;
    let old = digests_below(&kept.join("manifests"))?;
    for (name, digest) in new {
        if !is_of_every_version(&name) && old.get(&name) != Some(&digest) && !leaving.has_written(&name) {
            carry.push(format!("manifests/{name}"));
        }
    }
    // If `db` is a link or a mount point, both directories share it and there is nothing to carry over.
    let has_own_db = fs::symlink_metadata(kept.join("db")).is_ok_and(|db| db.is_dir());
    for dir in ["db/snapshots", "db/.metadata"].into_iter().filter(|_| has_own_db) {
        for entry in fs::read_dir(abandoned.join(dir)).into_iter().flatten().flatten() {
            let name = format!("{dir}/{}", entry.file_name().to_string_lossy());
            if entry.file_type().is_ok_and(|kind| kind.is_file()) && !kept.join(&name).exists() {
                carry.push(name);
            }
        }
    }
    carry.sort_unstable();
    Ok(carry)
}

/// Copies the named files; makes hard links for snapshots, which are large. Repeating it gives the same result.
pub(crate) fn carry_over(abandoned: &Path, kept: &Path, names: &[String]) -> Result<(), Fault> {
    for name in names {
        let (from, to) = (abandoned.join(name), kept.join(name));
        let what = || format!("{} could not be carried over", from.display());
        // An earlier attempt may have made a hard link here, and the copy may have an older version of the file.
        // Replace either.
        durable::remove(&to).attempt(what)?;
        if let Some(parent) = to.parent() {
            durable::create_dir(parent, 0o700).attempt(what)?;
        }
        if name.starts_with("db/") {
            fs::hard_link(&from, &to).attempt(what)?;
        } else {
            tree::copy_file(&from, &to).attempt(what)?;
            fs::File::open(&to).and_then(|file| file.sync_all()).attempt(what)?;
        }
        durable::sync_parent(&to).attempt(what)?;
    }
    Ok(())
}
