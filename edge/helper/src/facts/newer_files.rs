//! Finds configuration files that have changed since K3s started.

use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::time::Duration;

use rustix::time::{ClockId, clock_gettime};

use crate::facts::discovery::Installation;
use crate::facts::unit_edits::is_written_by_a_program;
use crate::files::clock::Now;
use crate::files::node_paths::NodePaths;

/// Files written within this time after the start do not count: K3s reads its files shortly after it starts, and file timestamps differ
/// slightly from systemd's clock.
const MARGIN: Duration = Duration::from_secs(2);

/// Files that were written after the unit's last start began. Because of them, the next start may differ from the last
/// one.
///
/// Three changes are not detected: a removed file, a file whose timestamp was set back, and a change to the unit itself or its environment
/// files. install.sh rewrites the latter each time, and restarts K3s only if their content differs (`service_enable_and_start`), so the
/// field `unit` only tells whether any of them is newer.
#[derive(Default)]
pub(crate) struct NewerFiles {
    /// Newer files of K3s itself: `config.yaml`, its drop-ins, `registries.yaml`. `None` if the unit is not active.
    pub config: Option<Vec<String>>,
    /// Newer drop-ins that an administrator added to the unit. Empty if the unit is not active, `None` if the time of
    /// its start is not known.
    pub drop_ins: Option<Vec<String>>,
    /// Whether the unit's own file or an environment file is newer. This alone means little, see above.
    pub unit: Option<bool>,
}

impl NewerFiles {
    pub(crate) fn find(places: &NodePaths, found: &Installation) -> Self {
        let Some(after) = last_start(places, found) else {
            return Self { drop_ins: found.unit.began.is_none().then(Vec::new), ..Self::default() };
        };
        let mut config = found.config.files().to_vec();
        config.push(match found.config.last("private-registry").filter(|path| !path.is_empty()) {
            Some(named) => named.to_owned(),
            None => places.etc.join("rancher/k3s/registries.yaml").to_string_lossy().into_owned(),
        });
        config.retain(|path| is_newer(path, after));
        let mut drop_ins = found.unit.drop_ins.clone();
        // Skip files that a package installed, because their timestamp is that of the package's build.
        drop_ins.retain(|path| {
            let own = Path::new(path).starts_with(&places.etc) || Path::new(path).starts_with(&places.run);
            own && !is_written_by_a_program(path) && is_newer(path, after)
        });
        let mut own = std::iter::once(&found.unit.fragment).chain(&found.unit.environment_files);
        let unit = own.any(|path| is_newer(path, after));
        Self { config: Some(config), drop_ins: Some(drop_ins), unit: Some(unit) }
    }
}

/// The time of the last start, plus the margin. After a suspend this is later than the real start.
fn last_start(places: &NodePaths, found: &Installation) -> Option<Duration> {
    by_wall_clock(places, found.unit.began?).map(|at| at + MARGIN)
}

/// A time of the monotonic clock as time since 1970.
pub(crate) fn by_wall_clock(places: &NodePaths, monotonic: Duration) -> Option<Duration> {
    let elapsed = clock_gettime(ClockId::Monotonic);
    let elapsed = Duration::new(u64::try_from(elapsed.tv_sec).ok()?, u32::try_from(elapsed.tv_nsec).ok()?);
    start_by_wall_clock(&Now::read(places), elapsed, monotonic)
}

/// Compares whole seconds, because some file systems store nothing finer.
fn is_newer(path: &str, than: Duration) -> bool {
    let written = fs::metadata(path).ok().and_then(|meta| u64::try_from(meta.mtime()).ok());
    written.is_some_and(|at| Duration::from_secs(at) > than)
}

/// Converts the start to time since 1970, by the present wall clock. `began` and `elapsed` are times of the same clock.
fn start_by_wall_clock(now: &Now, elapsed: Duration, began: Duration) -> Option<Duration> {
    Duration::from_millis(now.wall).checked_sub(elapsed.checked_sub(began)?)
}

#[cfg(test)]
mod tests {
    use belay_facts::Span;

    use super::*;

    #[test]
    fn the_start_is_converted_to_the_present_wall_clock() {
        let now = Now { wall: 1_795_000_000_000, uptime: Span::ZERO, boot_id: String::new() };
        let (elapsed, at) = (Duration::from_secs(1000), Duration::from_secs(400));
        assert_eq!(start_by_wall_clock(&now, elapsed, at), Some(Duration::from_secs(1_795_000_000 - 600)));
        assert_eq!(start_by_wall_clock(&now, at, elapsed), None, "two clocks");
    }

    #[test]
    fn only_what_was_written_later_is_newer() {
        let dir = tempfile::tempdir().unwrap();
        let file = |name: &str, at: u64| {
            let path = dir.path().join(name);
            let file = fs::File::create(&path).unwrap();
            file.set_modified(std::time::UNIX_EPOCH + Duration::from_secs(at)).unwrap();
            path
        };
        for (name, at, newer) in [("old", 999, false), ("same", 1000, false), ("new", 1001, true)] {
            assert_eq!(is_newer(&file(name, at).to_string_lossy(), Duration::from_secs(1000)), newer, "{name}");
        }
        assert!(!is_newer("/none", Duration::ZERO));
    }
}
