//! Finds out from the files in a backup how its K3s was installed.

use std::fs;
use std::path::Path;

use crate::facts::discovery::{Installation, of_file, runs_k3s};
use crate::files::node_paths::NodePaths;

/// The unit and the configuration in a backup, read as if they were this machine's.
pub(crate) fn installation_in_backup(places: &NodePaths, backup: &Path) -> Option<Installation> {
    let files = backup.join("files");
    let below = |path: &Path| files.join(path.strip_prefix("/").unwrap_or(path));
    let dirs = std::iter::once(&places.units).chain(&places.vendor_units);
    let entries = dirs.flat_map(|dir| fs::read_dir(below(dir)).into_iter().flatten().flatten());
    let texts = entries.filter_map(|entry| Some((entry.path(), fs::read_to_string(entry.path()).ok()?)));
    let mut units: Vec<_> = texts.filter(|(_, text)| runs_k3s(text)).collect();
    units.sort_unstable();
    let (path, text) = units.into_iter().next()?;
    let places_in_backup = NodePaths { etc: below(&places.etc), ..places.clone() };
    Some(Installation::from_unit_file(&places_in_backup, of_file(&path, &text, &below)))
}
