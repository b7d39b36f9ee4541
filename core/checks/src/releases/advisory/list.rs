use belay_facts::K3sVersion;
use jiff::civil::Date;
use serde::Deserialize;

use super::entry::Advisory;
use super::osv::OsvRecord;
use super::rating::Rating;
use crate::findings::error::KnowledgeError;
use crate::releases::release::Releases;
use crate::rules::date::date;

/// Security advisories. Each vulnerability is listed once per affected component, whichever identifiers its sources use.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Advisories {
    #[serde(deserialize_with = "date")]
    pub as_of: Date,
    pub sources: Vec<String>,
    /// Vulnerabilities that affect only Windows nodes. OSV records have no field for this.
    #[serde(default)]
    only_on_windows: Vec<String>,
    #[serde(default)]
    pub(crate) advisory: Vec<Advisory>,
    /// How many of the user's own OSV records are about a component of K3s.
    #[serde(skip)]
    pub own_records: usize,
}

impl Advisories {
    #[must_use]
    pub const fn empty(as_of: Date) -> Self {
        Self { as_of, sources: Vec::new(), only_on_windows: Vec::new(), advisory: Vec::new(), own_records: 0 }
    }

    /// Reads a list such as `knowledge/advisories.toml`.
    ///
    /// # Errors
    /// If the text is not TOML of this shape.
    pub fn parse(text: &str) -> Result<Self, KnowledgeError> {
        let file = "advisories.toml".to_owned();
        toml::from_str(text).map_err(|source| KnowledgeError::Toml { file, source: Box::new(source) })
    }

    /// The list that was generated from OSV files, plus the project's own additions. It has the date of those files.
    pub(crate) fn embedded() -> Result<Self, KnowledgeError> {
        let mut list = Self::parse(include_str!("../../../knowledge/advisories-osv.toml"))?;
        let written = Self::parse(include_str!("../../../knowledge/advisories.toml"))?;
        list.sources.extend(written.sources);
        list.only_on_windows = written.only_on_windows;
        written.advisory.into_iter().for_each(|advisory| list.add(advisory));
        Ok(list)
    }

    #[must_use]
    pub fn entries(&self) -> &[Advisory] {
        &self.advisory
    }

    /// Adds an advisory, or adds its names and ranges to the entries that share a name with it.
    pub(crate) fn add(&mut self, new: Advisory) {
        let (mut same_vulnerability, others): (Vec<Advisory>, Vec<Advisory>) =
            std::mem::take(&mut self.advisory).into_iter().partition(|old| new.names().any(|name| old.has_name(name)));
        self.advisory = others;
        same_vulnerability.push(new);
        let names: Vec<String> = same_vulnerability.iter().flat_map(Advisory::names).cloned().collect();
        let severity = same_vulnerability.iter().map(|advisory| advisory.severity).max().unwrap_or_default();
        let mut merged: Vec<Advisory> = Vec::new();
        for advisory in same_vulnerability {
            if let Some(first) = merged.iter_mut().find(|first| first.component == advisory.component) {
                first.absorb(advisory);
                continue;
            }
            // Use the same id in all components, so that the vulnerability is counted once.
            let id = merged.first().unwrap_or(&advisory).id.clone();
            let mut advisory = Advisory { id, aliases: Vec::new(), severity, ..advisory };
            advisory.take_names(&names);
            merged.push(advisory);
        }
        self.advisory.extend(merged);
    }

    /// Adds OSV records, and returns how many concern a component of K3s. The other records can still provide the rating of an
    /// entry, or link two entries.
    pub fn add_osv(&mut self, records: &[OsvRecord]) -> usize {
        let (k3s_records, others): (Vec<&OsvRecord>, Vec<&OsvRecord>) =
            records.iter().partition(|record| !record.advisories.is_empty());
        k3s_records.iter().flat_map(|record| &record.advisories).for_each(|advisory| self.add(advisory.clone()));
        for record in others {
            if let Some(known) = self.named(&record.names) {
                self.add(Advisory { aliases: record.names.clone(), severity: record.severity, ..known.clone() });
            }
        }
        k3s_records.len()
    }

    /// Copies ratings from `other` to the entries that have none.
    pub fn rate_like(&mut self, other: &Self) {
        for advisory in self.advisory.iter_mut().filter(|advisory| advisory.severity == Rating::Unrated) {
            let names: Vec<String> = advisory.names().cloned().collect();
            advisory.severity = other.named(&names).map(|known| known.severity).unwrap_or_default();
        }
    }

    fn named(&self, names: &[String]) -> Option<&Advisory> {
        self.advisory.iter().find(|advisory| names.iter().any(|name| advisory.has_name(name)))
    }

    pub(super) fn on_linux(&self) -> impl Iterator<Item = &Advisory> {
        self.advisory.iter().filter(|advisory| !self.only_on_windows.iter().any(|name| advisory.has_name(name)))
    }

    /// Returns the advisories of all components of `tag` whose version is known, whether a cluster uses them or not.
    #[must_use]
    pub fn affecting(&self, tag: &K3sVersion, releases: &Releases) -> Vec<&Advisory> {
        let versions = releases.contents(tag);
        self.on_linux().filter(|it| versions.of(it.component).is_some_and(|version| it.affects(version))).collect()
    }
}
