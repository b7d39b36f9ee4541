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

/// The advisories that an upgrade closes, leaves and opens. Each is in one of the lists, and the worst come first.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct AdvisoryBalance {
    /// Without a target, `leaves` has the advisories of what runs.
    pub to: Option<K3sVersion>,
    pub closes: Vec<CountedAdvisory>,
    pub leaves: Vec<CountedAdvisory>,
    pub opens: Vec<CountedAdvisory>,
    pub counted: Vec<CountedComponent>,
    /// The components that the cluster may use, and whose version before or after is unknown.
    pub not_counted: Vec<AdvisoryComponent>,
    pub list_as_of: Date,
    /// The age of the list when this was counted.
    pub list_days: i32,
    /// How many OSV records of the user were added to the list.
    pub own_records: usize,
    /// Whether the versions after the upgrade were read from the cluster.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub seen: bool,
    /// The downloaded target has other versions of its components than the tables say, and these were counted.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub unlike_tables: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CountedAdvisory {
    pub id: String,
    pub aliases: Vec<String>,
    pub severity: Rating,
    pub component: AdvisoryComponent,
    /// Empty if Belay knows only the numbers.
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
    /// `afterwards` are the facts from after the run, if it has ended.
    pub(crate) fn new(
        (facts, afterwards): (&Facts, Option<&Facts>),
        (from, to): (&K3sVersion, Option<&K3sVersion>),
        (list, releases): (&Advisories, &Releases),
        list_days: i32,
    ) -> Self {
        let (old, new) = (releases.contents(from), to.map(|to| releases.contents(to)));
        let (mut versions, mut not_counted) = (BTreeMap::<_, (Version, Version)>::new(), Vec::new());
        for component in AdvisoryComponent::ALL {
            let (before, new) = match InUse::of(component, facts, from) {
                InUse::No => continue,
                InUse::Unknown => (None, None),
                InUse::AsReleased => (old.of(component).cloned(), new.as_ref()),
                InUse::As(version) => (Some(version), new.as_ref()),
                InUse::Pinned(version) => (Some(version), None),
            };
            let after = match afterwards {
                Some(facts) => running(component, facts, from, releases),
                None => new.map_or_else(|| before.clone(), |new| new.of(component).cloned()),
            };
            match before.zip(after) {
                Some(both) => drop(versions.insert(component, both)),
                None => not_counted.push(component),
            }
        }
        // A flaw of two components is closed only if neither has it any more.
        let mut fates: BTreeMap<&str, (&Advisory, bool, bool)> = BTreeMap::new();
        for advisory in list.on_linux() {
            let Some((before, after)) = versions.get(&advisory.component) else { continue };
            let (was, is) = (advisory.affects(before), advisory.affects(after));
            if was || is {
                let fate = fates.entry(&advisory.id).or_insert((advisory, was, is));
                *fate = (if is { advisory } else { fate.0 }, fate.1 || was, fate.2 || is);
            }
        }
        let with_fate = |wanted: (bool, bool)| {
            let found = fates.values().filter(|(_, was, is)| (*was, *is) == wanted);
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
            closes: with_fate((true, false)),
            leaves: with_fate((true, true)),
            opens: with_fate((false, true)),
            counted: counted.collect(),
            not_counted,
            list_as_of: list.as_of,
            list_days,
            own_records: list.own_records,
            seen: afterwards.is_some(),
            unlike_tables: afterwards.is_none() && to.is_some_and(|to| releases.unlike_tables.contains(to)),
        }
    }
}

/// The version of a component after a run. A node that stayed behind keeps the advisories of `from` open.
fn running(component: AdvisoryComponent, facts: &Facts, from: &K3sVersion, releases: &Releases) -> Option<Version> {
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
