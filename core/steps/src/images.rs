//! `images`

use belay_facts::{Digest, Span};
use serde::{Deserialize, Serialize};

use crate::{Applies, Declaration, Idempotence, Op, Run, Shown};

/// K3s ends the old pod of an add-on before it pulls the image of the new one. So the images must be there before.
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
    request: |given| given.images.clone().map(Op::Images),
    shows: &[Shown::text("says", "{}")],
};

/// Asks the node to have these images.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Images {
    /// Full names with tags.
    pub wanted: Vec<String>,
    /// If there is one, its bytes follow the request, and an empty frame ends them.
    pub archive: Option<ImageArchive>,
    /// How full the disk is, in percent, when the kubelet begins to delete unused images.
    pub deleted_at: u8,
    /// How many bytes the later steps of the run write to the disk.
    pub still_written: u64,
    /// Those of `wanted` whose pull may fail.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub optional: Vec<String>,
    /// The user has accepted [`Images::FULL_DISK`]. Without room the step then brings nothing, and does not fail.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub may_lack_room: bool,
}

impl Images {
    /// The rule about a disk from which the kubelet deletes unused images.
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
    /// Those that the kubelet must pull after the stop.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub left: Vec<String>,
    /// The same for people: `3 of 4 images pulled`.
    pub says: String,
}
