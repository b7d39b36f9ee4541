//! Names the subjects of a finding as a baseline stores them. An entry has neither the wording of the evidence nor a line number,
//! because both change while the problem stays the same.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use belay_facts::ManifestFolder;

use crate::findings::finding::Finding;
use crate::findings::subject::Subject;

/// Bounds the work for saved facts, which can state any number of objects.
const MAX_COUNTED: u64 = 100_000;

pub(super) fn entries_of(finding: &Finding, folders: &[ManifestFolder]) -> BTreeSet<String> {
    let mut subjects: Vec<(String, String)> =
        finding.subjects.iter().map(|it| (portable_path(&it.file, folders), it.id.clone())).collect();
    // The facts name only the first objects of an API, so only their number shows a new one after those.
    for api in folders.iter().flat_map(|folder| &folder.apis) {
        let unnamed = api.places.len() as u64..api.count.min(MAX_COUNTED);
        let name = [api.api_version.as_str(), api.kind.as_str()];
        if !unnamed.is_empty() && finding.subjects.iter().any(|it| it.id.split(' ').take(2).eq(name)) {
            subjects.extend(unnamed.map(|_| (Subject::ANY_FILE.to_owned(), name.join(" "))));
        }
    }
    numbered_entries(subjects.iter().map(|(file, id)| (file.as_str(), id.as_str()))).collect()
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

/// Replaces an absolute folder with its position among those, as in `$1/web.yaml`, because CI may run each job elsewhere.
fn portable_path(file: &str, folders: &[ManifestFolder]) -> String {
    let absolute = folders.iter().map(|folder| Path::new(&folder.dir)).filter(|dir| dir.is_absolute());
    for (dir, position) in absolute.zip(1..) {
        if let Ok(relative) = Path::new(file).strip_prefix(dir) {
            return format!("${position}/{}", relative.display());
        }
    }
    file.to_owned()
}
