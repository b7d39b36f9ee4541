//! `images`

use belay_facts::{Digest, Span};
use serde::{Deserialize, Serialize};

use crate::{Applies, Declaration, Idempotence, Op, Run, Shown};

/// K3s terminates the old pod of an add-on before it pulls the image for the new one, so the images must be on the node in advance.
pub(crate) const DECLARATION: Declaration = Declaration {
    title: "Pull add-on images",
    done: "Prepared the add-on images",
    applies: Applies::if_wanted(&[Run::Upgrade, Run::BinaryOnly, Run::Member]),
    precondition: "the disk stays below the level at which the kubelet deletes unused images, unless that is accepted",
    effect: "imports the release's air-gap archive, or pulls the images of its add-ons through the node's registries",
    proof: "the container runtime lists every image, except those that are recorded as left to the kubelet",
    undo: "none needed: it only adds images",
    idempotence: Idempotence::Repeat,
    deadline: "2 h; containerd itself ends a pull that makes no progress",
    lasts: |_| Span::seconds(2 * 60 * 60),
    request: |inputs| inputs.images.clone().map(Op::Images),
    shows: &[Shown::text("says", "{}")],
};

/// Asks the node to make these images available.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Images {
    /// Full names with tags.
    pub wanted: Vec<String>,
    /// If set, the bytes of the archive follow the request, terminated by an empty frame.
    pub archive: Option<ImageArchive>,
    /// The disk usage, in percent, at which the kubelet starts to delete unused images.
    pub deleted_at: u8,
    /// How many bytes the later steps of the run write to the disk.
    pub still_written: u64,
    /// The images in `wanted` whose pull is allowed to fail.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub optional: Vec<String>,
    /// Whether the user has accepted [`Images::FULL_DISK`]. If so and disk space is short, the step adds no images and does not fail.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub may_lack_room: bool,
}

impl Images {
    /// The rule that reports a disk so full that the kubelet deletes unused images.
    pub const FULL_DISK: &str = "belay-image-disk-full";
}

/// The air-gap archive of a release.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ImageArchive {
    /// Such as `k3s-airgap-images-amd64.tar.zst`.
    pub name: String,
    pub sha256: Digest,
    pub size: u64,
}

/// Evidence that the node has all images.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ImagesProof {
    /// The images that the node did not have before.
    pub added: Vec<String>,
    /// The images that the kubelet must pull after the stop.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub left: Vec<String>,
    /// A summary for users, such as `3 of 4 images pulled`.
    pub says: String,
}
