use belay_checks::{Counts, Signer};
use jiff::civil::Date;
use serde::Serialize;

/// The knowledge about releases and risks on a machine, and its sources.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub struct KnowledgeReport {
    /// The date of the newest entry in this build's own knowledge.
    pub build_as_of: Date,
    pub build_days: i32,
    pub build: Counts,
    pub bundles: Vec<BundleReport>,
    /// The knowledge of the build and all bundles together.
    pub known: Counts,
    /// When the newest release that Belay knows was published.
    pub releases_as_of: Date,
    pub releases_days: i32,
    pub advisories_as_of: Date,
    pub advisories_days: i32,
    /// How many records in the user's OSV files are about a component of K3s.
    pub own_advisories: usize,
    pub notes: Vec<String>,
}

/// One installed bundle.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub struct BundleReport {
    pub serial: u32,
    pub date: Date,
    pub days: i32,
    pub digest: String,
    #[serde(flatten)]
    pub signer: Signer,
    pub from: String,
    pub installed_on: Date,
    pub counts: Counts,
}
