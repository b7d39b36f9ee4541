//! Reads records in the OSV format (<https://ossf.github.io/osv-schema/>), as the Go and GitHub databases write it.

use std::collections::BTreeSet;
use std::ops::Bound;

use serde::Deserialize;
use serde_json::Value as Json;

use super::component::AdvisoryComponent;
use super::cvss;
use super::entry::Advisory;
use super::range::Range;
use super::rating::Rating;
use super::version::Version;

/// The maximum number of characters that are kept of the one-line summary.
const MAX_SUMMARY: usize = 200;

/// What one OSV record says about the components of K3s.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OsvRecord {
    pub(super) names: Vec<String>,
    pub(super) severity: Rating,
    /// One for each component. Empty if the record is about other software.
    pub(super) advisories: Vec<Advisory>,
}

/// Go writes an empty list as `null`, so all lists are optional.
#[derive(Deserialize)]
struct Record {
    id: String,
    aliases: Option<Vec<String>>,
    withdrawn: Option<String>,
    summary: Option<String>,
    severity: Option<Vec<Score>>,
    affected: Option<Vec<Affected>>,
    #[serde(default)]
    database_specific: Json,
}

#[derive(Deserialize)]
struct Score {
    score: Json,
}

#[derive(Deserialize)]
struct Affected {
    package: Option<Package>,
    ranges: Option<Vec<Events>>,
    versions: Option<Vec<String>>,
    #[serde(default)]
    ecosystem_specific: Json,
    #[serde(default)]
    database_specific: Json,
}

#[derive(Deserialize)]
struct Package {
    name: String,
    ecosystem: Option<String>,
}

#[derive(Deserialize)]
struct Events {
    #[serde(rename = "type", default)]
    kind: String,
    events: Vec<Event>,
}

#[derive(Deserialize)]
struct Event {
    introduced: Option<String>,
    fixed: Option<String>,
    last_affected: Option<String>,
}

/// The affected versions of one Go module.
struct Module {
    component: AdvisoryComponent,
    major: Option<u32>,
    ranges: Vec<Range>,
}

impl OsvRecord {
    /// Reads a single record, a list of records, one record per line, or a response from osv.dev. Withdrawn records are skipped.
    ///
    /// # Errors
    /// If the text is not valid. The message completes a sentence about the file.
    pub fn parse_all(text: &str) -> Result<Vec<Self>, String> {
        if text.trim().is_empty() {
            return Err("it is empty".to_owned());
        }
        let mut records = Vec::new();
        for value in serde_json::Deserializer::from_str(text).into_iter::<Json>() {
            let mut value = value.map_err(|error| format!("it is not JSON: {error}"))?;
            let values = match value.get_mut("vulns").map(Json::take).unwrap_or(value) {
                Json::Array(values) => values,
                // osv.dev returns an empty object if it has no matching records.
                Json::Object(members) if members.is_empty() => Vec::new(),
                value => vec![value],
            };
            for value in values {
                let id = value.get("id").and_then(Json::as_str).ok_or("it is not OSV: a record has no \"id\"")?;
                let id = name(id)?;
                let record = Record::deserialize(value).map_err(|error| error.to_string()).and_then(Self::of);
                records.extend(record.map_err(|why| format!("in {id}: {why}"))?);
            }
        }
        Ok(records)
    }

    fn of(record: Record) -> Result<Option<Self>, String> {
        if record.withdrawn.is_some_and(|time| !time.is_empty()) {
            return Ok(None);
        }
        let names = std::iter::once(&record.id).chain(record.aliases.iter().flatten());
        let names: Vec<String> = names.map(|text| name(text)).collect::<Result<_, _>>()?;
        let word = record.database_specific.get("severity").and_then(Json::as_str).and_then(Rating::from_word);
        let scores = record.severity.iter().flatten().filter_map(|it| it.score.as_str().and_then(cvss::rating));
        let severity = word.or_else(|| scores.max()).unwrap_or_default();
        let modules = record.affected.iter().flatten().filter_map(|it| Module::of(it).transpose());
        let modules: Vec<Module> = modules.collect::<Result<_, _>>()?;
        let summary = record.summary.unwrap_or_default().replace(char::is_control, " ");
        let advisory = |component| Advisory {
            id: names.first().cloned().unwrap_or_default(),
            aliases: names.iter().skip(1).cloned().collect(),
            component,
            severity,
            problem: summary.trim().chars().take(MAX_SUMMARY).collect(),
            affected: ranges_of(component, &modules),
            sources: Vec::new(),
        };
        let components: BTreeSet<AdvisoryComponent> = modules.iter().map(|module| module.component).collect();
        let advisories = components.into_iter().map(advisory).collect();
        Ok(Some(Self { names, severity, advisories }))
    }

    /// Removes the summary, which leaves only the identifiers, severity and ranges.
    #[must_use]
    pub fn without_summary(mut self) -> Self {
        self.advisories.iter_mut().for_each(|advisory| advisory.problem.clear());
        self
    }
}

/// Identifiers are displayed and used in links, so they may contain only the characters that the databases use.
fn name(text: &str) -> Result<String, String> {
    let text = text.trim();
    let is_plain = text.chars().all(|c| c.is_ascii_alphanumeric() || "-_.:".contains(c));
    if !is_plain || !(1..=80).contains(&text.len()) {
        return Err(format!("{:?} is not an id such as CVE-2025-46599", text.chars().take(80).collect::<String>()));
    }
    let upper = text.to_ascii_uppercase();
    Ok(if upper.starts_with("CVE-") { upper } else { text.to_owned() })
}

/// Go's database marks the other major versions of a module as "all affected" without checking them. Such an entry is ignored if
/// the record also states that the vulnerability was introduced in a later version.
fn ranges_of(component: AdvisoryComponent, modules: &[Module]) -> Vec<Range> {
    let component_modules = || modules.iter().filter(|module| module.component == component);
    let is_all_affected = |module: &Module| module.ranges == [Range::ALL];
    let specific_ranges: Vec<&Range> =
        component_modules().filter(|module| !is_all_affected(module)).flat_map(|module| &module.ranges).collect();
    let has_known_start = !specific_ranges.is_empty() && specific_ranges.iter().all(|range| range.first.is_some());
    let mut ranges: Vec<Range> = component_modules()
        .filter(|it| !(has_known_start && is_all_affected(it)))
        .flat_map(Module::in_its_major)
        .collect();
    ranges.sort_by(|a, b| a.first.cmp(&b.first));
    ranges.dedup();
    ranges
}

impl Module {
    /// `None` for other software. That includes the packages of distributions, which have their own versions.
    fn of(affected: &Affected) -> Result<Option<Self>, String> {
        let is_go = |package: &&Package| package.ecosystem.as_ref().is_none_or(|it| it.eq_ignore_ascii_case("go"));
        let Some(package) = affected.package.as_ref().filter(is_go) else { return Ok(None) };
        let Some((component, major)) = AdvisoryComponent::of_module(package.name.trim()) else { return Ok(None) };
        let mut ranges = read_ranges(affected.ranges.as_deref().unwrap_or_default())?;
        if let Some(custom) = affected.ecosystem_specific.get("custom_ranges").filter(|it| !it.is_null()) {
            let custom = read_ranges(&Vec::<Events>::deserialize(custom).map_err(|error| error.to_string())?)?;
            // If the versions are not tags of the module, as with K3s, Go's database says "all" and has the real ranges in
            // `custom`.
            ranges.retain(|range| custom.is_empty() || *range != Range::ALL);
            ranges.extend(custom);
        }
        // If no release contains the fix, GitHub records the end of the range only in this field.
        let last_known = affected.database_specific.get("last_known_affected_version_range").and_then(Json::as_str);
        if let Some(known) = last_known.and_then(|text| Range::try_from(text.replace(' ', "")).ok()) {
            ranges.iter_mut().filter(|range| range.end == Bound::Unbounded).for_each(|it| it.end = known.end.clone());
        }
        for text in affected.versions.iter().flatten() {
            let version: Version = text.parse()?;
            if !ranges.iter().any(|range| range.contains(&version)) {
                ranges.push(Range { first: Some(version.clone()), end: Bound::Included(version) });
            }
        }
        if ranges.is_empty() {
            return Err(format!("it lists no versions of {component}, and Belay cannot compare commits"));
        }
        Ok(Some(Self { component, major, ranges }))
    }

    /// Limits open ranges to the module's major version: for `traefik/v3`, they neither start before 3.0 nor extend to 4.0.
    fn in_its_major(&self) -> impl Iterator<Item = Range> {
        let start_of = |major| Version::before_all([major, 0, 0]);
        self.ranges.iter().map(move |range| {
            let first = range.first.clone().or(self.major.map(start_of));
            let major = first.as_ref().map_or(1, Version::major).max(1);
            let is_open = range.end == Bound::Unbounded && self.component.has_several_majors();
            let end = if is_open { Bound::Excluded(start_of(major.saturating_add(1))) } else { range.end.clone() };
            Range { first, end }
        })
    }
}

fn read_ranges(lists: &[Events]) -> Result<Vec<Range>, String> {
    /// The order of events at the same version: an old range ends before a new one starts, and a range starts before its last
    /// affected version.
    #[derive(PartialEq, Eq, PartialOrd, Ord)]
    enum Kind {
        Fixed,
        Introduced,
        LastAffected,
    }
    let mut ranges = Vec::new();
    for list in lists.iter().filter(|list| !list.kind.eq_ignore_ascii_case("git")) {
        let mut events: Vec<(Option<Version>, Kind)> = Vec::new();
        for Event { introduced, fixed, last_affected } in &list.events {
            for (text, kind) in
                [(introduced, Kind::Introduced), (fixed, Kind::Fixed), (last_affected, Kind::LastAffected)]
            {
                let Some(text) = text.as_deref().map(str::trim) else { continue };
                events.push(((text != "0").then(|| text.parse()).transpose()?, kind));
            }
        }
        if !events.is_empty() && events.iter().all(|(_, kind)| *kind != Kind::Introduced) {
            return Err("a range has no event \"introduced\"; \"0\" stands for the first version".to_owned());
        }
        // The format does not guarantee an order.
        events.sort();
        let mut open: Option<Range> = None;
        for event in events {
            let end = match event {
                (first, Kind::Introduced) => {
                    open.get_or_insert(Range { first, end: Bound::Unbounded });
                    continue;
                }
                (Some(version), Kind::Fixed) => Bound::Excluded(version),
                (Some(version), Kind::LastAffected) => Bound::Included(version),
                (None, _) => continue,
            };
            ranges.extend(open.take().map(|range| Range { end, ..range }));
        }
        ranges.extend(open);
    }
    Ok(ranges)
}
