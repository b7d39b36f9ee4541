use belay_facts::K3sVersion;
use serde::Serialize;

use super::build::Build;
use crate::releases::release::Hazard;

/// One upgrade on an upgrade path.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub struct Hop {
    pub tag: K3sVersion,
    /// The version of its etcd, if known.
    pub etcd: Option<String>,
    /// Why this release is part of the upgrade path.
    pub why: String,
    /// Its known problems. None of them blocks an upgrade.
    pub problems: Vec<Hazard>,
    /// Other releases of its minor that the upgrade path avoids.
    pub avoided: Vec<Avoided>,
}

/// A release that the upgrade path avoids, and why.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub struct Avoided {
    pub tag: K3sVersion,
    pub why: String,
}

impl Hop {
    /// `next_etcd` is the etcd version of the next hop, if etcd prevents a direct upgrade from `previous` to that hop.
    pub(super) fn new(previous: &Build, build: &Build, is_target: bool, next_etcd: Option<String>) -> Self {
        let minor = build.tag.minor_name();
        let mut why = match (is_target, build.tag.minor == previous.tag.minor) {
            (true, _) => "the target".to_owned(),
            (false, false) => {
                format!("minor versions cannot be skipped; this is the best {minor} release on the upgrade path")
            }
            (false, true) => format!("stays in {minor}"),
        };
        if let (Some(next), Some(etcd)) = (next_etcd, build.etcd) {
            why.push_str(&format!("; its etcd {etcd} can be upgraded to {next}, but the previous etcd cannot"));
        }
        if build.is_newer {
            why.push_str("; Belay's tables lack its release notes, so its hazards are unknown");
        }
        Self {
            tag: build.tag.clone(),
            etcd: if build.is_etcd_inherited { None } else { build.etcd.map(|etcd| etcd.to_string()) },
            why,
            problems: build.problems.clone(),
            avoided: Vec::new(),
        }
    }
}
