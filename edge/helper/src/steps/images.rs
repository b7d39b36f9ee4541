//! `images`: gives the node the images of the new version's add-ons, while the old K3s still runs.

use std::fs::OpenOptions;
use std::io::Write as _;
use std::os::unix::fs::OpenOptionsExt as _;
use std::thread;
use std::time::{Duration, Instant};

use belay_facts::{ErrorCode, ImageName};
use belay_journal::durable;
use belay_steps::{ImageArchive, Images, ImagesProof};
use belay_wire::Fault;

use crate::files::digests::digest_file;
use crate::files::fault::{Attempt as _, failed};
use crate::node::effect::{Effect, Found};
use crate::node::record::Before;
use crate::node::run::NodeRun;
use crate::node::step::Step;

mod room;
mod runtime;

use runtime::Stored;

/// How often a pull is tried. An unreliable connection drops now and then, and containerd keeps what it has downloaded.
const PULLS: u32 = 3;
const PAUSE_BETWEEN_PULLS: Duration = Duration::from_secs(1);
/// How long the runtime may take to list imported images. It learns of them through an event.
const LISTED_WITHIN: Duration = Duration::from_secs(10);

impl Effect for Images {
    fn probe(&self, step: &mut Step<'_>) -> Result<Found<ImagesProof>, Fault> {
        if self.archive.is_some() || !missing(&self.wanted, &runtime::list(step)?).is_empty() {
            return Ok(Found::NotDone);
        }
        Ok(Found::Done(ImagesProof {
            added: Vec::new(),
            left: Vec::new(),
            says: format!("all {} already present", self.wanted.len()),
        }))
    }

    fn before(&self, step: &mut Step<'_>) -> Result<Before, Fault> {
        if let Some(wrong) = self.wanted.iter().find(|image| ImageName::parse(image).is_none()) {
            return Err(failed(format!("`{wrong}` is not a valid image name")));
        }
        // An earlier attempt may have left it.
        remove_archive(step)?;
        if !self.may_lack_room {
            ensure_room(self, step, &runtime::list(step)?)?;
        }
        Ok(Before::default())
    }

    fn act(&self, step: &mut Step<'_>) -> Result<ImagesProof, Fault> {
        // Each listing starts the large K3s binary, so this step lists the images again only after it has changed them.
        let mut stored = runtime::list(step)?;
        let mut added = missing(&self.wanted, &stored);
        if self.may_lack_room && ensure_room(self, step, &stored).is_err() {
            if self.archive.is_some() {
                step.channel.finish_bytes();
            }
            let says = format!("{} not pre-pulled: the kubelet would delete them from its full disk", added.len());
            return Ok(ImagesProof { added: Vec::new(), left: added, says });
        }
        if let Some(archive) = &self.archive {
            let imported = receive(step, archive).and_then(|()| import(step, archive, &added));
            let removed = remove_archive(step);
            stored = imported?;
            removed?;
        }
        let to_pull = missing(&self.wanted, &stored);
        // The images that could not be pulled and that the step can do without.
        let mut left = Vec::new();
        let mut why = None;
        for (index, image) in to_pull.iter().enumerate() {
            if let Err(answer) = pull(step, image, &format!("pulling {image} ({} of {})", index + 1, to_pull.len())) {
                if step.channel.orphaned() || !(self.optional.contains(image) || needs_login(&answer)) {
                    return Err(failed_pull(image, &answer));
                }
                left.push(image.clone());
                why = Some(answer);
            }
        }
        added.retain(|image| !left.contains(image));
        // The estimate may have been too low.
        if !self.may_lack_room {
            room::ensure_room(step, self.still_written, self.deleted_at)?;
        }
        if !to_pull.is_empty()
            && let [image, ..] = missing(&added, &runtime::list(step)?).as_slice()
        {
            return Err(failed(format!("{image} was pulled, but the container runtime does not list it")));
        }
        let says = match (&self.archive, to_pull.len() - left.len()) {
            (Some(archive), 0) => format!("imported {}", archive.name),
            (Some(archive), pulled) => format!("imported {}, pulled {pulled} more", archive.name),
            (None, pulled) => format!("pulled {pulled} of {}", self.wanted.len()),
        };
        let says = says + &why.map(|why| format!("; {} not pre-pulled: {why}", left.len())).unwrap_or_default();
        Ok(ImagesProof { added, left, says })
    }

    /// No later step needs the result, so images that were already present need no record.
    fn remembered(_: &NodeRun, _: &ImagesProof) -> bool {
        true
    }
}

fn missing(wanted: &[String], stored: &[Stored]) -> Vec<String> {
    let is_stored = |image: &String| stored.iter().any(|it| it.name.to_string() == *image);
    wanted.iter().filter(|image| !is_stored(image)).cloned().collect()
}

fn ensure_room(images: &Images, step: &Step<'_>, stored: &[Stored]) -> Result<(), Fault> {
    let new = room::estimate(&missing(&images.wanted, stored), stored, images.archive.as_ref());
    room::ensure_room(step, new.saturating_add(images.still_written), images.deleted_at)
}

/// The error is the registry's answer.
fn pull(step: &mut Step<'_>, image: &str, doing: &str) -> Result<(), String> {
    let mut attempt = 1;
    loop {
        let Err(answer) = runtime::pull(step, image, doing) else { return Ok(()) };
        if attempt == PULLS || needs_login(&answer) || step.channel.orphaned() || step.is_late() {
            return Err(answer);
        }
        thread::sleep(PAUSE_BETWEEN_PULLS * attempt);
        attempt += 1;
    }
}

/// The kubelet may have credentials that `crictl` lacks: from a credential provider, its `config.json` or a pull secret.
fn needs_login(answer: &str) -> bool {
    ["unauthorized", "403 forbidden", "authorization failed", "no basic auth"]
        .iter()
        .any(|words| answer.to_lowercase().contains(words))
}

fn failed_pull(image: &str, answer: &str) -> Fault {
    let hint = format!(
        "try it on the node: k3s crictl pull {image}. Without a registry, put the release's air-gap archive next to \
         its binary in the --mirror"
    );
    Fault { hint: Some(hint), ..failed(format!("cannot pull {image}: {answer}")) }
}

/// Writes the archive to the disk, and verifies it there.
fn receive(step: &mut Step<'_>, archive: &ImageArchive) -> Result<(), Fault> {
    let path = step.image_archive();
    let what = || format!("{} could not be written", path.display());
    let mut file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(&path).attempt(what)?;
    let mut written = 0u64;
    loop {
        let piece = step.channel.bytes()?;
        written += piece.len() as u64;
        if piece.is_empty() || written > archive.size {
            break;
        }
        file.write_all(&piece).attempt(what)?;
        step.channel.progress(&format!("receiving {}", archive.name), written, archive.size);
    }
    let (digest, _) = digest_file(&path).attempt(|| format!("{} could not be read", path.display()))?;
    if written != archive.size || digest != archive.sha256 {
        return Err(failed(format!("{} arrived with {digest}, expected {}", archive.name, archive.sha256))
            .with_code(ErrorCode::VerificationFailed));
    }
    Ok(())
}

/// Imports the archive. Like K3s, it also gives its images the names that they have in a `system-default-registry`. Returns
/// what the runtime has then.
fn import(step: &mut Step<'_>, archive: &ImageArchive, wanted: &[String]) -> Result<Vec<Stored>, Fault> {
    let path = step.image_archive();
    runtime::import(step, &path, &format!("importing {}", archive.name))
        .map_err(|why| failed(format!("containerd did not import {}: {why}", archive.name)))?;
    let deadline = Instant::now() + LISTED_WITHIN;
    loop {
        let present_images = runtime::list(step)?;
        let missing_images = missing(wanted, &present_images);
        // What the archive lacks is pulled next.
        if missing_images.is_empty() || Instant::now() >= deadline {
            return Ok(present_images);
        }
        for image in missing_images.iter().filter_map(|image| ImageName::parse(image)) {
            let is_original = |it: &&Stored| image.is_version_of(&it.name) && image.tag() == it.name.tag();
            if let Some(original) = present_images.iter().find(is_original) {
                runtime::tag(step, &original.name, &image)?;
            }
        }
        thread::sleep(Duration::from_millis(500));
    }
}

fn remove_archive(step: &Step<'_>) -> Result<(), Fault> {
    let path = step.image_archive();
    durable::remove(&path).attempt(|| format!("{} could not be removed", path.display()))
}
