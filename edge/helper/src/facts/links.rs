//! The links `data/current`, `data/previous` and `data/cni/*`, which name the extracted version.
//!
//! K3s updates them only when it extracts (`extract` in `cmd/k3s/main.go` of K3s), so after the binary is replaced, they would still point
//! to the other version. Belay updates them as K3s would have done during an extraction.

use std::ffi::OsStr;
use std::fs;
use std::path::{Path, PathBuf};

use belay_facts::DataLink;
use belay_journal::durable;
use belay_wire::Fault;

use crate::facts::process::is_hash;
use crate::files::fault::Attempt as _;

/// The link to the binary that implements all of K3s' CNI plugins. Without it, K3s takes the plugins from its own `bin`.
const CNI_BINARY: &str = "cni/cni";

/// The existing links, sorted by name. The names are relative to `data/`.
#[must_use]
pub fn data_links(data_dir: &Path) -> Vec<DataLink> {
    let data = data_dir.join("data");
    let cni = fs::read_dir(data.join("cni")).into_iter().flatten().flatten();
    let names = cni.map(|entry| entry.file_name().to_string_lossy().into_owned());
    // Skip the temporary link that a killed process leaves behind.
    let names = names.filter(|name| !durable::is_temporary(name)).map(|name| format!("cni/{name}"));
    let names = names.chain(["current".to_owned(), "previous".to_owned()]);
    let mut links: Vec<DataLink> = names
        .filter_map(|name| {
            let target = fs::read_link(data.join(&name)).ok()?.to_string_lossy().into_owned();
            Some(DataLink { name, target })
        })
        .collect();
    links.sort_unstable();
    links
}

/// The links as K3s would leave them after extracting the version in `data/<hash>`.
#[must_use]
pub fn links_for(data_dir: &Path, hash: &str, now: &[DataLink]) -> Vec<DataLink> {
    let target = data_dir.join("data").join(hash).to_string_lossy().into_owned();
    let current = now.iter().find(|link| link.name == "current").map(|link| link.target.clone());
    let mut links: Vec<DataLink> = now
        .iter()
        .filter(|link| link.name.starts_with("cni/"))
        .map(|link| DataLink { name: link.name.clone(), target: with_hash(&link.target, hash) })
        .collect();
    links.extend(new_plugin_links(data_dir, hash, now));
    let previous = match current {
        // `current` names this version already, and then K3s does not touch `previous` either.
        Some(current) if current == target => now.iter().find(|link| link.name == "previous").map(|l| l.target.clone()),
        current => current,
    };
    links.push(DataLink { name: "current".into(), target });
    links.extend(previous.map(|target| DataLink { name: "previous".into(), target }));
    links.sort_unstable();
    links
}

/// Links for the CNI plugins that this version adds. Like K3s, Belay keeps a user's own file of the same name.
fn new_plugin_links(data_dir: &Path, hash: &str, now: &[DataLink]) -> Vec<DataLink> {
    let Some(binary) = now.iter().find(|link| link.name == CNI_BINARY) else { return Vec::new() };
    let data = data_dir.join("data");
    let entries = fs::read_dir(data.join(hash).join("bin")).into_iter().flatten().flatten();
    entries
        .filter(|entry| fs::read_link(entry.path()).is_ok_and(|target| target == Path::new("cni")))
        .map(|entry| format!("cni/{}", entry.file_name().to_string_lossy()))
        .filter(|name| now.iter().all(|link| link.name != *name))
        .map(|name| DataLink { name, target: with_hash(&binary.target, hash) })
        // An interrupted attempt may have created the link already.
        .filter(|link| match fs::read_link(data.join(&link.name)) {
            Ok(target) => target == Path::new(&link.target),
            Err(error) => error.kind() == std::io::ErrorKind::NotFound,
        })
        .collect()
}

/// Whether an upgrade has added this link, so that it must go when `wanted` is restored. The links of users stay.
fn is_obsolete(link: &DataLink, wanted: &[DataLink]) -> bool {
    let is_plugin_of_other_version = wanted.iter().any(|binary| {
        binary.name == CNI_BINARY
            && binary.target != link.target
            && with_hash(&binary.target, "") == with_hash(&link.target, "")
    });
    wanted.iter().all(|it| it.name != link.name) && (link.name == "previous" || is_plugin_of_other_version)
}

/// Whether [`set_links`] has nothing left to do.
pub(crate) fn are_links_set(data_dir: &Path, wanted: &[DataLink]) -> bool {
    let now = data_links(data_dir);
    wanted.iter().all(|link| now.contains(link)) && !now.iter().any(|link| is_obsolete(link, wanted))
}

/// Moves the links to their targets, each one atomically, and makes all of them durable. Does not touch a correct link.
pub(crate) fn set_links(data_dir: &Path, links: &[DataLink]) -> Result<(), Fault> {
    let data = data_dir.join("data");
    let mut names = links.iter().map(|link| link.name.as_str()).chain(["previous"]);
    names
        .try_for_each(|name| durable::remove_temporary(&data.join(name)))
        .attempt(|| format!("{} could not be cleaned up", data.display()))?;
    // A killed upgrade may have left the temporary link of a plugin that `links` lacks.
    for entry in fs::read_dir(data.join("cni")).into_iter().flatten().flatten() {
        if durable::is_temporary(&entry.file_name().to_string_lossy()) {
            durable::remove(&entry.path()).attempt(|| format!("{} could not be removed", entry.path().display()))?;
        }
    }
    let differs = |link: &&DataLink| {
        fs::read_link(data.join(&link.name)).ok().as_deref().map(Path::as_os_str) != Some(OsStr::new(&link.target))
    };
    let moved: Vec<(PathBuf, &Path)> =
        links.iter().filter(differs).map(|link| (data.join(&link.name), Path::new(&link.target))).collect();
    durable::replace_links(&moved).attempt(|| format!("the links in {} could not be updated", data.display()))?;
    for link in data_links(data_dir).iter().filter(|link| is_obsolete(link, links)) {
        durable::remove(&data.join(&link.name)).attempt(|| format!("data/{} could not be removed", link.name))?;
    }
    Ok(())
}

/// Replaces the hash in a path such as `…/data/<hash>/bin/cni`.
fn with_hash(target: &str, hash: &str) -> String {
    target.split('/').map(|part| if is_hash(part) { hash } else { part }).collect::<Vec<_>>().join("/")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn links_go_forward_and_back_as_an_extracting_start_moves_them() {
        let dir = tempfile::tempdir().unwrap();
        let data = dir.path().join("data");
        let (old, new) = ("a".repeat(64), "b".repeat(64));
        fs::create_dir_all(data.join("cni")).unwrap();
        std::os::unix::fs::symlink(data.join(&old), data.join("current")).unwrap();
        std::os::unix::fs::symlink(data.join(&old).join("bin/cni"), data.join("cni/bridge")).unwrap();
        let before = data_links(dir.path());
        assert_eq!(before.len(), 2);
        for _again in 0..2 {
            set_links(dir.path(), &links_for(dir.path(), &new, &data_links(dir.path()))).unwrap();
            let at = |name: &str| fs::read_link(data.join(name)).unwrap();
            assert_eq!(at("current"), data.join(&new));
            assert_eq!(at("previous"), data.join(&old));
            assert_eq!(at("cni/bridge"), data.join(&new).join("bin/cni"));
        }
        set_links(dir.path(), &before).unwrap();
        assert_eq!(data_links(dir.path()), before);
    }

    #[test]
    fn a_new_cni_plugin_gets_a_link_that_a_rollback_removes() {
        use std::os::unix::fs::symlink;
        let dir = tempfile::tempdir().unwrap();
        let data = dir.path().join("data");
        let (old, new) = ("a".repeat(64), "b".repeat(64));
        let bin = data.join(&new).join("bin");
        fs::create_dir_all(data.join("cni")).unwrap();
        fs::create_dir_all(&bin).unwrap();
        symlink(data.join(&old), data.join("current")).unwrap();
        symlink(data.join(&old).join("bin/cni"), data.join("cni/cni")).unwrap();
        for (name, target) in [("bandwidth", "cni"), ("portmap", "cni"), ("kubectl", "k3s")] {
            symlink(target, bin.join(name)).unwrap();
        }
        fs::write(data.join("cni/portmap"), "the user's build").unwrap();
        let before = data_links(dir.path());
        for _again in 0..2 {
            set_links(dir.path(), &links_for(dir.path(), &new, &before)).unwrap();
            assert_eq!(fs::read_link(data.join("cni/bandwidth")).ok(), Some(bin.join("cni")));
            assert_eq!(data_links(dir.path()), links_for(dir.path(), &new, &before));
            assert!(!data.join("cni/kubectl").is_symlink());
        }
        symlink("/opt/multus", data.join("cni/multus")).unwrap();
        symlink(bin.join("cni"), data.join("cni/.bandwidth.belay-new")).unwrap();
        assert!(!are_links_set(dir.path(), &before));
        set_links(dir.path(), &before).unwrap();
        assert!(
            are_links_set(dir.path(), &before),
            "a link that a user adds during the run must not fail the rollback"
        );
        let mut left = Vec::from_iter(fs::read_dir(data.join("cni")).unwrap().map(|it| it.unwrap().file_name()));
        left.sort();
        assert_eq!(left, ["cni", "multus", "portmap"]);
        assert_eq!(fs::read_to_string(data.join("cni/portmap")).unwrap(), "the user's build");
    }

    /// Regression, found by `./dev crash`: a kill between the creation of a temporary link and its rename left the link
    /// behind, and the way back never removed it.
    #[test]
    fn a_temporary_link_of_a_killed_process_is_ignored_and_removed() {
        let dir = tempfile::tempdir().unwrap();
        let data = dir.path().join("data");
        fs::create_dir_all(data.join("cni")).unwrap();
        let link = |name: &str| std::os::unix::fs::symlink(data.join("a".repeat(64)), data.join(name)).unwrap();
        ["current", "cni/bridge"].into_iter().for_each(link);
        let before = data_links(dir.path());
        [".previous.belay-new", ".current.belay-new", "cni/.bridge.belay-new"].into_iter().for_each(link);
        assert_eq!(data_links(dir.path()), before);
        set_links(dir.path(), &before).unwrap();
        assert_eq!((fs::read_dir(&data).unwrap().count(), fs::read_dir(data.join("cni")).unwrap().count()), (2, 1));
    }
}
