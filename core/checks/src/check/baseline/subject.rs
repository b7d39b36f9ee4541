//! Identifies what a finding is about in a repository. Neither the wording of the evidence nor a line number is part of that
//! identity, because both change while the problem stays the same.

use std::collections::{BTreeMap, BTreeSet};

use belay_facts::{Facts, ManifestFolder, WrittenApi, WrittenPlace};

use crate::findings::finding::Finding;

pub(super) type Object<'a> = (&'a WrittenApi, &'a WrittenPlace);

/// The manifest folders of a check.
pub(super) struct Repository<'a> {
    folders: &'a [ManifestFolder],
    /// By file and line. A list in JSON may have all its objects on one line.
    objects: BTreeMap<(&'a str, u32), Vec<Object<'a>>>,
}

/// What one piece of evidence points at.
pub(super) struct Subject<'a> {
    pub evidence: &'a str,
    /// As the evidence spells it.
    pub file: &'a str,
    /// The objects that start at its line. There are none in a `Chart.yaml`, or if the file could not be read.
    pub objects: &'a [Object<'a>],
}

impl<'a> Repository<'a> {
    pub fn in_facts(facts: &'a Facts) -> Self {
        let folders = facts.manifests.as_deref().unwrap_or_default();
        let mut objects: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for api in folders.iter().flat_map(|folder| &folder.apis) {
            for place in &api.places {
                objects.entry((place.file.as_str(), place.line)).or_default().push((api, place));
            }
        }
        Self { folders, objects }
    }

    pub fn subjects_of(&'a self, finding: &'a Finding) -> impl Iterator<Item = Subject<'a>> {
        finding.evidence.iter().filter_map(|evidence| {
            let (file, line) = Finding::location_in_evidence(evidence)?;
            let objects = self.objects.get(&(file, line)).map(Vec::as_slice).unwrap_or_default();
            self.relative_path(file).map(|_| Subject { evidence, file, objects })
        })
    }

    /// One ID for each subject, such as `deploy/web.yaml: policy/v1beta1 PodDisruptionBudget shop/web`. Further subjects with the same
    /// ID are numbered, so that a second problem in one object or file is new. Baselines store these IDs, so they must not change.
    pub fn ids_of(&'a self, finding: &'a Finding) -> BTreeSet<String> {
        let mut counts: BTreeMap<String, u32> = BTreeMap::new();
        let mut ids = BTreeSet::new();
        for subject in self.subjects_of(finding) {
            let path = self.relative_path(subject.file).unwrap_or_default();
            let id = match subject.objects {
                [object] => format!("{path}: {} {}", object.0.api_version, kind_and_name(object)),
                _ => path.to_owned(),
            };
            let count = counts.entry(id.clone()).and_modify(|count| *count += 1).or_insert(1);
            ids.insert(if *count == 1 { id } else { format!("{id} #{count}") });
        }
        ids
    }

    /// Removes the folder from an absolute path, because CI may check out each job elsewhere. Returns `None` for a file on a node.
    fn relative_path(&self, file: &'a str) -> Option<&'a str> {
        if !file.starts_with('/') {
            return Some(file);
        }
        let in_folder = |folder: &ManifestFolder| match file.strip_prefix(folder.dir.trim_end_matches('/'))? {
            "" => file.rsplit('/').next(),
            rest => rest.strip_prefix('/'),
        };
        self.folders.iter().find_map(in_folder)
    }
}

pub(super) fn kind_and_name((api, place): &Object<'_>) -> String {
    format!("{} {}", api.kind, place.name).trim_end().to_owned()
}
