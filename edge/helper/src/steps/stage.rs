//! `stage`: writes the new binary next to the installed one, verifies it, and extracts its files ahead of time.
//!
//! The *slot* is the path of the staged binary, `.k3s.belay-RUN`. The binary arrives over the channel, unless the request names a file that
//! is already on the node (`have`).

use std::fs::{self, File, OpenOptions};
use std::io::{Read as _, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _, OpenOptionsExt as _, PermissionsExt as _};
use std::path::Path;
use std::time::Duration;

use belay_facts::ErrorCode;
use belay_journal::{crash_point, durable};
use belay_steps::Stage;
use belay_wire::{ArtifactSpec, Fault, StageProof};
use rustix::fs::{Gid, OFlags, Uid};

use crate::backups::restorable::restorables;
use crate::facts::extracted;
use crate::facts::version::stated_version;
use crate::files::attributes::copy_xattrs;
use crate::files::digests::digest_file;
use crate::files::fault::{Attempt as _, failed, refused};
use crate::files::tree;
use crate::node::approval::{Accepted, ensure_approved};
use crate::node::effect::{Effect, Found};
use crate::node::record::Before;
use crate::node::run::NodeRun;
use crate::node::step::Step;

mod extract;
mod labels;
mod repair;

use extract::{Extracted, extract, run_staged};

impl Effect for Stage {
    fn probe(&self, step: &mut Step<'_>) -> Result<Found<StageProof>, Fault> {
        let artifact = &self.artifact;
        let slot = step.slot_digest()?;
        match (step.run().staged.clone(), slot) {
            // After the swap, this path holds the previous binary.
            (Some(proof), _) if proof.digest == artifact.digest && step.run().swap_intended => Ok(Found::Done(proof)),
            (Some(proof), Some(digest)) if digest == artifact.digest && proof.digest == digest => {
                Ok(match extracted::verify(&step.program_dir().join("data").join(&proof.data_hash), &step.digests) {
                    Ok(_) => Found::Done(proof),
                    Err(fault) => Found::Partial(fault.message),
                })
            }
            (None, None) if !step.extraction_scratch().exists() => Ok(Found::NotDone),
            _ => Ok(Found::Partial("the staged binary is incomplete".into())),
        }
    }

    fn before(&self, step: &mut Step<'_>) -> Result<Before, Fault> {
        let artifact = &self.artifact;
        if artifact.digest != step.target().new || artifact.tag != step.target().new_version {
            return Err(refused("the artifact does not match the plan"));
        }
        ensure_approved(step, artifact.digest, self.have.is_some())?;
        if step.is_aside_mode() && !step.binary().exists() {
            return Ok(Before::default());
        }
        let installed = step.binary_digest()?;
        if installed != step.target().old {
            let path = step.binary();
            return Err(refused(format!(
                "{} has the digest {installed}, but the plan was made for a different binary",
                path.display()
            )));
        }
        Ok(Before::default())
    }

    fn act(&self, step: &mut Step<'_>) -> Result<StageProof, Fault> {
        let mut staged = stage_artifact(step, &self.artifact, self.have.as_deref());
        if let (Err(_), Some(have)) = (&staged, &self.have)
            && let Some(other) = other_copy(step, &self.artifact, have)
        {
            staged = stage_artifact(step, &self.artifact, Some(&other));
        }
        let cleaned = tree::remove_tree(&step.extraction_scratch());
        if staged.is_err() {
            let _ = durable::remove(&step.slot());
        }
        let proof = staged?;
        cleaned?;
        Ok(proof)
    }

    fn remembered(run: &NodeRun, proof: &StageProof) -> bool {
        run.staged.as_ref() == Some(proof)
    }
}

/// An intact copy of an earlier binary, if the one at `have` is lost or damaged. Each backup includes its binary.
fn other_copy(step: &Step<'_>, artifact: &ArtifactSpec, have: &str) -> Option<String> {
    let is_intact = |path: &str| digest_file(Path::new(path)).is_ok_and(|(digest, _)| digest == artifact.digest);
    let copies = restorables(step.places).into_iter().filter(|copy| copy.binary_digest == artifact.digest);
    if is_intact(have) { None } else { copies.map(|copy| copy.binary).find(|path| is_intact(path)) }
}

fn stage_artifact(
    step: &mut Step<'_>,
    artifact: &ArtifactSpec,
    local_source: Option<&str>,
) -> Result<StageProof, Fault> {
    let slot = step.slot();
    durable::remove(&slot)
        .attempt(|| format!("the previously staged binary {} could not be removed", slot.display()))?;
    write_slot(step, artifact, local_source)?;
    // Computes the digest from the file, not from the received bytes: only what is on the disk will be executed.
    let (digest, size) = digest_file(&slot).attempt(|| format!("{} could not be read", slot.display()))?;
    if digest != artifact.digest {
        return Err(failed(format!("the artifact has {size} bytes and {digest}, expected {}", artifact.digest))
            .with_code(ErrorCode::VerificationFailed));
    }
    crash_point(format_args!("wrote the slot"));
    labels::label_staged_binary(step, &slot);
    make_executable(step, &slot)?;
    crash_point(format_args!("made the slot executable"));
    let scratch = step.extraction_scratch();
    tree::remove_tree(&scratch)?;
    fs::DirBuilder::new()
        .mode(0o700)
        .create(&scratch)
        .attempt(|| format!("{} could not be created", scratch.display()))?;
    let output = run_staged(&slot, &scratch, &["--version"], Duration::from_secs(30))?;
    // Catches a mirror that serves another release together with matching checksums.
    let version = stated_version(&output).filter(|version| *version == artifact.tag).ok_or_else(|| {
        let first_line = output.lines().next().unwrap_or_default();
        failed(format!("the artifact reports the version `{first_line}`, expected {}", artifact.tag))
            .with_code(ErrorCode::VerificationFailed)
    })?;
    step.channel.progress("extracting the new version ahead of time", 0, 0);
    let Extracted { data_hash, inner, extracted_before, repaired } = extract(step, &slot, &scratch)?;
    labels::label_data(step);
    let approver = Accepted::read(step.places, &step.mutation.run).map(|accepted| accepted.approver);
    Ok(StageProof {
        slot: slot.to_string_lossy().into_owned(),
        digest,
        version,
        data_hash,
        inner,
        extracted_before,
        repaired,
        approver,
    })
}

fn write_slot(step: &mut Step<'_>, artifact: &ArtifactSpec, local_source: Option<&str>) -> Result<(), Fault> {
    let slot = step.slot();
    let what = || format!("the staged binary {} could not be written", slot.display());
    if let Some(dir) = slot.parent() {
        durable::create_dir(dir, 0o755).attempt(what)?;
    }
    // Mode 0600: nobody can execute the file before it is verified.
    let mut file = OpenOptions::new()
        .write(true)
        .create_new(true)
        .mode(0o600)
        .custom_flags(OFlags::NOFOLLOW.bits().cast_signed())
        .open(&slot)
        .attempt(what)?;
    let mut written = 0u64;
    let mut source = match local_source {
        Some(path) => Some(File::open(path).attempt(|| format!("the artifact {path} could not be opened"))?),
        None => None,
    };
    let mut buffer = vec![0; 1024 * 1024];
    loop {
        let piece = match &mut source {
            Some(file) => {
                let read = file.read(&mut buffer).attempt(|| "the artifact could not be read")?;
                buffer.get(..read).unwrap_or_default().to_vec()
            }
            None => step.channel.bytes()?,
        };
        if piece.is_empty() {
            break;
        }
        written += piece.len() as u64;
        // An oversized artifact must not use up the disk space that a rollback needs.
        if written > artifact.size {
            return Err(failed(format!(
                "the artifact is longer than the {} bytes specified in the plan",
                artifact.size
            )));
        }
        file.write_all(&piece).attempt(what)?;
        step.channel.progress("staging the binary", written, artifact.size);
    }
    if written != artifact.size {
        return Err(failed(format!("the artifact ended after {written} of {} bytes", artifact.size)));
    }
    file.sync_all().and_then(|()| durable::sync_parent(&slot)).attempt(what)
}

/// Gives the staged binary the owner, mode and security label of the installed binary.
fn make_executable(step: &Step<'_>, slot: &Path) -> Result<(), Fault> {
    let binary = step.binary();
    if !binary.exists() {
        let executable = fs::set_permissions(slot, fs::Permissions::from_mode(0o755));
        return executable.attempt(|| format!("{} could not be made executable", slot.display()));
    }
    let what = || format!("the staged binary could not be given the mode and owner of {}", binary.display());
    let meta = fs::metadata(&binary).attempt(what)?;
    rustix::fs::chown(slot, Some(Uid::from_raw(meta.uid())), Some(Gid::from_raw(meta.gid()))).attempt(what)?;
    copy_xattrs(&binary, slot).attempt(what)?;
    fs::set_permissions(slot, meta.permissions()).attempt(what)?;
    File::open(slot).and_then(|file| file.sync_all()).attempt(what)
}
