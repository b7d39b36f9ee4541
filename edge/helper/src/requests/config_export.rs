//! Reads this node's configuration for `belay config export`. `belay_config::Export` hides the secrets here, so that neither
//! they nor the key of their digests leave the node.

use std::collections::BTreeSet;
use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use belay_config::{CommandLine, Export};
use belay_facts::unreadable_file;
use belay_wire::Fault;

use crate::exchange::packaged::{first_minor_with, is_of_every_version};
use crate::facts::discovery::Installation;
use crate::facts::launch::variables;
use crate::facts::registries::registries_file;
use crate::facts::unit::Unit;
use crate::facts::version::stated_version;
use crate::files::command::run_checked;
use crate::files::fault::{Attempt as _, refused};
use crate::files::node_paths::NodePaths;

pub(crate) fn config_export(places: &NodePaths) -> Result<String, Fault> {
    let found = Installation::find(places)?.ok_or_else(|| refused("no systemd unit on this node runs K3s"))?;
    let mut export = keyed_export(places)?;
    add_config(&mut export, &found)?;
    add_unit(&mut export, places, &found.unit)?;
    let registries = registries_file(places, Some(&found));
    if let Some(bytes) = read(&registries)? {
        export.add_registries(&registries.to_string_lossy(), &bytes);
    }
    add_manifests(&mut export, &found)?;
    Ok(export.text())
}

/// Uses the node password as the key: every node has one, only root can read it, and it survives upgrades and restores. So Belay need not
/// store a key.
fn keyed_export(places: &NodePaths) -> Result<Export, Fault> {
    let path = places.etc.join("rancher/node/password");
    Export::keyed_by(&read(&path)?.unwrap_or_default()).ok_or_else(|| Fault {
        hint: Some("restore the node password, or let K3s generate a new one: docs/manual/git.md#the-key".to_owned()),
        ..refused(format!("{} is missing or too short to be a safe key for digests", path.display()))
    })
}

fn add_config(export: &mut Export, found: &Installation) -> Result<(), Fault> {
    let config = found.config.unmasked();
    let is_only_unparsed = |why: &String| config.files.iter().any(|file| unreadable_file::path(why) == Some(file));
    if let Some(why) = config.unreadable.iter().find(|why| !is_only_unparsed(why)) {
        return Err(unreadable(why));
    }
    export.add_settings(config, &CommandLine::read(&found.unit.exec).unread);
    for file in &config.files {
        export.add_config_file(file, &read(Path::new(file))?.unwrap_or_default());
    }
    Ok(())
}

fn add_unit(export: &mut Export, places: &NodePaths, unit: &Unit) -> Result<(), Fault> {
    // systemd lists a new drop-in only after a reload, but it counts as drift as soon as it exists.
    let own = entries(&places.units.join(format!("{}.d", unit.name)))?;
    let own = own.into_iter().filter(|path| path.extension().is_some_and(|end| end == "conf"));
    let known = std::iter::once(&unit.fragment).chain(&unit.drop_ins).map(PathBuf::from);
    // Belay's interlock comes and goes with a run.
    let files: BTreeSet<PathBuf> = known.chain(own).filter(|path| *path != places.interlock(&unit.name)).collect();
    for path in files {
        export.add_unit_file(&path.to_string_lossy(), &String::from_utf8_lossy(&read(&path)?.unwrap_or_default()));
    }
    for path in &unit.environment_files {
        export.add_environment_file(path, &String::from_utf8_lossy(&read(Path::new(path))?.unwrap_or_default()));
    }
    export.add_variables(&variables(unit, &mut Vec::new()));
    Ok(())
}

fn add_manifests(export: &mut Export, found: &Installation) -> Result<(), Fault> {
    for dir in ["server/manifests", "agent/pod-manifests"] {
        let root = found.data_dir.join(dir);
        for path in files_below(&root, &[])? {
            let name = path.strip_prefix(&root).unwrap_or(&path).to_string_lossy();
            // K3s reads only these endings, but the kubelet starts a pod from any file.
            let is_read = [".yaml", ".yml", ".json", ".skip"].iter().any(|end| name.to_lowercase().ends_with(end));
            if dir != "server/manifests" || is_read && !is_packaged(&name, &found.unit)? {
                export.add_manifest(&format!("{dir}/{name}"), &read(&path)?.unwrap_or_default());
            }
        }
    }
    Ok(())
}

/// K3s writes such a manifest anew at each start, so an upgrade would look like drift.
fn is_packaged(name: &str, unit: &Unit) -> Result<bool, Fault> {
    let Some(first) = first_minor_with(name) else { return Ok(is_of_every_version(name)) };
    let binary = unit.program().unwrap_or("k3s");
    let mut command = Command::new(binary);
    let said =
        run_checked(command.arg("--version"), Duration::from_secs(30)).attempt(|| "K3s did not report its version")?;
    Ok(stated_version(&said.stdout).is_some_and(|version| version.minor >= first))
}

/// Follows links, because users link a clone of their repository there. `above` is used to detect cycles.
fn files_below(dir: &Path, above: &[&Path]) -> Result<Vec<PathBuf>, Fault> {
    let Some(real) = or_missing(fs::canonicalize(dir), dir)?.filter(|real| !above.contains(&real.as_path())) else {
        return Ok(Vec::new());
    };
    let mut files = Vec::new();
    for path in entries(dir)? {
        if path.is_dir() {
            files.extend(files_below(&path, &[above, &[real.as_path()]].concat())?);
        } else if path.is_file() {
            files.push(path);
        }
    }
    Ok(files)
}

/// What a directory holds, without the hidden files of editors and of Git.
fn entries(dir: &Path) -> Result<Vec<PathBuf>, Fault> {
    let all = or_missing(fs::read_dir(dir).and_then(Iterator::collect::<io::Result<Vec<_>>>), dir)?;
    let shown = all.into_iter().flatten().filter(|entry| !entry.file_name().to_string_lossy().starts_with('.'));
    Ok(shown.map(|entry| entry.path()).collect())
}

fn read(path: &Path) -> Result<Option<Vec<u8>>, Fault> {
    or_missing(fs::read(path), path)
}

/// Any error but a missing file ends the export, because a part that is left out would look like drift.
fn or_missing<T>(result: io::Result<T>, path: &Path) -> Result<Option<T>, Fault> {
    match result {
        Ok(read) => Ok(Some(read)),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(error) => Err(unreadable(&format!("{}: {error}", path.display()))),
    }
}

fn unreadable(why: &str) -> Fault {
    let hint = Some("fix or remove that file on the node, then run the same command again".to_owned());
    Fault { hint, ..refused(format!("the export could not read {why}")) }
}
