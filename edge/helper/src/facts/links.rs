//! The links `data/current`, `data/previous` and `data/cni/*`, which name the extracted version.
//!
//! K3s updates them only when it extracts (`extract` in `cmd/k3s/main.go` of K3s), so after the binary is replaced, they would still point
//! to the other version. Belay updates them as K3s would have done during an extraction.

use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::{fs, io};

use belay_facts::DataLink;
use belay_journal::durable;
use belay_wire::Fault;

use crate::facts::process::is_hash;
use crate::files::fault::Attempt as _;
use crate::files::optional::if_exists;

/// The link to the binary that implements all of K3s' CNI plugins. Without it, K3s takes the plugins from its own `bin`.
const CNI_BINARY: &str = "cni/cni";

/// Links, with the first error that may have hidden one. An upgrade needs all links. A rollback continues with the readable
/// ones, because it must work on a damaged node.
#[derive(Default)]
pub(crate) struct Links {
    /// Sorted by name. The names are relative to `data/`.
    pub readable: Vec<DataLink>,
    first_error: Option<Fault>,
}

impl Links {
    /// The links that exist now.
    pub(crate) fn existing(data_dir: &Path) -> Self {
        let data = data_dir.join("data");
        let mut links = Self::default();
        // Earlier releases of K3s have no such directory.
        let plugins = if_exists(file_names(&data.join("cni"))).map(Option::unwrap_or_default);
        let plugins = links.or_note_error(plugins, &data.join("cni"));
        // Skip the temporary link that a killed process leaves behind.
        let plugins = plugins.iter().filter(|name| !durable::is_temporary(name)).map(|name| format!("cni/{name}"));
        for name in plugins.chain(["current".to_owned(), "previous".to_owned()]) {
            let path = data.join(&name);
            if let Some(target) = links.or_note_error(link_target(&path), &path) {
                links.readable.push(DataLink { name, target });
            }
        }
        links.readable.sort_unstable();
        links
    }

    /// The links as K3s would leave `before` after extracting the version in `data/<hash>`.
    pub(crate) fn after_extraction(data_dir: &Path, hash: &str, before: &[DataLink]) -> Self {
        let target_of = |name: &str| before.iter().find(|link| link.name == name).map(|link| link.target.clone());
        let mut links = Self::default();
        for link in before.iter().filter(|link| link.name.starts_with("cni/")) {
            links.readable.push(DataLink { name: link.name.clone(), target: with_hash(&link.target, hash) });
        }
        if let Some(cni_binary) = target_of(CNI_BINARY) {
            links.add_new_plugins(&data_dir.join("data"), hash, &with_hash(&cni_binary, hash));
        }
        let target = data_dir.join("data").join(hash).to_string_lossy().into_owned();
        let previous = match target_of("current") {
            // `current` names this version already, and then K3s does not touch `previous` either.
            Some(current) if current == target => target_of("previous"),
            current => current,
        };
        links.readable.push(DataLink { name: "current".into(), target });
        links.readable.extend(previous.map(|target| DataLink { name: "previous".into(), target }));
        links.readable.sort_unstable();
        links
    }

    pub(crate) fn all(self) -> Result<Vec<DataLink>, Fault> {
        self.first_error.map_or(Ok(self.readable), Err)
    }

    /// Adds links for the CNI plugins that this version adds. Like K3s, Belay keeps a user's own file of the same name.
    fn add_new_plugins(&mut self, data: &Path, hash: &str, cni_binary: &str) {
        let bin = data.join(hash).join("bin");
        for file in self.or_note_error(file_names(&bin), &bin) {
            let name = format!("cni/{file}");
            let is_plugin =
                self.or_note_error(link_target(&bin.join(&file)), &bin).is_some_and(|target| target == "cni");
            if !is_plugin || self.readable.iter().any(|link| link.name == name) {
                continue;
            }
            let path = data.join(&name);
            if self.or_note_error(is_absent_or_link_to(&path, cni_binary), &path) {
                self.readable.push(DataLink { name, target: cni_binary.to_owned() });
            }
        }
    }

    fn or_note_error<T: Default>(&mut self, read: io::Result<T>, path: &Path) -> T {
        read.attempt(|| format!("{} could not be read", path.display())).unwrap_or_else(|fault| {
            self.first_error.get_or_insert(fault);
            T::default()
        })
    }
}

/// The existing links that can be read.
#[must_use]
pub fn data_links(data_dir: &Path) -> Vec<DataLink> {
    Links::existing(data_dir).readable
}

fn file_names(dir: &Path) -> io::Result<Vec<String>> {
    fs::read_dir(dir)?.map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned())).collect()
}

/// `None` if the path does not exist or is not a link.
fn link_target(path: &Path) -> io::Result<Option<String>> {
    match fs::read_link(path) {
        Ok(target) => Ok(Some(target.to_string_lossy().into_owned())),
        Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::InvalidInput) => Ok(None),
        Err(error) => Err(error),
    }
}

/// An interrupted attempt may have created the link already.
fn is_absent_or_link_to(path: &Path, target: &str) -> io::Result<bool> {
    Ok(if_exists(path.symlink_metadata())?.is_none() || link_target(path)?.is_some_and(|found| found == target))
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

/// The links that a rollback can set. If `data/cni` is damaged, it leaves out the plugins: K3s then takes them from its own `bin`.
pub(crate) fn restorable_links(data_dir: &Path, wanted: &[DataLink]) -> Vec<DataLink> {
    let is_damaged = file_names(&data_dir.join("data/cni")).is_err_and(|error| error.kind() != io::ErrorKind::NotFound);
    wanted.iter().filter(|link| !(is_damaged && link.name.starts_with("cni/"))).cloned().collect()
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
    // A rollback also restores the links of plugins if their directory is lost.
    let cni = data.join("cni");
    if moved.iter().any(|(path, _)| path.starts_with(&cni)) {
        durable::create_dir(&cni, 0o755).attempt(|| format!("{} could not be created", cni.display()))?;
    }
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

    fn links_for(data_dir: &Path, hash: &str, before: &[DataLink]) -> Vec<DataLink> {
        Links::after_extraction(data_dir, hash, before).all().unwrap()
    }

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
