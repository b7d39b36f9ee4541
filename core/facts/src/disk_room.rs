use crate::DiskFacts;

/// K3s' kubelet evicts pods if less than one twentieth (5 %) of the disk is free (`pkg/daemons/agent` of K3s).
const EVICTS_BELOW: u64 = 20;

/// Returns the reason why `needed` bytes cannot be written safely to this disk while K3s runs; `None` if they can.
#[must_use]
pub fn why_no_room(disk: &DiskFacts, needed: u64) -> Option<String> {
    let free = disk.free;
    let reserve = disk.total / EVICTS_BELOW;
    let would_evict = free >= reserve && free.saturating_sub(needed) < reserve;
    (free < needed || would_evict).then(|| {
        let (free, needed) = (free / 1_000_000, needed / 1_000_000);
        format!("{free} MB are free, it needs {needed} MB, and K3s evicts pods if less than 5 % stay free")
    })
}
