//! Names the subjects of a finding as a baseline stores them. An entry has neither the wording of the evidence nor a line number,
//! because both change while the problem stays the same.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use belay_facts::ManifestFolder;

use crate::findings::finding::Finding;
use crate::findings::subject::Subject;

pub(super) fn entries_of(finding: &Finding, folders: &[ManifestFolder]) -> BTreeSet<String> {
    let root = common_root(folders);
    let subjects = finding.subjects.iter().map(|it| (relative_path(&it.file, root), it.id.as_str()));
    let mut entries: BTreeSet<String> = numbered_entries(subjects).collect();
    // The facts name only the first objects of an API, so only their number shows a new one after those.
    for api in folders.iter().flat_map(|folder| &folder.apis).filter(|api| api.count > api.places.len() as u64) {
        let name = [api.api_version.as_str(), api.kind.as_str()];
        if finding.subjects.iter().any(|it| it.id.split(' ').take(2).eq(name)) {
            entries.insert(format!("{}: {} {}", Subject::ANY_FILE, api.count, name.join(" ")));
        }
    }
    entries
}

/// One entry for each file and ID, such as `deploy/web.yaml: policy/v1beta1 PodDisruptionBudget shop/web`. Repetitions are numbered,
/// so that a second problem of the same kind in one file is new.
pub(super) fn numbered_entries<'a>(subjects: impl Iterator<Item = (&'a str, &'a str)>) -> impl Iterator<Item = String> {
    let mut counts: BTreeMap<(&str, &str), u32> = BTreeMap::new();
    subjects.map(move |(file, id)| match *counts.entry((file, id)).and_modify(|count| *count += 1).or_insert(1) {
        1 => format!("{file}: {id}"),
        count => format!("{file}: {id} #{count}"),
    })
}

/// What the absolute folders have in common. It is no part of an entry, because CI may check out each job elsewhere.
fn common_root(folders: &[ManifestFolder]) -> Option<&Path> {
    let dirs = || folders.iter().map(|folder| Path::new(&folder.dir)).filter(|dir| dir.is_absolute());
    dirs().next()?.ancestors().find(|root| dirs().all(|dir| dir.starts_with(root)))
}

fn relative_path<'a>(file: &'a str, root: Option<&Path>) -> &'a str {
    match root.and_then(|root| Path::new(file).strip_prefix(root).ok()?.to_str()) {
        // The user named this one file.
        Some("") => file.rsplit('/').next().unwrap_or(file),
        Some(relative) => relative,
        None => file,
    }
}
