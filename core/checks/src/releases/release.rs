//! The release tables: which releases exist, which components they contain, and which problems they have.

use std::collections::{BTreeMap, BTreeSet};

use belay_facts::K3sVersion;
use jiff::civil::Date;
use serde::{Deserialize, Serialize};

use crate::findings::error::KnowledgeError;
use crate::findings::finding::Severity;
use crate::releases::components::Components;
use crate::releases::contents::Contents;
use crate::rules::date::{date, maybe_date};

/// The release tables (`knowledge/releases.toml`). Their keys are full tags, because components change in patch releases
/// and even between builds (`+k3sN`) of one patch release.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Releases {
    #[serde(deserialize_with = "date")]
    pub as_of: Date,
    pub sources: Vec<String>,
    /// The release in K3s' channel `stable` on the day `as_of`.
    pub(crate) stable: Option<K3sVersion>,
    minor: Vec<Minor>,
    component: Vec<Component>,
    pub(crate) hazard: Vec<Hazard>,
    /// Releases that Belay has seen, with the components that it found in them. These only fill gaps in the tables.
    #[serde(skip)]
    learned: BTreeMap<K3sVersion, Components>,
    #[serde(default)]
    contents: BTreeMap<K3sVersion, Contents>,
    /// The releases whose reported contents differ from the tables.
    #[serde(skip)]
    pub(crate) unlike_tables: BTreeSet<K3sVersion>,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Minor {
    minor: u32,
    first: K3sVersion,
    latest: K3sVersion,
    #[serde(deserialize_with = "date")]
    latest_on: Date,
    #[serde(default, deserialize_with = "maybe_date")]
    end_of_life: Option<Date>,
    /// All its releases, in order. Empty if the tables do not list them.
    #[serde(default)]
    builds: Vec<K3sVersion>,
    /// Its newest release with a row in `contents`. The rows come from the release notes, so the notes of later releases were not read.
    #[serde(skip)]
    last_with_contents: Option<K3sVersion>,
}

impl Minor {
    /// The newest release whose components and hazards the tables know. Of later ones, they know only that they exist.
    fn last_known(&self) -> &K3sVersion {
        self.last_with_contents.as_ref().unwrap_or(&self.latest)
    }
}

/// One version of one component, over a range of tags.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Component {
    name: ComponentName,
    version: String,
    from: K3sVersion,
    before: Option<K3sVersion>,
}

impl Component {
    fn range(&self) -> Range {
        Range { from: self.from.clone(), before: self.before.clone() }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum ComponentName {
    Etcd,
    Containerd,
    Kine,
    TraefikChart,
}

/// The tags of one minor from `from` up to, but not including, `before`. If `before` is `None`, the range ends with the last tag
/// in the table.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
struct Range {
    from: K3sVersion,
    before: Option<K3sVersion>,
}

/// A known problem of some releases.
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct Hazard {
    pub id: String,
    pub severity: Severity,
    pub problem: String,
    /// The releases that contain the fix, as free text.
    pub fixed: String,
    /// The affected datastore: `sqlite`, `etcd`, `external` or `any`.
    #[serde(default = "any")]
    pub datastore: String,
    pub sources: Vec<String>,
    #[serde(skip_serializing)]
    ranges: Vec<Range>,
}

fn any() -> String {
    "any".to_owned()
}

/// What the tables say about one tag. `None` means that it is not known.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Release {
    /// Whether the tables know the components and hazards of this tag. They never cover pre-releases and development builds.
    pub known: bool,
    /// The version of etcd, such as `3.6.7`.
    pub etcd: Option<String>,
    pub etcd_minor: Option<u32>,
    pub etcd_patch: Option<u32>,
    pub containerd_minor: Option<String>,
    pub kine_minor: Option<String>,
    /// The major version of Traefik's chart.
    pub traefik_chart: Option<u32>,
    pub end_of_life: Option<Date>,
    /// The newest known tag of the same minor. `latest_on` is its date.
    pub latest: Option<K3sVersion>,
    pub latest_on: Option<Date>,
    pub hazards: Vec<Hazard>,
}

impl Release {
    /// Returns the minor versions of the components that write to the disk, apart from Kubernetes itself.
    #[must_use]
    pub fn minors(&self) -> [(&'static str, Option<String>); 3] {
        [
            ("etcd", self.etcd.as_deref().map(minor_name)),
            ("kine", self.kine_minor.clone()),
            ("containerd", self.containerd_minor.clone()),
        ]
    }
}

impl Releases {
    /// When the newest release in the table was published.
    #[must_use]
    pub fn newest_on(&self) -> Date {
        self.minor.iter().map(|minor| minor.latest_on).max().unwrap_or(self.as_of)
    }

    /// Reads `knowledge/releases.toml`.
    ///
    /// # Errors
    /// If the text is not TOML of this shape, or if a range is empty or spans two minors.
    pub fn parse(text: &str) -> Result<Self, KnowledgeError> {
        let file = "releases.toml";
        let tables: Self = toml::from_str(text)
            .map_err(|source| KnowledgeError::Toml { file: file.into(), source: Box::new(source) })?;
        tables.validated()
    }

    /// Returns the tables if they are consistent.
    pub(crate) fn validated(mut self) -> Result<Self, KnowledgeError> {
        let file = "releases.toml";
        for minor in &mut self.minor {
            minor.last_with_contents =
                self.contents.keys().rfind(|tag| tag.minor == minor.minor && **tag <= minor.latest).cloned();
            let ends = minor.builds.first().zip(minor.builds.last());
            let is_complete = ends.is_none_or(|ends| ends == (&minor.first, &minor.latest)) && minor.builds.is_sorted();
            if !is_complete {
                let why = format!("the builds of 1.{} do not go from the first to the latest, in order", minor.minor);
                return Err(KnowledgeError::rule(file, why));
            }
        }
        let of_components = self.component.iter().map(Component::range);
        let mut ranges = of_components.chain(self.hazard.iter().flat_map(|hazard| hazard.ranges.clone()));
        if let Some(why) = ranges.find_map(|range| self.range_error(&range)) {
            return Err(KnowledgeError::rule(file, why));
        }
        Ok(self)
    }

    /// Returns the reason if the ranges of a hazard do not fit these tables.
    pub(crate) fn hazard_error(&self, hazard: &Hazard) -> Option<String> {
        if hazard.ranges.is_empty() {
            return Some("it has no range".to_owned());
        }
        hazard.ranges.iter().find_map(|range| {
            let is_unknown = !self.lists(&range.from);
            let unknown = || is_unknown.then(|| format!("{} is not in the release tables", range.from));
            self.range_error(range).or_else(unknown)
        })
    }

    fn range_error(&self, range: &Range) -> Option<String> {
        if self.minor_of(&range.from).is_none() {
            return Some(format!("{} belongs to no [[minor]]", range.from));
        }
        let before = range.before.as_ref();
        let empty = before.is_some_and(|before| *before <= range.from || before.minor != range.from.minor);
        empty.then(|| format!("the range from {} is empty or spans more than one minor version", range.from))
    }

    fn minor_of(&self, tag: &K3sVersion) -> Option<&Minor> {
        self.minor.iter().find(|minor| tag.major == 1 && minor.minor == tag.minor)
    }

    /// Whether the tables have the components and known problems of `tag`, and not only its name.
    fn knows(&self, tag: &K3sVersion) -> bool {
        self.lists(tag) && !self.may_be_newer(tag)
    }

    /// Whether `tag` is a final release between the first and the latest release of a minor in the tables.
    fn lists(&self, tag: &K3sVersion) -> bool {
        let covered = |minor: &Minor| minor.first <= *tag && *tag <= minor.latest;
        tag.pre.is_none() && tag.k3s.is_some() && self.minor_of(tag).is_some_and(covered)
    }

    fn covers(&self, range: &Range, tag: &K3sVersion) -> bool {
        let before = range.before.as_ref().is_none_or(|before| tag < before);
        self.lists(tag) && tag.minor == range.from.minor && range.from <= *tag && before
    }

    fn component(&self, name: ComponentName, tag: &K3sVersion) -> Option<&str> {
        let found = self.component.iter().find(|c| c.name == name && self.knows(tag) && self.covers(&c.range(), tag));
        found.map(|component| component.version.as_str()).or_else(|| {
            let learned = self.learned.get(tag)?;
            match name {
                ComponentName::Etcd => learned.etcd.as_deref(),
                ComponentName::Containerd => learned.containerd.as_deref(),
                ComponentName::Kine => learned.kine.as_deref(),
                ComponentName::TraefikChart => None,
            }
        })
    }

    /// For a tag that the tables lack, the version in the newest release before it.
    fn inherited(&self, name: ComponentName, tag: &K3sVersion) -> Option<&str> {
        if tag.major != 1 || self.knows(tag) {
            return None;
        }
        let earlier = self.component.iter().filter(|component| component.name == name && component.from <= *tag);
        let newest = earlier.max_by_key(|component| &component.from);
        newest.map(|component| component.version.as_str())
    }

    /// Records that a release exists, and which components it contains.
    pub fn learn(&mut self, tag: &K3sVersion, components: Components) {
        let before = self.learned.remove(tag).unwrap_or_default();
        self.learned.insert(tag.clone(), before.or(components));
    }

    /// Records the contents that a release reports. They override the tables, because it may be a custom build.
    pub(crate) fn learn_contents(&mut self, tag: &K3sVersion, reported: &Contents) {
        let before = self.contents.remove(tag).unwrap_or_default();
        if before.contradicts(reported) {
            self.unlike_tables.insert(tag.clone());
        }
        self.contents.insert(tag.clone(), before.overruled_by(reported));
    }

    /// Returns the exact versions of the components of `tag`, as far as they are known.
    #[must_use]
    pub fn contents(&self, tag: &K3sVersion) -> Contents {
        let from_tag = Contents::of_tag(tag, self.component(ComponentName::Etcd, tag));
        self.contents.get(tag).into_iter().fold(from_tag, Contents::overruled_by)
    }

    /// Returns the newest tag of every minor in the tables, oldest minor first.
    pub fn latest(&self) -> impl Iterator<Item = &K3sVersion> {
        self.minor.iter().map(|minor| &minor.latest)
    }

    /// Returns all releases that are known to exist, oldest first. If the tables do not list the builds of a minor, these are the
    /// tags that they mention.
    #[must_use]
    pub fn builds(&self) -> BTreeSet<&K3sVersion> {
        let listed = self.minor.iter().flat_map(|minor| &minor.builds);
        let first_and_latest = self.minor.iter().flat_map(|minor| [&minor.first, &minor.latest]);
        let component_changes = self.component.iter().map(|component| &component.from);
        let newer = self.learned.keys().filter(|tag| self.is_newer_release(tag));
        listed.chain(first_and_latest).chain(component_changes).filter(|tag| self.exists(tag)).chain(newer).collect()
    }

    /// Whether `tag` may be a release. If the tables do not list the builds of a minor, this is true for every tag that they
    /// cover.
    #[must_use]
    pub fn exists(&self, tag: &K3sVersion) -> bool {
        let listed = |minor: &Minor| minor.builds.is_empty() || minor.builds.contains(tag);
        self.lists(tag) && self.minor_of(tag).is_some_and(listed)
    }

    /// Returns the known releases just before and just after `tag`.
    #[must_use]
    pub fn nearest(&self, tag: &K3sVersion) -> Vec<&K3sVersion> {
        let builds = self.builds();
        let below = builds.iter().rfind(|build| **build < tag);
        let above = builds.iter().find(|build| **build > tag);
        below.into_iter().chain(above).copied().collect()
    }

    /// Whether `tag` may be a release that is newer than those that the tables know: a later patch of a minor that they have, or of a later
    /// minor.
    #[must_use]
    pub fn may_be_newer(&self, tag: &K3sVersion) -> bool {
        match self.minor_of(tag) {
            Some(minor) => minor.last_known() < tag,
            None => tag.major == 1 && self.is_later_minor(tag.minor),
        }
    }

    /// Like [`Self::may_be_newer`], but not for pre-releases and development builds.
    pub(crate) fn is_newer_release(&self, tag: &K3sVersion) -> bool {
        tag.pre.is_none() && tag.k3s.is_some() && self.may_be_newer(tag)
    }

    /// Whether this Kubernetes minor is newer than the tables, so that Belay does not know what it removes.
    #[must_use]
    pub fn is_later_minor(&self, minor: u32) -> bool {
        self.minor.iter().all(|known| known.minor < minor)
    }

    /// Returns everything that Belay knows about `tag`.
    #[must_use]
    pub fn look_up(&self, tag: &K3sVersion) -> Release {
        self.describe(tag, |name| self.component(name, tag))
    }

    /// Like [`Self::look_up`], with a lower bound for each component that is unknown because the tables lack the tag.
    #[must_use]
    pub fn at_least(&self, tag: &K3sVersion) -> Release {
        self.describe(tag, |name| self.component(name, tag).or_else(|| self.inherited(name, tag)))
    }

    fn describe<'a>(&self, tag: &K3sVersion, component: impl Fn(ComponentName) -> Option<&'a str>) -> Release {
        let minor = self.minor_of(tag);
        let etcd = component(ComponentName::Etcd);
        let etcd_part =
            |index| etcd.and_then(|version| version.split('.').nth(index)).and_then(|part| part.parse().ok());
        let minor_part = |name| component(name).map(minor_name);
        let affects_tag = |hazard: &&Hazard| hazard.ranges.iter().any(|range| self.covers(range, tag));
        Release {
            known: self.knows(tag),
            etcd: etcd.map(str::to_owned),
            etcd_minor: etcd_part(1),
            etcd_patch: etcd_part(2),
            containerd_minor: minor_part(ComponentName::Containerd),
            kine_minor: minor_part(ComponentName::Kine),
            traefik_chart: component(ComponentName::TraefikChart).and_then(|major| major.parse().ok()),
            end_of_life: minor.and_then(|minor| minor.end_of_life),
            latest: minor.map(|minor| minor.latest.clone()),
            latest_on: minor.map(|minor| minor.latest_on),
            hazards: self.hazard.iter().filter(affects_tag).cloned().collect(),
        }
    }
}

/// Returns `2.2` for `2.2.3`.
fn minor_name(version: &str) -> String {
    version.split('.').take(2).collect::<Vec<_>>().join(".")
}
