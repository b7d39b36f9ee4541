//! Carries the user's files over from the abandoned `server/`: new and changed manifests, and new files that K3s'
//! configuration names.

use std::fs;
use std::path::{Path, PathBuf};

use belay_journal::durable;
use belay_wire::Fault;

use crate::exchange::packaged::{Leaving, is_of_every_version};
use crate::facts::config::Config;
use crate::facts::named_files::named_files;
use crate::files::digests::digests_below;
use crate::files::fault::Attempt as _;
use crate::files::tree_copy::copy_file;

/// Lists the files to carry over. The names are relative to `server/` and sorted.
pub(crate) fn files_to_carry_over(
    abandoned: &Path,
    kept: &Path,
    leaving: &Leaving,
    config: Option<&Config>,
) -> Result<Vec<String>, Fault> {
    let needed = config.into_iter().flat_map(|config| needed_files(config, abandoned, kept));
    let mut carry: Vec<String> = needed.map(|name| name.to_string_lossy().into_owned()).collect();
    let new = digests_below(&abandoned.join("manifests"))?;
    let old = digests_below(&kept.join("manifests"))?;
    for (name, digest) in new {
        if !is_of_every_version(&name) && old.get(&name) != Some(&digest) && !leaving.has_written(&name) {
            carry.push(format!("manifests/{name}"));
        }
    }
    carry.sort_unstable();
    carry.dedup();
    Ok(carry)
}

/// The files in `server` that the configuration names and the copy lacks, such as a new audit policy. A rollback leaves the
/// configuration as it is, and K3s would not start without them.
pub(crate) fn needed_files(config: &Config, server: &Path, copy: &Path) -> Vec<PathBuf> {
    let name = |path: PathBuf| Some(fs::canonicalize(path).ok()?.strip_prefix(server).ok()?.to_owned());
    let names = named_files(config).into_iter().filter_map(name);
    names.filter(|name| !name.starts_with("db") && copy.join(name).symlink_metadata().is_err()).collect()
}

/// Copies the named files. Repeating it gives the same result. The plans of earlier versions also name snapshots, which are
/// large and get hard links.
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
            copy_file(&from, &to).attempt(what)?;
            fs::File::open(&to).and_then(|file| file.sync_all()).attempt(what)?;
        }
        durable::sync_parent(&to).attempt(what)?;
    }
    Ok(())
}
