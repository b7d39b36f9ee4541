//! The node's container runtime, accessed through the installed K3s.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use belay_facts::ImageName;
use belay_vitals::registry_answer;
use belay_wire::Fault;
use serde::Deserialize;

use crate::facts::layers::layers_being_stored;
use crate::files::command::{run_checked, run_watched};
use crate::files::fault::Attempt as _;
use crate::node::step::Step;

const QUESTION: Duration = Duration::from_secs(60);

/// An image that the runtime has, under one of its names.
pub(super) struct Stored {
    pub name: ImageName,
    /// The size of its compressed layers.
    pub size: u64,
}

pub(super) fn list(step: &Step<'_>) -> Result<Vec<Stored>, Fault> {
    #[derive(Deserialize)]
    struct Listing {
        #[serde(default)]
        images: Vec<Image>,
    }
    #[derive(Deserialize)]
    #[serde(rename_all = "camelCase")]
    struct Image {
        #[serde(default)]
        repo_tags: Vec<String>,
        #[serde(default)]
        size: String,
    }
    let what = || "the container runtime did not list its images";
    let output = run_checked(&mut k3s(step, &["crictl", "images", "-o", "json"]), QUESTION).attempt(what)?;
    let listing: Listing = serde_json::from_str(&output.stdout).attempt(what)?;
    let names = listing.images.iter().flat_map(|image| {
        let size = image.size.parse().unwrap_or(0);
        image.repo_tags.iter().filter_map(move |name| Some(Stored { name: ImageName::parse(name)?, size }))
    });
    Ok(names.collect())
}

/// Where the runtime stores its images, if it reports that. Docker and an external containerd use other paths than K3s.
pub(super) fn store(step: &Step<'_>) -> Option<PathBuf> {
    let output = run_checked(&mut k3s(step, &["crictl", "imagefsinfo", "-o", "json"]), QUESTION).ok()?;
    let answer: serde_json::Value = serde_json::from_str(&output.stdout).ok()?;
    // Before 1.29, crictl knows only one file system.
    let disk = answer.pointer("/status/imageFilesystems/0").or(answer.get("status"))?;
    disk.pointer("/fsId/mountpoint")?.as_str().map(PathBuf::from)
}

/// Pulls through the CRI, so that `registries.yaml` applies; `ctr` would bypass it. The error is the registry's response.
pub(super) fn pull(step: &mut Step<'_>, image: &str, doing: &str) -> Result<(), String> {
    let command = k3s(step, &["crictl", "pull", image]);
    run_with_progress(step, command, doing)
}

/// `--local=false` makes containerd 1.7 decompress the archive, as later ones do anyway. Like K3s, this unpacks nothing,
/// because `ctr` does not know the node's snapshotter.
pub(super) fn import(step: &mut Step<'_>, archive: &Path, doing: &str) -> Result<(), String> {
    let mut command = k3s(step, &["ctr", "-n", "k8s.io", "images", "import", "--local=false", "--no-unpack"]);
    command.arg(archive);
    run_with_progress(step, command, doing)
}

pub(super) fn tag(step: &Step<'_>, image: &ImageName, also: &ImageName) -> Result<(), Fault> {
    let mut command =
        k3s(step, &["ctr", "-n", "k8s.io", "images", "tag", "--force", &image.to_string(), &also.to_string()]);
    run_checked(&mut command, QUESTION).map(drop).attempt(|| format!("{image} could not be tagged as {also}"))
}

/// Runs a long command and reports the download progress. Ends the command if the coordinator has disconnected.
fn run_with_progress(step: &mut Step<'_>, mut command: Command, doing: &str) -> Result<(), String> {
    let data_dir = step.data_dir();
    let left = step.mutation.deadline.duration().saturating_sub(step.begun.elapsed());
    let output = run_watched(&mut command, left, &mut || {
        let layers = layers_being_stored(&data_dir);
        let (done, total) = layers.iter().fold((0, 0), |(done, total), it| (done + it.done, total + it.total));
        step.channel.progress(doing, done, total);
        !step.channel.orphaned()
    });
    match output {
        Ok(output) if output.status.success() => Ok(()),
        Ok(output) => Err(registry_answer(&output.stderr)),
        Err(error) => Err(error.to_string()),
    }
}

/// The installed K3s finds its binaries and its runtime's socket only if it is given their paths.
fn k3s(step: &Step<'_>, arguments: &[&str]) -> Command {
    let mut command = Command::new(step.binary());
    command.args(arguments).env("K3S_DATA_DIR", step.program_dir());
    let settings = step.data_dir().join("agent/etc/crictl.yaml");
    if settings.exists() {
        command.env("CRI_CONFIG_FILE", settings);
    }
    command
}
