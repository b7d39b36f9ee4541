use belay_facts::{Facts, ObjectFacts, ReleaseChart, WorkloadImage};
use serde::Serialize;

use crate::knowledge::known::Knowledge;
use crate::tables::software_version::SoftwareVersion;

/// The inventory of a cluster's software. A list is `None` if the facts lack it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub struct InstalledSoftware {
    /// Sorted by id and version, each version once.
    pub add_ons: Option<Vec<InstalledAddOn>>,
    /// The images that belong to no add-on that Belay knows.
    pub other_images: Option<Vec<WorkloadImage>>,
    pub helm_releases: Option<Vec<ReleaseChart>>,
    /// The Helm releases whose record could not be decoded, such as `shop/web`.
    pub undecoded_releases: Vec<String>,
}

/// An add-on that Belay has recognised by its image.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub struct InstalledAddOn {
    pub id: String,
    pub name: String,
    /// `None` if neither the image tag nor a label contains a version.
    pub version: Option<SoftwareVersion>,
    /// One of the workloads that run it.
    pub workload: String,
}

impl std::fmt::Display for InstalledAddOn {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self.version {
            Some(version) => write!(f, "{} {version}", self.name),
            None => write!(f, "{}, version unknown", self.name),
        }
    }
}

impl InstalledSoftware {
    /// `None` if the facts have no cluster.
    #[must_use]
    pub fn of(facts: &Facts, knowledge: &Knowledge) -> Option<Self> {
        let images = facts.cluster.as_ref()?.images.as_deref();
        let (add_ons, other_images) = images.map(|images| recognise(images, knowledge)).unzip();
        let helm = facts.objects.as_ref().map(ObjectFacts::helm).unwrap_or_default();
        let undecoded = helm.releases.iter().flatten().filter(|release| release.apis.is_none());
        let undecoded_releases = undecoded.map(|release| format!("{}/{}", release.namespace, release.name)).collect();
        Some(Self { add_ons, other_images, helm_releases: helm.release_charts, undecoded_releases })
    }
}

/// Returns the add-ons that Belay recognises among `images`, and the remaining images.
pub(crate) fn recognise(images: &[WorkloadImage], knowledge: &Knowledge) -> (Vec<InstalledAddOn>, Vec<WorkloadImage>) {
    let (mut add_ons, mut others) = (Vec::new(), Vec::new());
    for image in images {
        match knowledge.add_ons.iter().find(|known| known.runs_as(image)) {
            Some(known) => add_ons.push(InstalledAddOn {
                id: known.id.clone(),
                name: known.name.clone(),
                version: known.version_in(image),
                workload: image.workload.clone(),
            }),
            None => others.push(image.clone()),
        }
    }
    add_ons.sort();
    add_ons.dedup_by(|a, b| a.id == b.id && a.version == b.version);
    (add_ons, others)
}
