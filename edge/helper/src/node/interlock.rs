//! Protects the replacement of data and binary: the start interlock keeps K3s down, and the boot unit finishes an interrupted
//! replacement after a reboot.
//!
//! The interlock is a drop-in for the K3s unit. It asserts that the *marker file* in the data directory does not exist.

use std::fs;
use std::path::Path;

use belay_journal::durable;
use belay_wire::Fault;

use crate::facts::unit::daemon_reload;
use crate::files::fault::Attempt as _;
use crate::files::node_paths::NodePaths;
use crate::node::step::Step;

/// Installs this binary as the one that Belay's units start.
pub(crate) fn install_helper(places: &NodePaths) -> Result<(), Fault> {
    // A run that an older Belay began keeps its units.
    let has_legacy_units =
        [places.boot_unit(), places.lease_unit()].iter().any(|unit| starts_legacy_helper(places, unit));
    let legacy_result = if has_legacy_units { copy_helper(places, &places.legacy_helper()) } else { Ok(()) };
    copy_helper(places, &places.helper).and(legacy_result)
}

/// Whether an older Belay has written this unit.
pub(crate) fn starts_legacy_helper(places: &NodePaths, unit: &Path) -> bool {
    fs::read_to_string(unit).is_ok_and(|text| text.contains(&*places.legacy_helper().to_string_lossy()))
}

fn copy_helper(places: &NodePaths, to: &Path) -> Result<(), Fault> {
    if has_same_content(&places.own_exe, to) {
        return Ok(());
    }
    let what = || format!("the helper could not be installed at {}", to.display());
    let executable = fs::read(&places.own_exe).attempt(what)?;
    if let Some(dir) = to.parent() {
        durable::create_dir(dir, 0o755).attempt(what)?;
    }
    durable::replace(to, &executable, 0o755).attempt(what)
}

pub(crate) fn has_same_content(a: &Path, b: &Path) -> bool {
    let digest = |path| crate::files::digests::digest_file(path).ok();
    digest(a).is_some_and(|a| digest(b) == Some(a))
}

/// Writes the interlock and the boot unit if they differ, and makes systemd read them.
pub(crate) fn install_interlock(step: &Step<'_>) -> Result<(), Fault> {
    let places = step.places;
    let interlock = places.interlock(&step.target().unit);
    let boot_unit = places.boot_unit();
    let mut changed = false;
    for (path, text) in [(&interlock, interlock_text(step)), (&boot_unit, boot_unit_text(step))] {
        if unit_file_matches(path, &text) {
            continue;
        }
        let what = || format!("{} could not be written", path.display());
        if let Some(dir) = path.parent() {
            durable::create_dir(dir, 0o755).attempt(what)?;
        }
        durable::replace(path, text.as_bytes(), 0o644).attempt(what)?;
        changed = true;
    }
    let enable_link = places.boot_unit_wanted();
    if fs::read_link(&enable_link).ok().as_deref() != Some(boot_unit.as_path()) {
        let what = || format!("{} could not be enabled", boot_unit.display());
        if let Some(dir) = enable_link.parent() {
            durable::create_dir(dir, 0o755).attempt(what)?;
        }
        durable::replace_link(&enable_link, &boot_unit).attempt(what)?;
        changed = true;
    }
    // Reload even if nothing was written: an earlier process may have died between the file and the reload.
    if changed || step.run().fenced.is_none() {
        daemon_reload(places)?;
    }
    Ok(())
}

/// Ignores descriptions: earlier versions worded them differently, and a working unit must not be rewritten on a full disk.
pub(crate) fn unit_file_matches(path: &Path, text: &str) -> bool {
    let matters = |line: &&str| !line.starts_with("Description=");
    let is_same =
        |content: String| content.split_inclusive('\n').filter(matters).eq(text.split_inclusive('\n').filter(matters));
    fs::read_to_string(path).is_ok_and(is_same)
}

/// Uses `AssertPathExists`, not `ConditionPathExists`: systemd reports an unmet condition as success, and nobody would
/// see why K3s is down.
pub(crate) fn interlock_text(step: &Step<'_>) -> String {
    let marker = step.marker().to_string_lossy().replace('%', "%%");
    format!(
        "{header} removed when it ends. While the marker is there, files of K3s are being exchanged,\n\
         # and a server that starts in between would make an empty cluster. `belay resume` or a boot finishes it.\n\
         [Unit]\nAssertPathExists=!{marker}\nRequiresMountsFor={mounts}\n",
        header = unit_header(&step.mutation.run),
        mounts = mounts_of_data(step),
    )
}

pub(crate) fn boot_unit_text(step: &Step<'_>) -> String {
    let helper = step.places.helper.to_string_lossy();
    let binary = step.binary();
    let belay_dirs = [&step.places.state, binary.parent().unwrap_or(&binary)];
    let paths =
        format!("{} {}", belay_dirs.map(|path: &Path| quoted(&path.to_string_lossy())).join(" "), mounts_of_data(step));
    format!(
        "{header} removed when it ends.\n\
         [Unit]\nDescription=Belay: finish an interrupted rollback\nRequiresMountsFor={paths}\nBefore={unit}\n\n\
         [Service]\nType=oneshot\nExecStart={helper} recover\nTimeoutStartSec=1800\n\n\
         [Install]\nWantedBy=multi-user.target\n",
        header = unit_header(&step.mutation.run),
        unit = step.target().unit,
    )
}

/// The paths of K3s' data for `RequiresMountsFor`: an exchange needs the mounts of all of them.
pub(crate) fn mounts_of_data(step: &Step<'_>) -> String {
    let paths = [Some(step.data_dir()), step.relocated_dir()].into_iter().flatten();
    paths.map(|path| quoted(&path.to_string_lossy())).collect::<Vec<_>>().join(" ")
}

/// Do not change this text: Belay recognises the unit files of a run by this prefix, including those that an older Belay wrote.
pub(crate) fn unit_header(run: &str) -> String {
    format!("# Written by Belay for run {run};")
}

/// Quotes a path for a unit file.
pub(crate) fn quoted(path: &str) -> String {
    let path = path.replace('%', "%%");
    if path.contains([' ', '\t']) { format!("\"{path}\"") } else { path }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_unit_of_an_earlier_version_is_the_same_if_only_its_description_differs() {
        let file = tempfile::NamedTempFile::new().unwrap();
        fs::write(&file, "[Unit]\nDescription=Belay: finish an open way back\nBefore=k3s.service\n").unwrap();
        assert!(unit_file_matches(
            file.path(),
            "[Unit]\nDescription=Belay: finish an interrupted rollback\nBefore=k3s.service\n"
        ));
        assert!(!unit_file_matches(
            file.path(),
            "[Unit]\nDescription=Belay: finish an open way back\nBefore=k3s-agent.service\n"
        ));
    }
}
