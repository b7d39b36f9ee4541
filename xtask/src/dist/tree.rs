use std::fs::{self, File, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, SystemTime};

use super::build::Machine;
use super::{read, said, succeed};

/// The files and folders that users need on a machine without the repository.
const SHIPPED: [&str; 2] = ["ansible", "docs"];

/// What a release consists of besides its programs; some of it is made by `belay` itself.
pub(super) struct Pages {
    pub readme: Vec<u8>,
    pub licence: Vec<u8>,
    /// The files of `SHIPPED`, by their path in the repository: errors name it.
    pub shipped: Vec<(String, Vec<u8>)>,
    /// The hooks and the other scripts for a node, by their path in the repository.
    pub scripts: Vec<(String, Vec<u8>)>,
    /// The units of systemd among them.
    pub units: Vec<(String, Vec<u8>)>,
    /// Name and text of each page of section 1, by name.
    pub man: Vec<(String, Vec<u8>)>,
    /// Shell and script.
    pub completions: Vec<(&'static str, Vec<u8>)>,
}

/// The content of the packages for one machine.
pub(super) struct Tree<'a> {
    pub belay: Vec<u8>,
    /// Names and programs: `belay-helper` is for the machine itself, `belay-helper-arm64` and the like for others.
    pub helpers: Vec<(String, Vec<u8>)>,
    pub pages: &'a Pages,
}

/// One file of a package.
pub(super) struct Item {
    /// Inside the package, without a leading slash.
    pub path: String,
    pub mode: u32,
    pub content: Vec<u8>,
}

impl Item {
    pub(super) fn new(path: impl Into<String>, mode: u32, content: &[u8]) -> Self {
        Self { path: path.into(), mode, content: content.to_vec() }
    }
}

impl Pages {
    /// # Errors
    /// When a file is missing, or the built `belay` does not start here.
    pub(super) fn of(root: &Path, belay: &Path, machines: &[Machine]) -> Result<Self, String> {
        let pages = Scratch::new("man")?;
        succeed(Command::new(belay).arg("man").arg(&pages.0))?;
        let mut man = Vec::new();
        for entry in fs::read_dir(&pages.0).map_err(|error| format!("no man pages: {error}"))?.flatten() {
            man.push((entry.file_name().to_string_lossy().into_owned(), read(&entry.path())?));
        }
        man.sort();
        let script =
            |shell: &'static str| Ok((shell, said(Command::new(belay).args(["completion", shell]))?.into_bytes()));
        let mut shipped =
            vec![("THIRD-PARTY-LICENSES.txt".to_owned(), super::licences::text(root, machines)?.into_bytes())];
        for folder in SHIPPED {
            add_files(root, folder, &mut shipped)?;
        }
        shipped.sort();
        let mut for_nodes = Vec::new();
        add_files(root, "extras", &mut for_nodes)?;
        add_files(root, "hooks", &mut for_nodes)?;
        for_nodes.sort();
        let (scripts, units) = for_nodes.into_iter().partition(|(_, text)| text.starts_with(b"#!"));
        Ok(Self {
            readme: read(&root.join("README.md"))?,
            licence: read(&root.join("LICENSE"))?,
            shipped,
            scripts,
            units,
            man,
            completions: ["bash", "zsh", "fish"].into_iter().map(script).collect::<Result<_, String>>()?,
        })
    }
}

impl<'a> Tree<'a> {
    /// # Errors
    /// When a program cannot be read.
    pub(super) fn of(
        pages: &'a Pages,
        machine: Machine,
        belay: &Path,
        helpers: &[(Machine, PathBuf)],
    ) -> Result<Self, String> {
        let name = |of: Machine| match of == machine {
            true => "belay-helper".to_owned(),
            false => format!("belay-helper-{}", of.debian),
        };
        let helpers = helpers.iter().map(|(of, path)| Ok((name(*of), read(path)?))).collect::<Result<_, String>>()?;
        Ok(Self { belay: read(belay)?, helpers, pages })
    }
}

/// Adds all files below a folder of the repository, except hidden ones.
fn add_files(root: &Path, path: &str, files: &mut Vec<(String, Vec<u8>)>) -> Result<(), String> {
    if !root.join(path).is_dir() {
        files.push((path.to_owned(), read(&root.join(path))?));
        return Ok(());
    }
    let entries = fs::read_dir(root.join(path)).map_err(|error| format!("could not read {path}: {error}"))?;
    let mut visible = entries.flatten().filter(|entry| !entry.file_name().to_string_lossy().starts_with('.'));
    visible.try_for_each(|entry| add_files(root, &format!("{path}/{}", entry.file_name().display()), files))
}

/// Writes files below `dir`, every time and mode fixed.
pub(super) fn lay(dir: &Path, items: &[Item], epoch: u64) -> Result<(), String> {
    let time = SystemTime::UNIX_EPOCH + Duration::from_secs(epoch);
    let fail = |path: &Path, error: std::io::Error| format!("could not write {}: {error}", path.display());
    let mut dirs: Vec<PathBuf> = vec![dir.to_path_buf()];
    for item in items {
        let path = dir.join(&item.path);
        let parents = path.ancestors().skip(1).take_while(|parent| *parent != dir);
        dirs.extend(parents.map(Path::to_path_buf));
        fs::create_dir_all(path.parent().unwrap_or(dir)).map_err(|error| fail(&path, error))?;
        fs::write(&path, &item.content).map_err(|error| fail(&path, error))?;
        settle(&path, item.mode, time).map_err(|error| fail(&path, error))?;
    }
    for dir in dirs {
        settle(&dir, 0o755, time).map_err(|error| fail(&dir, error))?;
    }
    Ok(())
}

fn settle(path: &Path, mode: u32, time: SystemTime) -> std::io::Result<()> {
    fs::set_permissions(path, Permissions::from_mode(mode))?;
    File::open(path)?.set_modified(time)
}

/// A directory of this process, gone with it.
pub(super) struct Scratch(pub PathBuf);

impl Scratch {
    pub(super) fn new(name: &str) -> Result<Self, String> {
        let dir = std::env::temp_dir().join(format!("belay-dist-{}-{name}", std::process::id()));
        fs::create_dir_all(&dir).map_err(|error| format!("could not make {}: {error}", dir.display()))?;
        Ok(Self(dir))
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        // Left behind in the temporary directory if it cannot be taken away; nothing depends on it.
        let _ = fs::remove_dir_all(&self.0);
    }
}
