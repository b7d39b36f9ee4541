//! Runs the verified binary to extract its files, and moves them to `data/<hash>`.
//!
//! The K3s binary is a self-extracting archive, and `<hash>` identifies its content. Belay lets it extract into a scratch directory while
//! the old version still runs, so that the extraction adds no downtime.

use std::path::Path;
use std::time::Duration;

use belay_facts::Digest;
use belay_journal::{crash_point, durable};
use belay_wire::Fault;
use rustix::mount::{MountFlags, MountPropagationFlags, mount, mount_change};
use rustix::thread::UnshareFlags;

use super::repair::repair;
use crate::facts::extracted;
use crate::files::command::{k3s_with_clean_env, run_checked};
use crate::files::fault::{Attempt as _, failed};
use crate::files::tree_copy::TreeCopy;
use crate::node::step::Step;

pub(super) struct Extracted {
    pub data_hash: String,
    /// The digest of `bin/k3s`.
    pub inner: Digest,
    pub extracted_before: bool,
    /// How many files and links were replaced in a release that was extracted before.
    pub repaired: u64,
}

/// Makes sure that the live `data/` has the verified files of the staged release, and changes nothing else there. Files that are already
/// there are reused if they are intact, and repaired otherwise.
pub(super) fn extract(step: &Step<'_>, staged_binary: &Path, scratch: &Path) -> Result<Extracted, Fault> {
    let live_data = step.program_dir().join("data");
    let scratch_data = scratch.join("data");
    let default_data = step.places.default_data_dir.join("data");
    run_extraction(staged_binary, scratch)?;
    // K3s extracts nothing if its default data directory has this release (`extract` in `cmd/k3s/main.go` of K3s).
    if extracted::hashes(&scratch_data).is_empty()
        && let Some(data_hash) = extracted::hash_named_in(staged_binary, &default_data)?
    {
        let default_release = default_data.join(&data_hash);
        match extracted::verify(&default_release, &step.digests) {
            Ok(inner) if is_same_directory(&default_data, &live_data) => {
                return Ok(Extracted { data_hash, inner, extracted_before: true, repaired: 0 });
            }
            // A clone, or a K3s with another data directory, needs the files in its own data directory.
            Ok(_) => {
                durable::create_dir(&scratch_data, 0o755)
                    .attempt(|| format!("{} could not be created", scratch_data.display()))?;
                TreeCopy::new(&|_| false, &mut |_| {}).copy(&default_release, &scratch_data.join(&data_hash))?;
            }
            // K3s skips the extraction as long as it sees the damaged files, so hide them and run it again.
            Err(damage) => {
                let result = with_hidden_directory(&default_release, || run_extraction(staged_binary, scratch));
                let hint = format!("if no container runs from {0}, remove it: rm -r {0}", default_release.display());
                result.map_err(|fault| Fault {
                    hint: Some(hint),
                    message: format!(
                        "{}, and the release could not be extracted again: {}",
                        damage.message, fault.message
                    ),
                    ..fault
                })?;
            }
        }
    }
    crash_point(format_args!("extracted"));
    durable::create_dir(&live_data, 0o755).attempt(|| format!("{} could not be created", live_data.display()))?;
    let data_hash = match extracted::hashes(&scratch_data).as_slice() {
        [hash] => hash.clone(),
        [] => extracted::hash_named_in(staged_binary, &live_data)?.ok_or_else(|| {
            failed("the artifact ran but extracted no files, and this node does not have them either")
        })?,
        more => return Err(failed(format!("the artifact extracted {} versions instead of one", more.len()))),
    };
    let new_release = scratch_data.join(&data_hash);
    let live_release = live_data.join(&data_hash);
    let extracted_before = live_release.symlink_metadata().is_ok();
    if let Ok(inner) = extracted::verify(&live_release, &step.digests) {
        return Ok(Extracted { data_hash, inner, extracted_before, repaired: 0 });
    }
    let inner = extracted::verify(&new_release, &step.digests)?;
    extracted::sync_file_system(&new_release)?;
    if !extracted_before {
        durable::rename(&new_release, &live_release)
            .attempt(|| format!("{} could not be moved into place", live_release.display()))?;
        return Ok(Extracted { data_hash, inner, extracted_before, repaired: 0 });
    }
    let repaired = repair(&live_release, &new_release)?;
    Ok(Extracted { data_hash, inner: extracted::verify(&live_release, &step.digests)?, extracted_before, repaired })
}

fn is_same_directory(one: &Path, other: &Path) -> bool {
    one.canonicalize().is_ok_and(|one| other.canonicalize().is_ok_and(|other| one == other))
}

/// Makes the binary extract itself, by running a bundled command that needs no cluster.
fn run_extraction(staged_binary: &Path, scratch: &Path) -> Result<(), Fault> {
    run_staged(staged_binary, scratch, &["kubectl", "version", "--client"], Duration::from_secs(120)).map(drop)
}

/// Runs `work` in a thread whose child processes see `dir` as empty. Containers may still run from that directory, and a kill
/// must not leave it renamed, so it is only hidden, in a mount namespace that ends with the thread.
fn with_hidden_directory(dir: &Path, work: impl FnOnce() -> Result<(), Fault> + Send) -> Result<(), Fault> {
    let hide_and_work = || {
        #[expect(deprecated, reason = "only unsharing the file descriptors is unsafe, and this keeps them shared")]
        rustix::thread::unshare(UnshareFlags::NEWNS)
            .and_then(|()| mount_change("/", MountPropagationFlags::PRIVATE | MountPropagationFlags::REC))
            .and_then(|()| mount("none", dir, "tmpfs", MountFlags::RDONLY, None))
            .attempt(|| format!("{} could not be hidden from K3s", dir.display()))?;
        work()
    };
    std::thread::scope(|scope| scope.spawn(hide_and_work).join())
        .unwrap_or_else(|_| Err(failed("the extraction was aborted")))
}

/// Runs the staged binary with nothing but a scratch data directory in its environment. Otherwise it would move the
/// links in the live data directory, which the running kubelet uses.
pub(super) fn run_staged(
    staged_binary: &Path,
    scratch: &Path,
    arguments: &[&str],
    within: Duration,
) -> Result<String, Fault> {
    let mut command = k3s_with_clean_env(staged_binary);
    command.args(arguments).env("K3S_DATA_DIR", scratch).env("HOME", scratch).current_dir(scratch);
    let output = run_checked(&mut command, within);
    Ok(output.attempt(|| format!("the artifact failed to run with `{}`", arguments.join(" ")))?.stdout)
}
