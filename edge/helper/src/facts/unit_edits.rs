//! Distinguishes an edit of the K3s unit from systemd's machine-wide reload flag.
//!
//! After any unit is enabled or disabled without a reload, newer versions of systemd report that every unit needs a reload
//! (`unit_need_daemon_reload` in its `src/core/unit.c`).

use std::fs;
use std::path::Path;
use std::time::{Duration, UNIX_EPOCH};

use belay_wire::INTERLOCK;

use crate::facts::newer_files::by_wall_clock;
use crate::facts::unit::{Unit, units_loaded_at};
use crate::files::node_paths::NodePaths;

/// A unit without a file, which nobody can have edited.
const UNCHANGED_UNIT: &str = "-.slice";
/// The wall clock is read in whole milliseconds.
const MARGIN: Duration = Duration::from_millis(10);

/// Whether the files of the unit differ from what systemd has read.
pub(crate) fn has_unread_edit(places: &NodePaths, unit: &Unit) -> bool {
    if !unit.needs_reload || !Unit::show(places, UNCHANGED_UNIT).is_ok_and(|other| other.needs_reload) {
        return unit.needs_reload;
    }
    let loaded = units_loaded_at(places).or(unit.began).and_then(|at| by_wall_clock(places, at));
    loaded.is_none_or(|loaded| is_edited_after(places, unit, loaded + MARGIN))
}

fn is_edited_after(places: &NodePaths, unit: &Unit, loaded: Duration) -> bool {
    let is_newer_or_gone =
        |path: &String| !fs::metadata(path).and_then(|it| it.modified()).is_ok_and(|at| at <= UNIX_EPOCH + loaded);
    let mut loaded_files =
        std::iter::once(&unit.fragment).chain(&unit.drop_ins).filter(|path| !is_written_by_a_program(path));
    let dirs =
        std::iter::once(&places.units).chain(&places.vendor_units).map(|dir| dir.join(format!("{}.d", unit.name)));
    let mut drop_in_names = dirs
        .flat_map(|dir| fs::read_dir(dir).into_iter().flatten().flatten())
        .filter_map(|it| it.file_name().into_string().ok());
    let is_added = |name: String| {
        let counts = name.ends_with(".conf") && !name.starts_with('.') && name != INTERLOCK;
        counts && !unit.drop_ins.iter().any(|path| Path::new(path).ends_with(&name))
    };
    loaded_files.any(is_newer_or_gone) || drop_in_names.any(is_added)
}

/// Generators, including LXC's, rewrite their files at each reload, and `systemctl set-property` takes effect immediately.
pub(crate) fn is_written_by_a_program(path: &str) -> bool {
    [INTERLOCK, "/zzz-lxc-service.conf", "/run/systemd/generator", "/system.control/"]
        .iter()
        .any(|part| path.contains(part))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_file_of_this_unit_that_is_newer_added_or_gone_is_an_edit() {
        let root = tempfile::tempdir().unwrap();
        let places = NodePaths::under(root.path());
        let write = |name: &str, second| {
            let path = places.units.join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::File::create(&path).unwrap().set_modified(UNIX_EPOCH + Duration::from_secs(second)).unwrap();
            path.to_str().unwrap().to_owned()
        };
        let drop_ins = vec![write("k3s.service.d/proxy.conf", 20), write("service.d/zzz-lxc-service.conf", 99)];
        let unit = Unit { name: "k3s.service".into(), fragment: write("k3s.service", 10), drop_ins, ..Unit::default() };
        let is_edited = |loaded| is_edited_after(&places, &unit, Duration::from_secs(loaded));
        write("fstrim.timer", 99);
        write("k3s.service.d/proxy.conf.bak", 99);
        assert_eq!([5, 15, 25].map(is_edited), [true, true, false]);
        let added = write("k3s.service.d/copied-with-its-time.conf", 1);
        assert!(is_edited(25));
        fs::remove_file(added).unwrap();
        fs::remove_file(&unit.drop_ins[0]).unwrap();
        assert!(is_edited(25));
    }
}
