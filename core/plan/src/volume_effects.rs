//! How a rollback or a restore affects local volumes. It changes their Kubernetes objects, but never their files.

use std::collections::BTreeSet;
use std::fmt;

use belay_steps::{DirectoryState, LocalVolumes, VolumeDirectory};
use serde::Serialize;

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct VolumeEffect {
    #[serde(flatten)]
    pub directory: VolumeDirectory,
    #[serde(flatten)]
    pub effect: Effect,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case", tag = "effect")]
pub enum Effect {
    /// The volume is restored, but its directory is missing or empty.
    WithoutFiles,
    /// The volume is removed, but its directory stays.
    LosesClaim,
    /// The volume is restored, but Belay could not inspect its directory.
    Unknown { why: String },
}

fn not_in<'a>(some: &'a [VolumeDirectory], others: &[VolumeDirectory]) -> Vec<&'a VolumeDirectory> {
    let locations: BTreeSet<_> = others.iter().map(|it| (&it.node, &it.path)).collect();
    some.iter().filter(|it| !locations.contains(&(&it.node, &it.path))).collect()
}

/// The volumes that would be restored, and whose directories may be gone. If the current volumes are unknown, these are all earlier
/// ones.
#[must_use]
pub fn returning_volumes(volumes: &LocalVolumes) -> Vec<&VolumeDirectory> {
    not_in(&volumes.earlier, volumes.present.as_deref().unwrap_or_default())
}

/// `returning` has each of [`returning_volumes`] with the state of its directory.
#[must_use]
pub fn volume_effects(volumes: &LocalVolumes, returning: Vec<(&VolumeDirectory, DirectoryState)>) -> Vec<VolumeEffect> {
    let returning = returning.into_iter().filter_map(|(directory, state)| match state {
        DirectoryState::HasFiles => None,
        DirectoryState::Empty | DirectoryState::Missing => Some((directory, Effect::WithoutFiles)),
        DirectoryState::Unknown(why) => Some((directory, Effect::Unknown { why })),
    });
    let leaving = not_in(volumes.present.as_deref().unwrap_or_default(), &volumes.earlier).into_iter();
    let all = returning.chain(leaving.filter(|it| it.claim.is_some()).map(|it| (it, Effect::LosesClaim)));
    all.map(|(directory, effect)| VolumeEffect { directory: directory.clone(), effect }).collect()
}

impl fmt::Display for VolumeEffect {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let VolumeDirectory { volume, claim, path, node } = &self.directory;
        let place = node.as_ref().map_or_else(|| path.clone(), |node| format!("{path} on {node}"));
        let name = claim.as_ref().map_or_else(|| format!("volume {volume}"), |claim| format!("claim {claim}"));
        match &self.effect {
            Effect::WithoutFiles => write!(f, "{name} is restored without its files: {place} is missing or empty"),
            Effect::LosesClaim => write!(f, "{place} loses its {name}; the files are kept"),
            Effect::Unknown { why } => {
                write!(f, "{name} is restored, but Belay could not check its files in {place}: {why}")
            }
        }
    }
}
