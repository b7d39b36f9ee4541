//! Renews the table of the Kubernetes versions that add-ons are tested with, from the documents of their projects.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use belay_checks::{SoftwareVersion, TestedRange, TestedVersions};

use crate::options::Options;

mod readers;

use readers::{READERS, Reader};

const USAGE: &str = "cargo xtask software --from DIR";
const TABLE: &str = "core/checks/knowledge/tested-versions.toml";
const HEAD: &str = "\
# Written by `./dev tables`. Do not edit it. `oldest` and `newest` are the Kubernetes minors with which a release is tested or
# supported, according to its project. A range also applies to the later patches of its release.
# The numbers are from each `source`, read on `as_of`. Credit goes to the authors of these projects, among them the
# CloudNativePG contributors (CC BY 4.0), and to endoflife.date and its contributors (MIT).
";

/// The directory has a folder for each add-on, with its documents and the file `date`. `xtask/scripts/software-documents`
/// fills it.
pub fn run(arguments: &[String]) -> Result<String, String> {
    let from: String = Options::new(arguments, USAGE)?.one("--from")?;
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(TABLE);
    let old = TestedVersions::parse_all(&read_text(&file)?).map_err(|error| error.to_string())?;
    let (table, notes) = renew(&old, Path::new(&from));
    let text = table.iter().fold(HEAD.to_owned(), |text, tested| format!("{text}\n{tested}"));
    fs::write(file, text).map_err(|error| format!("{TABLE}: {error}"))?;
    let renewed = format!("the tested versions of {} add-ons are renewed", READERS.len() - notes.len());
    Ok(std::iter::once(renewed).chain(notes).collect::<Vec<_>>().join("\n"))
}

/// Returns the new table, and a note for each add-on whose documents could not be read.
fn renew(old: &[TestedVersions], dir: &Path) -> (Vec<TestedVersions>, Vec<String>) {
    let (mut table, mut notes) = (Vec::new(), Vec::new());
    for reader in &READERS {
        let old = old.iter().find(|tested| tested.id == reader.id);
        match read_add_on(reader, &dir.join(reader.id), old) {
            Ok(tested) => table.push(tested),
            Err(why) => {
                let kept =
                    old.map_or_else(|| "has no rows".to_owned(), |old| format!("keeps its rows of {}", old.as_of));
                notes.push(format!("{} could not be read, and {kept}: {why}", reader.id));
                table.extend(old.cloned());
            }
        }
    }
    (table, notes)
}

fn read_add_on(reader: &Reader, dir: &Path, old: Option<&TestedVersions>) -> Result<TestedVersions, String> {
    let date = read_text(&dir.join("date"))?;
    // Old releases leave the documents, but not the clusters.
    let mut ranges: BTreeMap<SoftwareVersion, TestedRange> =
        old.iter().flat_map(|old| &old.ranges).map(|range| (range.version, *range)).collect();
    for (version, name) in documents(dir)? {
        let found = (reader.read)(&read_text(&dir.join(&name))?, version);
        if found.is_empty() {
            return Err(format!("{name} has no Kubernetes versions in the expected form"));
        }
        ranges.extend(found.into_iter().map(|range| (range.version, range)));
    }
    let mut ranges: Vec<TestedRange> = ranges.into_values().collect();
    ranges.dedup_by(|later, first| {
        (later.version.series(), later.oldest, later.newest) == (first.version.series(), first.oldest, first.newest)
    });
    Ok(TestedVersions {
        id: reader.id.to_owned(),
        source: reader.source.to_owned(),
        as_of: date.trim().parse().map_err(|_| format!("{date:?} is not a date"))?,
        ranges,
    })
}

/// The names of the documents, oldest first. The document of a single release has that release as its name.
fn documents(dir: &Path) -> Result<Vec<(Option<SoftwareVersion>, String)>, String> {
    let entries = fs::read_dir(dir).map_err(|error| format!("{}: {error}", dir.display()))?;
    let names = entries.flatten().map(|entry| entry.file_name().to_string_lossy().into_owned());
    let mut found: Vec<_> =
        names.filter(|name| name != "date").map(|name| (SoftwareVersion::parse(&name), name)).collect();
    found.sort();
    if found.is_empty() { Err("there is no document".to_owned()) } else { Ok(found) }
}

fn read_text(path: &Path) -> Result<String, String> {
    fs::read_to_string(path).map_err(|error| format!("{}: {error}", path.display()))
}

#[cfg(test)]
mod tests;
