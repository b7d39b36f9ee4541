//! What the Services of K3s' add-ons expose beyond the cluster.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::ports::is_within;
use crate::{ACCEPT_PREFIX, Change, Comparison, Reading};

/// The prefix of the control name for a Service, as in `service-traefik`.
pub(crate) const SERVICE: &str = "service-";
const BALANCER: &str = "LoadBalancer";

/// Services in `kube-system`, by name.
pub type Services = BTreeMap<String, Exposure>;

/// Who can reach a Service.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
pub struct Exposure {
    #[serde(rename = "type")]
    pub kind: String,
    /// Such as `443/TCP`.
    pub ports: BTreeSet<String>,
    /// Its `externalIPs`.
    pub addresses: BTreeSet<String>,
    /// If empty, a load balancer accepts traffic from any source.
    pub source_ranges: BTreeSet<String>,
}

impl Exposure {
    /// Ranks the type of the Service by how widely it is exposed: `None` (inside the cluster), then NodePort, then LoadBalancer.
    fn exposure_rank(&self) -> Option<usize> {
        ["NodePort", BALANCER].iter().position(|kind| *kind == self.kind)
    }

    /// Whether the source ranges allow traffic from the whole CIDR `range`.
    fn allows_source(&self, range: &str) -> bool {
        let length = |range: &str| range.split_once('/')?.1.parse::<u8>().ok();
        let first = range.split('/').next().and_then(|address| address.parse().ok());
        let covers = |allowed_range: &String| {
            allowed_range == range
                || length(allowed_range) <= length(range) && first.is_some_and(|first| is_within(first, allowed_range))
        };
        self.source_ranges.is_empty() || self.source_ranges.iter().any(covers)
    }

    fn is_wider_than(&self, other: &Self) -> bool {
        let is_exposed = self.exposure_rank().is_some() || !self.addresses.is_empty();
        let has_more_sources = match self.source_ranges.is_empty() {
            true => !other.allows_source("0.0.0.0/0"),
            false => !self.source_ranges.iter().all(|range| other.allows_source(range)),
        };
        self.exposure_rank() > other.exposure_rank()
            || !self.addresses.is_subset(&other.addresses)
            || is_exposed && !self.ports.is_subset(&other.ports)
            || self.kind == BALANCER && has_more_sources
    }

    fn in_words(&self) -> [(&'static str, String); 4] {
        let list = |all: &BTreeSet<String>, none: &str| {
            all.iter().cloned().reduce(|all, next| format!("{all} {next}")).unwrap_or_else(|| none.to_owned())
        };
        [
            ("type", if self.kind.is_empty() { "none".to_owned() } else { self.kind.clone() }),
            ("ports", list(&self.ports, "none")),
            ("external addresses", list(&self.addresses, "none")),
            ("source ranges", list(&self.source_ranges, "any")),
        ]
    }
}

/// Compares only the Services. `accepted` are the names that the user has accepted.
#[must_use]
pub fn compare_services(before: &Reading, now: Option<&Services>, accepted: &[String]) -> Comparison {
    let mut comparison = Comparison::default();
    let no_service = Exposure::default();
    let (Some(before), Some(now)) = (&before.services, now) else {
        if before.services.is_some() || now.is_some() {
            comparison.unknown.push("services".to_owned());
        }
        return comparison;
    };
    for name in before.keys().chain(now.keys()).collect::<BTreeSet<_>>() {
        let (old, new) = (before.get(name).unwrap_or(&no_service), now.get(name).unwrap_or(&no_service));
        let parts = old.in_words().into_iter().zip(new.in_words()).filter(|(old, new)| old != new);
        let parts: Vec<String> = parts.map(|((part, old), (_, new))| format!("{part}: {old} → {new}")).collect();
        let change = |how| {
            Change::shown(
                format!("{SERVICE}{name}"),
                None,
                format!("the Service kube-system/{name} {how} ({})", parts.join(", ")),
            )
        };
        if parts.is_empty() {
            comparison.same += 1;
        } else if new.is_wider_than(old) {
            comparison
                .worse
                .push(change("is exposed more widely").for_gate(format!("{ACCEPT_PREFIX}{SERVICE}{name}"), accepted));
        } else if old.is_wider_than(new) {
            comparison.better.push(change("is less exposed"));
        } else {
            comparison.different.push(change("has changed"));
        }
    }
    comparison
}
