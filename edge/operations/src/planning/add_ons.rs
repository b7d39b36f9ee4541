//! Gives the planner what a release says about its add-ons.

use std::collections::BTreeMap;

use belay_facts::{Facts, NodeFacts};
use belay_plan::{AddOns, ImageArchive};
use belay_runner::vault::Release;

/// The add-ons for the plan of each node. `releases` has one release for each architecture.
pub fn add_ons_of_nodes(facts: &Facts, releases: &[Release]) -> BTreeMap<String, AddOns> {
    let of_node = |node: &NodeFacts| {
        let release = releases.iter().find(|release| release.arch == node.arch)?;
        let archive =
            release.archive.as_ref().map(|it| ImageArchive { name: it.name.clone(), sha256: it.sha256, size: it.size });
        Some((node.name.clone(), AddOns::of(facts.cluster.as_ref()?, node, release.images.as_deref(), archive)?))
    };
    facts.nodes.iter().filter_map(of_node).collect()
}

/// Warns if Belay cannot bring the images of a release to the nodes before the stop.
pub fn warn_of_unknown_images(releases: &[Release]) {
    if let Some(release) = releases.iter().find(|release| release.images.is_none() && release.archive.is_none()) {
        log::warn!(
            "there is no k3s-images.txt beside {}. So nodes pull new images only after the stop, and add-ons are \
             away meanwhile. To avoid that, put this file of the release there, or its air-gap archive.",
            release.source
        );
    }
}
