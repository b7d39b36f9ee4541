//! Compares the installed software with each hop of an upgrade. Rules see the result as the variable `software`.

use std::collections::BTreeSet;

use belay_facts::{Facts, FolderChart, K3sVersion, ManifestFolder, ReleaseChart};
use serde::Serialize;

use crate::knowledge::known::Knowledge;
use crate::software::installed::{InstalledAddOn, InstalledSoftware};
use crate::software::kube_version::KubeVersionRange;
use crate::software::test_gap::TestGap;

/// No list is ever missing, because a rule that is unknown would block. What could not be read is in `unjudged`. All lists are
/// empty unless the minor version rises.
#[derive(Default, Serialize)]
pub(crate) struct Comparison {
    /// The add-ons whose version is known.
    add_ons: Vec<Versioned>,
    /// Add-ons that are not tested with a hop, while a newer release of them is.
    outdated: Vec<String>,
    /// Add-ons of which no release is known to be tested with a hop.
    untested: Vec<String>,
    /// Helm releases whose chart admits the running version but not a hop.
    refusing: Vec<Refusing>,
    unjudged: Vec<String>,
    /// Charts in folders of manifests that do not admit a hop.
    folder_refusing: Vec<String>,
    folder_unjudged: Vec<String>,
}

#[derive(Serialize)]
struct Versioned {
    id: String,
    /// 2014009 for 2.14.9.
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
        // Manifests alone have no running version, and are compared with any target.
        if to.minor <= from.minor && !facts.has_only_manifests() {
            return found;
        }
        let between = knowledge.releases.latest().filter(|tag| from.minor < tag.minor && tag.minor < to.minor);
        let hops: BTreeSet<&K3sVersion> = between.chain([to]).collect();
        for folder in facts.manifests.iter().flatten() {
            found.add_folder(folder, from, &hops);
        }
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
        let of_k3s: BTreeSet<&str> = cluster.charts.iter().flatten().filter_map(|it| it.release.as_deref()).collect();
        for release in software.helm_releases.iter().flatten().filter(|it| !it.kube_version.is_empty()) {
            found.add_release(release, from, &hops, &of_k3s);
        }
        found
    }

    fn add_add_on(&mut self, add_on: &InstalledAddOn, from: u32, to: u32, knowledge: &Knowledge) {
        let seen = format!("{add_on} ({})", add_on.workload);
        let tested = knowledge.tested.iter().find(|tested| tested.id == add_on.id);
        let Some(version) = add_on.version else {
            return self.unjudged.push(seen);
        };
        self.add_ons.push(Versioned { id: add_on.id.clone(), number: version.number(), seen });
        let Some(tested) = tested else { return };
        let Some(TestGap { limit, installs, uncovered }) = TestGap::find(tested, version, from, to) else { return };
        if !installs.is_empty() {
            self.outdated.push(format!("{add_on} {limit}: install {}", installs.join(", then ")));
        }
        if !uncovered.is_empty() {
            let minors = uncovered.join(" or ");
            self.untested
                .push(format!("{add_on} {limit}; as of {}, no release was tested with {minors}", tested.as_of));
        }
    }

    fn add_release(
        &mut self,
        release: &ReleaseChart,
        from: &K3sVersion,
        hops: &BTreeSet<&K3sVersion>,
        of_k3s: &BTreeSet<&str>,
    ) {
        let ReleaseChart { namespace, name, chart, version, kube_version, .. } = release;
        let name = format!("{namespace}/{name}");
        let seen = format!("Helm release {name}: chart {chart} {version} has kubeVersion \"{kube_version}\"");
        let Some(range) = KubeVersionRange::parse(kube_version) else {
            return self.unjudged.push(format!("{seen}, which Belay cannot parse"));
        };
        // If Helm refuses the chart already, the upgrade changes nothing.
        if let Some(hop) = hops.iter().find(|hop| !range.admits(hop)).filter(|_| range.admits(from)) {
            let has_helm_chart = of_k3s.contains(name.as_str());
            self.refusing.push(Refusing { has_helm_chart, seen: format!("{seen}, which excludes {hop}") });
        }
    }

    fn add_folder(&mut self, folder: &ManifestFolder, from: &K3sVersion, hops: &BTreeSet<&K3sVersion>) {
        for FolderChart { file, line, name, kube_version } in &folder.charts {
            let seen =
                |what: &str| format!("chart {name} has kubeVersion \"{kube_version}\", which {what} ({file}:{line})");
            // A chart that needs a newer version than the running one is meant for the time after the last hop.
            let refused = |range: KubeVersionRange| match range.admits(from) {
                true => hops.iter().find(|hop| !range.admits(hop)),
                false => hops.last().filter(|last| !range.admits(last)),
            };
            match KubeVersionRange::parse(kube_version).map(refused) {
                Some(Some(hop)) => self.folder_refusing.push(seen(&format!("excludes {hop}"))),
                Some(None) => {}
                None => self.folder_unjudged.push(seen("Belay cannot parse")),
            }
        }
        let references = folder.chart_references.iter();
        self.folder_unjudged
            .extend(references.map(|it| format!("{} only names a chart ({}:{})", it.name, it.file, it.line)));
    }
}
