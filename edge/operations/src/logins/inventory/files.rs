//! Finds the files of an inventory as Ansible does, and reads them.

use std::collections::BTreeSet;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use belay_facts::ErrorCode;
use belay_user_yaml::{LineError, Tree, read_tree_like_ansible};

use super::groups::Groups;
use super::login::VAULT;
use super::{FORM, ini, yaml};
use crate::error::Error;
use crate::given_file::read_given;

/// What Ansible ignores in an inventory directory.
const NO_INVENTORY: [&str; 15] = [
    "group_vars",
    "host_vars",
    "vars_plugins",
    "~",
    ".pyc",
    ".pyo",
    ".swp",
    ".bak",
    ".rpm",
    ".md",
    ".txt",
    ".rst",
    ".orig",
    ".cfg",
    ".retry",
];
/// The extensions of a variables file. The first one that exists is used.
const ENDINGS: [&str; 4] = ["", ".yml", ".yaml", ".json"];
/// Part of the name of a file that the plugin `community.sops` reads.
const SOPS: &str = ".sops.";
/// Symbolic links can form a cycle.
const MAX_DEPTH: usize = 8;

#[derive(Default)]
struct Reader {
    groups: Groups,
    only_for_ansible: Vec<String>,
}

/// Returns the groups, and a clause about each file that only Ansible can read.
pub fn read(path: &Path, here: &Path) -> Result<(Groups, Vec<String>), Error> {
    let mut reader = Reader::default();
    for file in files_below(path, 0, &|name| !NO_INVENTORY.iter().any(|end| name.ends_with(end))) {
        reader.read_inventory(&file)?;
    }
    let folder = if path.is_dir() { path } else { path.parent().unwrap_or(path) };
    reader.read_variables(&folder.join("group_vars"), true)?;
    reader.read_variables(&folder.join("host_vars"), false)?;
    for of_playbooks in ["group_vars", "host_vars"].map(|name| here.join(name)) {
        let of_inventory = of_playbooks.file_name().and_then(|name| folder.join(name).canonicalize().ok());
        if of_playbooks.canonicalize().is_ok_and(|it| Some(it) != of_inventory) {
            reader.only_for_ansible.push(format!("{} is not beside the inventory", of_playbooks.display()));
        }
    }
    Ok((reader.groups, reader.only_for_ansible))
}

impl Reader {
    fn read_inventory(&mut self, file: &Path) -> Result<(), Error> {
        let Some(text) = self.plain_text(file)? else { return Ok(()) };
        if text.starts_with("#!") && file.metadata().is_ok_and(|meta| meta.permissions().mode() & 0o111 != 0) {
            self.only_for_ansible.push(format!("{} is an inventory script", file.display()));
            return Ok(());
        }
        if !is_yaml(&text) {
            return ini::read(&text, &mut self.groups).map_err(in_file(file));
        }
        let root = read_tree_like_ansible(&text).map_err(in_file(file))?;
        if root.get("plugin").and_then(Tree::text).is_some() {
            self.only_for_ansible.push(format!("{} is for a plugin", file.display()));
            return Ok(());
        }
        yaml::read(&root, &mut self.groups).map_err(in_file(file))
    }

    fn read_variables(&mut self, folder: &Path, is_group: bool) -> Result<(), Error> {
        let entries: BTreeSet<String> = names_in(folder).into_iter().collect();
        let owners: BTreeSet<&str> =
            entries.iter().flat_map(|entry| ENDINGS.iter().filter_map(|ending| entry.strip_suffix(ending))).collect();
        let of_sops = entries.iter().filter(|entry| entry.contains(SOPS));
        self.only_for_ansible.extend(of_sops.map(|entry| format!("{} is encrypted", folder.join(entry).display())));
        for owner in owners {
            let entry = ENDINGS.iter().map(|ending| format!("{owner}{ending}")).find(|entry| entries.contains(entry));
            let Some(entry) = entry.filter(|_| self.groups.settings_of(is_group, owner).is_some()) else { continue };
            let has_variables = |name: &str| {
                !name.ends_with('~')
                    && name.rfind('.').and_then(|at| name.get(at..)).is_none_or(|end| ENDINGS.contains(&end))
            };
            for file in files_below(&folder.join(entry), 0, &has_variables) {
                let Some(text) = self.plain_text(&file)? else { continue };
                // Such a file contains much more than logins, and Ansible may be able to parse it even if Belay cannot.
                let variables = match read_tree_like_ansible(&text) {
                    Ok(tree) => yaml::read_variables(&tree),
                    Err(error) => {
                        self.only_for_ansible.push(format!("{}: {error}", file.display()));
                        continue;
                    }
                };
                if let Some(settings) = self.groups.settings_of(is_group, owner) {
                    settings.in_files.extend(variables);
                }
            }
        }
        Ok(())
    }

    /// The text of a file; `None` if it is encrypted.
    fn plain_text(&mut self, file: &Path) -> Result<Option<String>, Error> {
        let text = read_given(file, "the inventory", FORM)?;
        if text.starts_with(VAULT) || file.file_name().is_some_and(|name| name.to_string_lossy().contains(SOPS)) {
            self.only_for_ansible.push(format!("{} is encrypted", file.display()));
            return Ok(None);
        }
        Ok(Some(text))
    }
}

fn in_file(file: &Path) -> impl Fn(LineError) -> Error {
    move |error| Error::refused(ErrorCode::InvalidInput, error).with_file(file).with_hint(FORM)
}

/// The file itself, or the wanted files below a folder, in the order of their names.
fn files_below(path: &Path, depth: usize, is_wanted: &dyn Fn(&str) -> bool) -> Vec<PathBuf> {
    if !path.is_dir() {
        return vec![path.to_owned()];
    }
    let names = names_in(path).into_iter().filter(|name| depth < MAX_DEPTH && is_wanted(name));
    names.flat_map(|name| files_below(&path.join(name), depth + 1, is_wanted)).collect()
}

fn names_in(folder: &Path) -> Vec<String> {
    let entries = std::fs::read_dir(folder).into_iter().flatten().flatten();
    let mut names: Vec<String> = entries.filter_map(|entry| entry.file_name().into_string().ok()).collect();
    names.retain(|name| !name.starts_with('.'));
    names.sort();
    names
}

/// Whether the first significant line looks like YAML. Files in either format are often named `hosts` or `inventory`.
fn is_yaml(text: &str) -> bool {
    let mut lines = text.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with(['#', ';']));
    let Some(line) = lines.next() else { return false };
    let is_key = |(key, rest): (&str, &str)| {
        !key.contains([' ', '\t', '=']) && (rest.is_empty() || rest.starts_with([' ', '\t']))
    };
    line.starts_with("---") || line.starts_with(['{', '%']) || line.split_once(':').is_some_and(is_key)
}
