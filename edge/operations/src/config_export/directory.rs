//! Writes the files of an export into a directory that may also contain the user's own files.

use std::collections::BTreeMap;
use std::path::Path;
use std::{fs, io};

use belay_facts::ErrorCode;
use belay_journal::durable;
use serde::Serialize;

use crate::error::Error;

/// `git diff` ignores untracked files, so a new node must also change a tracked file: this list. No node can have this name.
const LIST: &str = "_nodes.yaml";

/// What an export did.
#[derive(Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub struct Exported {
    pub nodes: Vec<String>,
    pub left_out: Vec<String>,
    /// The files that are new or have changed.
    pub written: Vec<String>,
    pub removed: Vec<String>,
}

/// Marks a file as written by Belay. The line includes the file name, so that a copy under another name counts as the user's.
fn first_line(file: &str) -> String {
    format!("# {file}, written by `belay config export`")
}

fn is_written_by_belay(dir: &Path, file: &str) -> bool {
    let path = dir.join(file);
    // An editor or Git may have added a byte order mark, or changed the line endings.
    let is_marked = |text: String| text.trim_start_matches('\u{feff}').lines().next() == Some(&first_line(file));
    fs::symlink_metadata(&path).is_ok_and(|meta| meta.is_file()) && fs::read_to_string(&path).is_ok_and(is_marked)
}

/// `texts` has every node of the cluster, with `None` for one that the user left out.
pub(super) fn write(dir: &Path, texts: &BTreeMap<String, Option<String>>) -> Result<Exported, Error> {
    let mut export = Exported::default();
    let list = texts.keys().map(|node| format!("- {node}\n")).collect();
    let mut files = BTreeMap::from([(LIST.to_owned(), Some(list))]);
    for (node, text) in texts {
        files.insert(file_of(node)?, text.clone());
        if text.is_some() {
            export.nodes.push(node.clone());
        } else {
            export.left_out.push(node.clone());
        }
    }
    let files_to_write = || files.iter().filter_map(|(file, text)| Some((file, text.as_ref()?)));
    if let Some((file, _)) =
        files_to_write().find(|(file, _)| dir.join(file).symlink_metadata().is_ok() && !is_written_by_belay(dir, file))
    {
        return Err(Error::refused(
            ErrorCode::PreconditionFailed,
            format!("{} was not written by an export, so Belay does not overwrite it", dir.join(file).display()),
        )
        .with_hint("move the file, or specify another directory: belay config export DIR"));
    }
    let failed = |error: io::Error| {
        Error::refused(ErrorCode::of_io(&error), format!("could not write the export to {}: {error}", dir.display()))
            .with_hint("specify a writable directory on a disk with free space: belay config export DIR")
    };
    let dir = &std::path::absolute(dir).map_err(failed)?;
    if !dir.is_dir() {
        durable::create_dir(dir, 0o755).map_err(failed)?;
    }
    for (file, text) in files_to_write() {
        let text = format!("{}\n{text}", first_line(file));
        if !fs::read(dir.join(file)).is_ok_and(|earlier| earlier == text.as_bytes()) {
            durable::replace(&dir.join(file), text.as_bytes(), 0o644).map_err(failed)?;
            export.written.push(file.clone());
        }
    }
    for entry in fs::read_dir(dir).map_err(failed)? {
        let file = entry.map_err(failed)?.file_name().to_string_lossy().into_owned();
        if file.ends_with(".yaml") && !files.contains_key(&file) && is_written_by_belay(dir, &file) {
            durable::remove(&dir.join(&file)).map_err(failed)?;
            export.removed.push(file);
        }
    }
    export.removed.sort_unstable();
    Ok(export)
}

/// The name comes from the cluster, so it must not be able to escape the directory.
fn file_of(node: &str) -> Result<String, Error> {
    let is_name = node.starts_with(|c: char| c.is_ascii_alphanumeric())
        && node.chars().all(|c| c.is_ascii_alphanumeric() || c == '-' || c == '.');
    is_name.then(|| format!("{node}.yaml")).ok_or_else(|| {
        Error::refused(
            ErrorCode::InvalidInput,
            format!("the cluster has a node {node:?}, which is not a valid Kubernetes node name"),
        )
        .with_hint("list the nodes: k3s kubectl get nodes")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn export(dir: &Path, nodes: &[(&str, Option<&str>)]) -> Result<Exported, Error> {
        write(dir, &nodes.iter().map(|(node, text)| ((*node).to_owned(), text.map(str::to_owned))).collect())
    }

    fn files(dir: &Path) -> Vec<String> {
        let mut names: Vec<_> =
            fs::read_dir(dir).unwrap().map(|it| it.unwrap().file_name().into_string().unwrap()).collect();
        names.sort();
        names
    }

    #[test]
    fn only_what_differs_is_written_and_a_new_node_changes_the_list() {
        let root = tempfile::tempdir().unwrap();
        let dir = &root.path().join("clusters/home");
        assert_eq!(export(dir, &[("n1", Some("a"))]).unwrap().written, [LIST, "n1.yaml"]);
        assert_eq!(export(dir, &[("n1", Some("a"))]).unwrap().written, [""; 0]);
        assert_eq!(export(dir, &[("n1", Some("b"))]).unwrap().written, ["n1.yaml"]);
        assert_eq!(export(dir, &[("n1", Some("b")), ("n2", Some("b"))]).unwrap().written, [LIST, "n2.yaml"]);
    }

    #[test]
    fn only_the_file_of_a_node_that_is_gone_is_removed() {
        let root = tempfile::tempdir().unwrap();
        let dir = root.path();
        export(dir, &[("n1", Some("a\n")), ("gone", Some("a\n")), ("asleep", Some("a\n"))]).unwrap();
        fs::create_dir(dir.join(".git")).unwrap();
        fs::write(dir.join("policy.yaml"), "mine").unwrap();
        fs::copy(dir.join("gone.yaml"), dir.join("copy.yaml")).unwrap();
        let from_windows = fs::read_to_string(dir.join("gone.yaml")).unwrap().replace('\n', "\r\n");
        fs::write(dir.join("gone.yaml"), format!("\u{feff}{from_windows}")).unwrap();
        let done = export(dir, &[("n1", Some("a\n")), ("asleep", None)]).unwrap();
        assert_eq!([done.nodes, done.left_out, done.removed], [["n1"], ["asleep"], ["gone.yaml"]]);
        assert_eq!(files(dir), [".git", LIST, "asleep.yaml", "copy.yaml", "n1.yaml", "policy.yaml"]);
    }

    #[test]
    fn a_file_of_the_user_a_link_and_a_name_that_leads_out_are_refused_before_any_write() {
        let root = tempfile::tempdir().unwrap();
        let dir = &root.path().join("export");
        fs::create_dir(dir).unwrap();
        fs::write(dir.join("policy.yaml"), "mine").unwrap();
        std::os::unix::fs::symlink("../outside", dir.join("link.yaml")).unwrap();
        for node in ["policy", "link", "../outside", "a/../../outside", "/outside", "", "_nodes"] {
            let error = export(dir, &[("a1", Some("a")), (node, Some("a"))]).unwrap_err();
            assert!(!error.hints.is_empty(), "{error:?}");
        }
        assert_eq!([files(root.path()), files(dir)].concat(), ["export", "link.yaml", "policy.yaml"]);
    }
}
