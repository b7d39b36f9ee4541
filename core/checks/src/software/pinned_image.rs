//! Finds a pinned Traefik image that the chart of a later release refuses.

use belay_facts::{ClusterFacts, WorkloadImage};

use crate::tables::software_version::SoftwareVersion;

/// Pairs of a major version of the chart and the oldest Traefik version that its `requirements.yaml` accepts from then on.
const OLDEST_TRAEFIK: [(u32, (u32, u32)); 2] = [(28, (3, 0)), (40, (3, 6))];

/// Returns a sentence about the pinned Traefik image if the target's chart refuses it. `from` and `to` are the major versions of
/// the chart before and after the upgrade.
pub(crate) fn refused_traefik(cluster: &ClusterFacts, from: u32, to: u32) -> Option<String> {
    let (_, oldest) = OLDEST_TRAEFIK.into_iter().rfind(|(chart, _)| from < *chart && *chart <= to)?;
    let values = cluster.chart_values.as_ref()?.iter().find(|values| values.chart == "traefik")?;
    let is_set = |key: &str| values.keys.iter().any(|it| it == key);
    // The chart compares `versionOverride` instead of the tag.
    if !is_set("image.tag") || is_set("versionOverride") {
        return None;
    }
    let mut workloads = cluster.workloads.iter().flatten();
    let traefik = workloads.find(|it| it.namespace == "kube-system" && it.name == "traefik")?;
    let is_too_old = |image: &&String| {
        let (name, tag) = WorkloadImage::name_and_tag(image);
        name.ends_with("traefik") && SoftwareVersion::parse(tag).is_some_and(|version| version.series() < oldest)
    };
    let image = traefik.images.iter().find(is_too_old)?;
    Some(format!("{image} is pinned, but chart {to} needs Traefik {}.{} or later", oldest.0, oldest.1))
}
