//! The manifests that K3s packages and writes into `server/manifests` at every start (`pkg/deploy/stage.go` of K3s).
//!
//! K3s applies every file there and never removes those of another version. So a rollback must remove the manifests that only the outgoing
//! version writes. The user's manifests are in the same directory, and must all be kept.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use belay_facts::K3sVersion;
use belay_journal::durable;
use belay_wire::Fault;

use crate::backups::restorable::path_in_backup;
use crate::files::content::pieces;
use crate::files::digests::digests_below;
use crate::files::fault::Attempt as _;
use crate::files::tree_copy::copy_file;
use crate::node::step::{Step, has_own_data};

/// The manifests that every version has, in addition to the directory `metrics-server`.
const OF_EVERY_VERSION: [&str; 6] =
    ["ccm.yaml", "coredns.yaml", "local-storage.yaml", "rolebindings.yaml", "runtimes.yaml", "traefik.yaml"];

/// Manifests that were added later, each with the first minor version that has it.
const SINCE_MINOR: [(&str, u32); 1] = [("gateway-api-crd.yaml", 37)];

/// K3s writes all its manifests in one loop.
const ONE_START: Duration = Duration::from_secs(2);

/// The K3s version that is being replaced on the node.
pub(crate) struct Leaving {
    version: K3sVersion,
    /// Its extracted binary.
    program: PathBuf,
    manifests: PathBuf,
}

/// Whether every K3s version rewrites this manifest when it starts.
pub(crate) fn is_of_every_version(name: &str) -> bool {
    OF_EVERY_VERSION.contains(&name) || name.starts_with("metrics-server/")
}

/// The first minor that packages this manifest, if earlier ones do not.
pub(crate) fn first_minor_with(name: &str) -> Option<u32> {
    SINCE_MINOR.iter().find(|(known, _)| *known == name).map(|(_, minor)| *minor)
}

impl Leaving {
    /// The version that this run installed, when the run is rolled back.
    pub(crate) fn new_version(step: &Step<'_>) -> Self {
        let hash = step.run().staged.as_ref().map_or("current", |staged| &staged.data_hash);
        Self::of(step, &step.target().new_version, hash)
    }

    /// The version that was installed before this run, in a manual rollback or a restore.
    pub(crate) fn old_version(step: &Step<'_>) -> Self {
        Self::of(step, &step.target().old_version, "current")
    }

    fn of(step: &Step<'_>, version: &K3sVersion, dir: &str) -> Self {
        let program = step.program_dir().join("data").join(dir).join("bin/k3s");
        Self { version: version.clone(), program, manifests: step.server().join("manifests") }
    }

    /// Whether this version wrote a live manifest that not every version has. For a name that Belay does not know, two conditions must
    /// hold: the file was written together with K3s' usual manifests, and the K3s binary contains its name. Either one alone could be a
    /// coincidence.
    pub(crate) fn has_written(&self, name: &str) -> bool {
        let is_known = first_minor_with(name).is_some_and(|minor| self.version.minor >= minor);
        !is_of_every_version(name) && (is_known || self.is_of_last_start(name) && contains(&self.program, name))
    }

    fn is_of_last_start(&self, name: &str) -> bool {
        let modified_at = |name: &str| fs::metadata(self.manifests.join(name)).and_then(|meta| meta.modified()).ok();
        let time_between = |a: SystemTime, b| a.duration_since(b).unwrap_or_else(|earlier| earlier.duration());
        // A manifest that was disabled since may be older.
        let start = OF_EVERY_VERSION.into_iter().filter_map(modified_at).max();
        start.zip(modified_at(name)).is_some_and(|(start, file)| time_between(start, file) <= ONE_START)
    }

    /// Moves this version's manifests from the live directory to `aside` in the run's directory, for a binary-only rollback. With
    /// `from_backup`, files that had the same names before the run are restored.
    ///
    /// Ignores errors: a manifest must not keep the earlier version from starting.
    pub(crate) fn set_manifests_aside(&self, step: &Step<'_>, from_backup: bool) {
        if !has_own_data(step.target()) {
            return;
        }
        let before = path_in_backup(&step.places.backup_dir(&step.mutation.run), &self.manifests);
        let names = digests_below(&self.manifests).unwrap_or_default().into_keys();
        for name in names.filter(|name| self.has_written(name)) {
            let before = Some(before.join(&name)).filter(|file| from_backup && file.is_file());
            let aside = step.run_dir().join("aside/manifests").join(&name);
            let _ = set_aside(&self.manifests.join(&name), &aside, before.as_deref());
        }
    }
}

/// Repeating it gives the same result.
fn set_aside(live: &Path, aside: &Path, before: Option<&Path>) -> Result<(), Fault> {
    let what = || format!("{} could not be moved aside", live.display());
    if !aside.exists() {
        durable::create_dir(aside.parent().unwrap_or(aside), 0o700).attempt(what)?;
        durable::replace(aside, &fs::read(live).attempt(what)?, 0o600).attempt(what)?;
    }
    let Some(before) = before else { return durable::remove(live).attempt(what) };
    // The copy keeps its old timestamp, so a second attempt does not mistake it for one that K3s wrote. K3s skips hidden files.
    let partial = live.with_file_name(".belay-manifest");
    durable::remove(&partial).attempt(what)?;
    copy_file(before, &partial).and_then(|()| File::open(&partial)?.sync_all()).attempt(what)?;
    durable::rename_over(&partial, live).attempt(what)
}

/// Whether a binary embeds a file with this name. Go stores such names as plain text, prefixed with their directory.
fn contains(program: &Path, name: &str) -> bool {
    let wanted = format!("/{name}");
    let (mut found, mut text) = (false, Vec::new());
    let _ = File::open(program).and_then(|file| {
        pieces(&file, |_, piece| {
            // The name may span two pieces.
            text.drain(..text.len().saturating_sub(wanted.len()));
            text.extend_from_slice(piece);
            let mut windows = text.windows(wanted.len());
            found = found || windows.any(|at| at.first() == Some(&b'/') && at == wanted.as_bytes());
            Ok(())
        })
    });
    found
}
