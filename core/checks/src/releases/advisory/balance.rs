//! Compares the security advisories that affect a cluster before and after an upgrade.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use belay_facts::{Facts, K3sVersion};
use jiff::civil::Date;
use serde::{Deserialize, Serialize};

use super::component::AdvisoryComponent;
use super::entry::Advisory;
use super::in_use::InUse;
use super::list::Advisories;
use super::rating::Rating;
use super::version::Version;
use crate::releases::release::Releases;

/// The advisories that an upgrade fixes (`closes`), leaves unfixed (`leaves`) and introduces (`opens`). Each advisory is in one
/// list, and the most severe come first.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct AdvisoryBalance {
    /// Without a target, `leaves` contains the advisories of the running version.
    pub to: Option<K3sVersion>,
    pub closes: Vec<CountedAdvisory>,
    pub leaves: Vec<CountedAdvisory>,
    pub opens: Vec<CountedAdvisory>,
    pub counted: Vec<CountedComponent>,
    /// The components that the cluster may use, but whose version before or after the upgrade is unknown.
    pub not_counted: Vec<AdvisoryComponent>,
    pub list_as_of: Date,
    /// The age of the advisory list, in days, when the balance was computed.
    pub list_days: i32,
    /// The number of user-supplied OSV records that were added to the list.
    pub own_records: usize,
    /// Whether the versions after the upgrade were read from the cluster.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub seen: bool,
    /// The component versions in the downloaded target differ from the tables. The balance uses those of the download.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub unlike_tables: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CountedAdvisory {
    pub id: String,
    pub aliases: Vec<String>,
    pub severity: Rating,
    pub component: AdvisoryComponent,
    /// A summary of the vulnerability. Empty if Belay has no description of it.
    pub problem: String,
    /// The affected versions of the component, such as `>=1.32.0-rc1 <1.32.4-rc1`.
    pub affected: Vec<String>,
    pub sources: Vec<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CountedComponent {
    pub component: AdvisoryComponent,
    pub from: String,
    pub to: String,
}

impl AdvisoryBalance {
    /// `facts_after_run` holds the facts from after the run, if the run has ended.
    pub(crate) fn new(
        (facts, facts_after_run): (&Facts, Option<&Facts>),
        (from, to): (&K3sVersion, Option<&K3sVersion>),
        (list, releases): (&Advisories, &Releases),
        list_days: i32,
    ) -> Self {
        let old = releases.contents(from);
        let new = to.map(|to| releases.contents(to));
        // The version of each component before and after the upgrade.
        let mut versions = BTreeMap::<_, (Version, Version)>::new();
        let mut not_counted = Vec::new();
        for component in AdvisoryComponent::ALL {
            let (before, new) = match InUse::of(component, facts, from) {
                InUse::No => continue,
                InUse::Unknown => (None, None),
                InUse::AsReleased => (old.of(component).cloned(), new.as_ref()),
                InUse::As(version) => (Some(version), new.as_ref()),
                InUse::Pinned(version) => (Some(version), None),
            };
            let after = match facts_after_run {
                Some(facts) => version_after_run(component, facts, from, releases),
                None => new.map_or_else(|| before.clone(), |new| new.of(component).cloned()),
            };
            match before.zip(after) {
                Some(both) => drop(versions.insert(component, both)),
                None => not_counted.push(component),
            }
        }
        // A vulnerability in two components is fixed only if it no longer affects either.
        let mut fates: BTreeMap<&str, (&Advisory, bool, bool)> = BTreeMap::new();
        for advisory in list.on_linux() {
            let Some((before, after)) = versions.get(&advisory.component) else { continue };
            let was_affected = advisory.affects(before);
            let is_affected = advisory.affects(after);
            if was_affected || is_affected {
                let (reported_entry, any_was_affected, any_is_affected) =
                    fates.entry(&advisory.id).or_insert((advisory, false, false));
                if is_affected {
                    *reported_entry = advisory;
                }
                *any_was_affected |= was_affected;
                *any_is_affected |= is_affected;
            }
        }
        let with_fate = |affects_before: bool, affects_after: bool| {
            let found = fates.values().filter(|(_, was, is)| (*was, *is) == (affects_before, affects_after));
            let mut found: Vec<CountedAdvisory> = found.map(|(advisory, ..)| CountedAdvisory::of(advisory)).collect();
            found.sort_by_key(|advisory| (Reverse(advisory.severity), advisory.component));
            found
        };
        let counted = versions.iter().map(|(component, (from, to))| CountedComponent {
            component: *component,
            from: from.to_string(),
            to: to.to_string(),
        });
        Self {
            to: to.cloned(),
            closes: with_fate(true, false),
            leaves: with_fate(true, true),
            opens: with_fate(false, true),
            counted: counted.collect(),
            not_counted,
            list_as_of: list.as_of,
            list_days,
            own_records: list.own_records,
            seen: facts_after_run.is_some(),
            unlike_tables: facts_after_run.is_none() && to.is_some_and(|to| releases.unlike_tables.contains(to)),
        }
    }
}

/// The version of a component after a run. If a node was not upgraded, the advisories of `from` still apply.
fn version_after_run(
    component: AdvisoryComponent,
    facts: &Facts,
    from: &K3sVersion,
    releases: &Releases,
) -> Option<Version> {
    let kubelets = facts.cluster.iter().flat_map(|it| &it.nodes).filter_map(|node| node.kubelet.parse().ok());
    let oldest = kubelets.chain(facts.oldest_version()).min()?.max(from.clone());
    match InUse::of(component, facts, &oldest) {
        InUse::No | InUse::Unknown => None,
        InUse::AsReleased => releases.contents(&oldest).of(component).cloned(),
        InUse::As(version) | InUse::Pinned(version) => Some(version),
    }
}

impl CountedAdvisory {
    fn of(advisory: &Advisory) -> Self {
        let Advisory { id, aliases, component, severity, problem, affected, sources } = advisory.clone();
        Self {
            id,
            aliases,
            severity,
            component,
            problem,
            affected: affected.into_iter().map(String::from).collect(),
            sources,
        }
    }
}
