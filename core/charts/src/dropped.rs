//! Finds the user-supplied values that the running chart reads and the next one does not.

use std::collections::{BTreeMap, BTreeSet};

use belay_facts::{ChartValues, DroppedValue};

use crate::Reads;
use crate::reads::ANY;

/// The values that Traefik's chart has renamed, in order: the major version of the change, the old name and the new name.
const RENAMED: [(u32, &str, &str); 14] = [
    (34, "ports.*.redirectTo.port", "ports.*.redirections.entryPoint.to"),
    (34, "ports.*.redirectTo", "ports.*.redirections.entryPoint"),
    (39, "ports.*.redirections", "ports.*.http.redirections"),
    (39, "ports.*.middlewares", "ports.*.http.middlewares"),
    (39, "ports.*.tls", "ports.*.http.tls"),
    (40, "providers.kubernetesIngressNginx", "providers.kubernetesIngressNGINX"),
    (40, "service.type", "service.spec.type"),
    (40, "service.loadBalancerSourceRanges", "service.spec.loadBalancerSourceRanges"),
    (40, "service.loadBalancerClass", "service.spec.loadBalancerClass"),
    (40, "service.externalIPs", "service.spec.externalIPs"),
    (40, "service.ipFamilyPolicy", "service.spec.ipFamilyPolicy"),
    (40, "service.ipFamilies", "service.spec.ipFamilies"),
    (41, "logs.general", "log"),
    (41, "logs.access", "accessLog"),
];
/// Each Service under this prefix accepts the same values as `service` itself.
const FURTHER_SERVICES: &str = "service.additionalServices.";

/// Finds dropped values from the templates of the next chart. `None` if it is unknown which values the running chart reads.
#[must_use]
pub fn dropped_by_chart(values: &ChartValues, next: &Reads) -> Option<Vec<DroppedValue>> {
    let ignored = values.in_effect.as_ref()?.iter().filter(|key| !next.has(key));
    // A template may pass on a whole subtree, such as `service.spec`. Then only the user's own values reveal the new name.
    let mut deeper: BTreeMap<String, &String> = BTreeMap::new();
    let in_effect: BTreeSet<&String> = values.in_effect.iter().flatten().collect();
    for name in values.keys.iter().filter(|name| next.has(name)) {
        let levels: Vec<&str> = name.split('.').collect();
        if let [above @ .., _, last] = levels.as_slice() {
            let shorter = format!("{}.{last}", above.join("."));
            if in_effect.contains(&shorter) {
                deeper.insert(shorter, name);
            }
        }
    }
    let new_name = |key: &str| {
        later_names(key, 0, u32::MAX)
            .into_iter()
            .find(|name| next.has(name))
            .or_else(|| next.one_level_deeper(key))
            .or_else(|| deeper.get(key).copied().cloned())
    };
    Some(ignored.filter_map(|key| unless_set_twice(values, key, new_name(key))).collect())
}

/// Finds dropped values from the table of renames in Traefik's chart. `from` and `to` are the chart's major versions in two
/// releases.
#[must_use]
pub fn dropped_by_table(values: &ChartValues, from: u32, to: u32) -> Vec<DroppedValue> {
    if values.chart != "traefik" {
        return Vec::new();
    }
    let is_last_level = |key: &&String| {
        let below = format!("{key}.");
        !values.keys.get(values.keys.partition_point(|it| *it < below)).is_some_and(|it| it.starts_with(&below))
    };
    // The running chart may be older than the chart of the running release, so prefer the values that it actually reads.
    let (keys, from): (Vec<&String>, u32) = match &values.in_effect {
        Some(keys) => (keys.iter().collect(), 0),
        None => (values.keys.iter().filter(is_last_level).collect(), from),
    };
    keys.into_iter().filter_map(|key| unless_set_twice(values, key, Some(later_names(key, from, to).pop()?))).collect()
}

/// Describes a dropped value. `None` if the user has also set it under the new name.
fn unless_set_twice(values: &ChartValues, key: &str, new_name: Option<String>) -> Option<DroppedValue> {
    let is_set = new_name.as_ref().is_some_and(|name| values.keys.binary_search(name).is_ok());
    // Without Helm's record, the value may equal the chart's default, in which case dropping it does not widen access.
    let limits_access = values.in_effect.is_some() && limits_access(key);
    (!is_set).then(|| DroppedValue { chart: values.chart.clone(), key: key.to_owned(), new_name, limits_access })
}

fn limits_access(key: &str) -> bool {
    let key = key.to_ascii_lowercase();
    let is_limit = |level: &str| {
        level.starts_with("tls") || ["sourcerange", "redirect", "middleware"].iter().any(|word| level.contains(word))
    };
    key.split('.').any(is_limit) || key.starts_with("service.") && key.ends_with(".type")
}

/// The names that a value is given in the chart versions after `from`, up to and including `to`.
fn later_names(key: &str, from: u32, to: u32) -> Vec<String> {
    if let Some((service, rest)) = key.strip_prefix(FURTHER_SERVICES).and_then(|rest| rest.split_once('.')) {
        let service_prefix = format!("{FURTHER_SERVICES}{service}");
        let names = names_in_table(&format!("service.{rest}"), from, to);
        return names.iter().map(|name| name.replacen("service", &service_prefix, 1)).collect();
    }
    names_in_table(key, from, to)
}

fn names_in_table(key: &str, from: u32, to: u32) -> Vec<String> {
    let mut names: Vec<String> = Vec::new();
    for (_, old, new) in RENAMED.iter().filter(|(major, ..)| from < *major && *major <= to) {
        let name = names.last().map_or(key, String::as_str);
        let port = name.split('.').nth(1).unwrap_or_default();
        let rest = name.strip_prefix(&old.replace(ANY, port)).filter(|rest| rest.is_empty() || rest.starts_with('.'));
        names.extend(rest.map(|rest| new.replace(ANY, port) + rest));
    }
    names
}
