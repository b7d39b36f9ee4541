//! Compares the installed software with each hop of an upgrade. Rules see the result as the variable `software`.

use std::collections::BTreeSet;

use belay_facts::{Facts, FolderChart, K3sVersion, ManifestFolder, ReleaseChart};
use serde::Serialize;

use crate::findings::subject::Subject;
use crate::knowledge::known::Knowledge;
use crate::software::installed::{InstalledAddOn, InstalledSoftware, recognise};
use crate::software::kube_version::KubeVersionRange;
use crate::software::pinned_image::refused_traefik;
use crate::software::test_gap::TestGap;

/// All lists are always present, because an unknown rule would block the upgrade. Anything that could not be read is listed in
/// `unjudged`. All lists except `refused_images` are empty unless the minor version increases.
#[derive(Default, Serialize)]
pub(crate) struct Comparison {
    /// The add-ons whose version is known.
    add_ons: Vec<Versioned>,
    /// Add-ons that are not tested with a hop, while a newer release of them is.
    outdated: Vec<String>,
    /// Add-ons that have no release that is known to be tested with a hop.
    untested: Vec<String>,
    /// Helm releases whose chart supports the running version but not one of the hops.
    refusing: Vec<Refusing>,
    unjudged: Vec<String>,
    in_folders: InFolders,
    /// These three have the texts of `in_folders`. Rules of installed bundles may use them.
    folder_refusing: Vec<String>,
    folder_outdated: Vec<String>,
    folder_unjudged: Vec<String>,
    /// Pinned images that a chart of the target refuses.
    refused_images: Vec<String>,
}

/// The results for folders of manifests.
#[derive(Default, Serialize)]
struct InFolders {
    /// Charts that do not support one of the hops.
    refusing: Vec<Subject>,
    outdated: Vec<Subject>,
    unjudged: Vec<Subject>,
}

#[derive(Serialize)]
struct Versioned {
    id: String,
    /// The version as a number: 2014009 for 2.14.9.
    number: u64,
    seen: String,
}

#[derive(Serialize)]
struct Refusing {
    /// K3s' Helm controller installs the release.
    has_helm_chart: bool,
    seen: String,
}

impl Comparison {
    pub(crate) fn of(facts: &Facts, from: &K3sVersion, to: &K3sVersion, knowledge: &Knowledge) -> Self {
        let mut found = Self::default();
        let chart_of = |tag| knowledge.releases.at_least(tag).traefik_chart.unwrap_or_default();
        found
            .refused_images
            .extend(facts.cluster.as_ref().and_then(|it| refused_traefik(it, chart_of(from), chart_of(to))));
        // If only manifests were read, there is no running version, so they are compared with any target.
        if to.minor <= from.minor && !facts.has_only_manifests() {
            return found;
        }
        let between = knowledge.releases.latest().filter(|tag| from.minor < tag.minor && tag.minor < to.minor);
        let hops: BTreeSet<&K3sVersion> = between.chain([to]).collect();
        for folder in facts.manifests.iter().flatten() {
            found.add_folder(folder, from, &hops);
            found.add_folder_images(folder, from.minor, to.minor, knowledge);
        }
        let texts = |subjects: &[Subject]| subjects.iter().map(|it| it.seen.clone()).collect();
        found.folder_refusing = texts(&found.in_folders.refusing);
        found.folder_outdated = texts(&found.in_folders.outdated);
        found.folder_unjudged = texts(&found.in_folders.unjudged);
        let (Some(cluster), Some(software)) = (&facts.cluster, InstalledSoftware::of(facts, knowledge)) else {
            return found;
        };
        if cluster.workloads.is_none() {
            found.unjudged.push("the workloads could not be read".to_owned());
        }
        if facts.objects.as_ref().is_some_and(|objects| objects.helm().releases.is_none()) {
            found.unjudged.push("Helm's records could not be read".to_owned());
        }
        for release in &software.undecoded_releases {
            found.unjudged.push(format!("Helm release {release}: its record could not be decoded"));
        }
        for add_on in software.add_ons.iter().flatten() {
            found.add_add_on(add_on, from.minor, to.minor, knowledge);
        }
        let helm_controller_releases: BTreeSet<&str> =
            cluster.charts.iter().flatten().filter_map(|it| it.release.as_deref()).collect();
        for release in software.helm_releases.iter().flatten().filter(|it| !it.kube_version.is_empty()) {
            found.add_release(release, from, &hops, &helm_controller_releases);
        }
        found
    }

    fn add_add_on(&mut self, add_on: &InstalledAddOn, from: u32, to: u32, knowledge: &Knowledge) {
        if let Some(version) = add_on.version {
            let seen = format!("{add_on} ({})", add_on.workload);
            self.add_ons.push(Versioned { id: add_on.id.clone(), number: version.number(), seen });
        }
        let AddOnResult { outdated, untested, unjudged } = AddOnResult::of(add_on, from, to, knowledge);
        self.outdated.extend(outdated);
        self.untested.extend(untested);
        self.unjudged.extend(unjudged);
    }

    /// Without a cluster, the upgrade starts at the minor version before the target.
    fn add_folder_images(&mut self, folder: &ManifestFolder, from: u32, to: u32, knowledge: &Knowledge) {
        let (add_ons, _) = recognise(&folder.images, knowledge);
        for add_on in add_ons {
            let result = AddOnResult::of(&add_on, from.min(to.saturating_sub(1)), to, knowledge);
            let with_workload = |text: String| format!("{text} ({})", add_on.workload);
            let id = add_on.version.map_or_else(|| add_on.id.clone(), |version| format!("{} {version}", add_on.id));
            let subject = |seen| Subject { seen, file: Subject::ANY_FILE.to_owned(), id: id.clone() };
            self.in_folders.outdated.extend(result.outdated.map(with_workload).map(subject));
            self.in_folders.unjudged.extend(result.untested.map(with_workload).or(result.unjudged).map(subject));
        }
    }

    fn add_release(
        &mut self,
        release: &ReleaseChart,
        from: &K3sVersion,
        hops: &BTreeSet<&K3sVersion>,
        helm_controller_releases: &BTreeSet<&str>,
    ) {
        let ReleaseChart { namespace, name, chart, version, kube_version, .. } = release;
        let name = format!("{namespace}/{name}");
        let seen = format!("Helm release {name}: chart {chart} {version} has kubeVersion \"{kube_version}\"");
        let Some(range) = KubeVersionRange::parse(kube_version) else {
            return self.unjudged.push(format!("{seen}, which Belay cannot parse"));
        };
        // If Helm refuses the chart already, the upgrade changes nothing.
        if range.admits(from)
            && let Some(hop) = hops.iter().find(|hop| !range.admits(hop))
        {
            let has_helm_chart = helm_controller_releases.contains(name.as_str());
            self.refusing.push(Refusing { has_helm_chart, seen: format!("{seen}, which excludes {hop}") });
        }
    }

    fn add_folder(&mut self, folder: &ManifestFolder, from: &K3sVersion, hops: &BTreeSet<&K3sVersion>) {
        for FolderChart { file, line, name, kube_version } in &folder.charts {
            let subject = |what: &str| Subject {
                seen: format!("chart {name} has kubeVersion \"{kube_version}\", which {what} ({file}:{line})"),
                file: file.clone(),
                id: format!("chart {name} has kubeVersion \"{kube_version}\""),
            };
            // A chart that needs a newer version than the running one is meant for the time after the last hop.
            let refused = |range: KubeVersionRange| match range.admits(from) {
                true => hops.iter().find(|hop| !range.admits(hop)),
                false => hops.last().filter(|last| !range.admits(last)),
            };
            match KubeVersionRange::parse(kube_version).map(refused) {
                Some(Some(hop)) => self.in_folders.refusing.push(subject(&format!("excludes {hop}"))),
                Some(None) => {}
                None => self.in_folders.unjudged.push(subject("Belay cannot parse")),
            }
        }
        self.in_folders.unjudged.extend(folder.chart_references.iter().map(|it| Subject {
            seen: format!("{} only names a chart ({}:{})", it.name, it.file, it.line),
            file: it.file.clone(),
            id: it.name.clone(),
        }));
    }
}

/// What the table of tested versions says about one add-on, each as a sentence. If nothing is set, it is tested with every hop.
#[derive(Default)]
struct AddOnResult {
    outdated: Option<String>,
    untested: Option<String>,
    unjudged: Option<String>,
}

impl AddOnResult {
    fn of(add_on: &InstalledAddOn, from: u32, to: u32, knowledge: &Knowledge) -> Self {
        let unjudged =
            |why: &str| Self { unjudged: Some(format!("{add_on} ({}){why}", add_on.workload)), ..Self::default() };
        let Some(version) = add_on.version else { return unjudged("") };
        let Some(tested) = knowledge.tested.iter().find(|tested| tested.id == add_on.id) else {
            return unjudged(": Belay has no table of its tested versions");
        };
        let Some(TestGap { limit, installs, uncovered }) = TestGap::find(tested, version, from, to) else {
            return unjudged(": the table of its tested versions lacks this one");
        };
        let outdated = format!("{add_on} {limit}: install {}", installs.join(", then "));
        let minors = uncovered.join(" or ");
        let untested = format!("{add_on} {limit}; as of {}, no release was tested with {minors}", tested.as_of);
        Self {
            outdated: (!installs.is_empty()).then_some(outdated),
            untested: (!uncovered.is_empty()).then_some(untested),
            unjudged: None,
        }
    }
}
