//! The licence texts of the crates in the programs. Most licences demand that they travel with each copy.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use super::build::Machine;
use super::read;
use super::sbom::Metadata;

const NAMES: [&str; 6] = ["LICENSE", "LICENCE", "UNLICENSE", "COPYING", "COPYRIGHT", "NOTICE"];

/// Each text stands once, below the crates that have it.
pub(super) fn text(root: &Path, machines: &[Machine]) -> Result<String, String> {
    let mut texts: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for machine in machines {
        for package in Metadata::read(root, machine.target)?.foreign_crates() {
            let name =
                format!("{} {} ({})", package.name, package.version, package.license.as_deref().unwrap_or("see below"));
            let files = licence_files(package.manifest_path.parent().unwrap_or(root))?;
            if files.is_empty() {
                let says = "These crates name a standard licence and their authors, and ship no text of it.";
                texts.entry(says.to_owned()).or_default().insert(format!("{name} {}", package.authors.join(", ")));
            }
            for file in files {
                texts.entry(String::from_utf8_lossy(&read(&file)?).trim().to_owned()).or_default().insert(name.clone());
            }
        }
    }
    let part =
        |(text, crates): (String, BTreeSet<String>)| format!("{}\n\n{text}\n", Vec::from_iter(crates).join("\n"));
    Ok(texts.into_iter().map(part).collect::<Vec<_>>().join(&format!("\n{}\n\n", "=".repeat(80))))
}

/// Also those in folders, because a crate may bundle a library in C.
fn licence_files(dir: &Path) -> Result<Vec<PathBuf>, String> {
    let mut files = Vec::new();
    for entry in std::fs::read_dir(dir).map_err(|error| format!("could not read {}: {error}", dir.display()))?.flatten()
    {
        let (path, name) = (entry.path(), entry.file_name().to_string_lossy().to_uppercase());
        if path.is_dir() {
            files.extend(licence_files(&path)?);
        } else if NAMES.iter().any(|begin| name.starts_with(begin)) && path.extension().is_none_or(|it| it != "rs") {
            files.push(path);
        }
    }
    Ok(files)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn linked_crates_have_their_texts_and_those_of_tests_do_not() {
        let text = text(&Path::new(env!("CARGO_MANIFEST_DIR")).join(".."), &[Machine::own().unwrap()]).unwrap();
        let names = |name: &str| text.lines().any(|line| line.starts_with(name));
        assert!(names("rustls 0.") && names("aws-lc-sys 0.") && !names("proptest 1."));
        assert!(text.contains("Tokio Contributors"));
    }
}
