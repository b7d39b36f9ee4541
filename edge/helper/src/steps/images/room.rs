//! Verifies that there is enough disk space to keep the new images. The kubelet deletes unused images when disk usage reaches its
//! threshold, and the new images are unused until K3s has restarted.

use belay_facts::{ErrorCode, ImageName};
use belay_steps::{ImageArchive, Images};
use belay_wire::{Fault, FaultKind};

use super::runtime::Stored;
use crate::facts::disk::disk_facts;
use crate::files::fault::{Attempt as _, fault};
use crate::node::step::Step;

const MEBIBYTE: u64 = 1024 * 1024;
/// The assumed size of an image if the node has no other version of it. K3s' largest image, klipper-helm, is slightly smaller.
const UNKNOWN_IMAGE: u64 = 80 * MEBIBYTE;
/// containerd keeps the compressed layers, and their files, which are about three times as large.
const ON_DISK: u64 = 4;

/// How many bytes the missing images will take, judged by the versions that the node has.
pub(super) fn estimate(missing: &[String], stored: &[Stored], archive: Option<&ImageArchive>) -> u64 {
    if let Some(archive) = archive {
        // The archive itself is also on that disk during the import.
        let is_compressed = !archive.name.ends_with(".tar");
        return archive.size.saturating_mul(if is_compressed { 2 * ON_DISK } else { 3 });
    }
    let size = |image: ImageName| {
        let versions = stored.iter().filter(|it| it.name.short() == image.short());
        versions.map(|it| it.size).max().unwrap_or(UNKNOWN_IMAGE).saturating_mul(ON_DISK)
    };
    missing.iter().filter_map(|image| ImageName::parse(image)).map(size).sum()
}

/// Fails if the disk of the images reaches the kubelet's limit with `more` bytes on it.
pub(super) fn ensure_room(step: &Step<'_>, more: u64, deleted_at: u8) -> Result<(), Fault> {
    let store = super::runtime::store(step).unwrap_or_else(|| step.data_dir().join("agent/containerd"));
    let disk =
        disk_facts(&store, false).attempt(|| format!("the disk usage of {} could not be read", store.display()))?;
    let Some(lacking) = lacking(disk.total, disk.free, more, deleted_at) else { return Ok(()) };
    let message = format!(
        "not enough disk space for the new images: the disk of {} would be {deleted_at} % full, and the kubelet would \
         delete them again",
        disk.path
    );
    let hint = format!(
        "free {} MiB on that disk, for example with: k3s crictl rmi --prune. Or let the node pull them after K3s \
         restarts: --accept '{}=REASON@DATE'",
        lacking.div_ceil(MEBIBYTE),
        Images::FULL_DISK
    );
    Err(fault(FaultKind::Refused, message).with_code(ErrorCode::DiskFull).with_hint(hint))
}

/// How many bytes must be freed. The kubelet rounds free space down to a whole percentage, and a threshold of 100 disables deletion.
fn lacking(total: u64, free: u64, new_bytes: u64, threshold_percent: u8) -> Option<u64> {
    let required_free =
        if threshold_percent >= 100 { 0 } else { total.div_ceil(100) * u64::from(101 - threshold_percent) };
    required_free.saturating_add(new_bytes).checked_sub(free).filter(|lacking| *lacking > 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_disk_must_stay_below_the_limit_as_the_kubelet_rounds_it() {
        assert_eq!(lacking(1000, 260, 100, 85), None, "84 % full afterwards");
        assert_eq!(lacking(1000, 259, 100, 85), Some(1), "84.1 % count as 85");
        assert_eq!(lacking(1000, 100, 0, 85), Some(60));
        assert_eq!(lacking(1000, 100, 100, 100), None);
        assert_eq!(lacking(1000, 100, 101, 100), Some(1));
    }

    #[test]
    fn a_new_image_is_as_large_as_the_version_that_the_node_has() {
        let stored = [Stored { name: ImageName::parse("rancher/dns:1").unwrap(), size: 20 }];
        let missing = ["docker.io/rancher/dns:2".to_owned(), "docker.io/rancher/helm:2".to_owned()];
        assert_eq!(estimate(&missing, &stored, None), 80 + 320 * MEBIBYTE);
    }
}
