//! The Kubernetes versions with which the projects of add-ons test their releases (`knowledge/tested-versions.toml`).

use std::fmt;

use jiff::civil::Date;
use serde::Deserialize;

use crate::findings::error::KnowledgeError;
use crate::rules::date::date;
use crate::tables::software_version::SoftwareVersion;

/// The tested versions that one project documents.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct TestedVersions {
    /// The add-on's id in `knowledge/software.toml`.
    pub id: String,
    pub source: String,
    /// When the source was read.
    #[serde(deserialize_with = "date")]
    pub as_of: Date,
    pub ranges: Vec<TestedRange>,
}

/// The oldest and the newest Kubernetes minor with which a release is tested or supported.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
pub struct TestedRange {
    pub version: SoftwareVersion,
    pub oldest: u32,
    pub newest: u32,
}

impl TestedRange {
    pub(crate) fn covers(&self, minor: u32) -> bool {
        (self.oldest..=self.newest).contains(&minor)
    }
}

impl TestedVersions {
    /// Reads the whole table.
    ///
    /// # Errors
    /// If the text is not TOML of this shape.
    pub fn parse_all(text: &str) -> Result<Vec<Self>, KnowledgeError> {
        #[derive(Deserialize)]
        #[serde(deny_unknown_fields)]
        struct File {
            #[serde(default)]
            tested: Vec<TestedVersions>,
        }
        let error = |source| KnowledgeError::Toml { file: "tested-versions.toml".to_owned(), source: Box::new(source) };
        Ok(toml::from_str::<File>(text).map_err(error)?.tested)
    }

    /// Returns the tested range of this version. Projects drop old releases from their documentation, so for a version that is
    /// older than the table, the oldest listed release gives an upper bound. `None` if the version is between two rows, or after
    /// the last.
    pub(crate) fn range_of(&self, version: SoftwareVersion) -> Option<&TestedRange> {
        let same_series =
            self.ranges.iter().filter(|it| it.version.series() == version.series() && it.version <= version);
        let oldest = self.ranges.iter().min_by_key(|it| it.version);
        same_series.max_by_key(|it| it.version).or(oldest.filter(|it| it.version > version))
    }
}

/// Writes the entry in the format of the table and of bundles.
impl fmt::Display for TestedVersions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "[[tested]]\nid = {:?}\nsource = {:?}\nas_of = {}\nranges = [", self.id, self.source, self.as_of)?;
        for TestedRange { version, oldest, newest } in &self.ranges {
            writeln!(f, "    {{ version = \"{version}\", oldest = {oldest}, newest = {newest} }},")?;
        }
        writeln!(f, "]")
    }
}
