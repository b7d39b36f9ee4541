//! Compares how often containers restart after an upgrade with how often they did before it.

use std::collections::BTreeMap;

use belay_facts::{PodRestarts, Span};
use jiff::Timestamp;
use serde::{Deserialize, Serialize};

const DAY: u64 = 86_400;

/// A pod, and how often its containers were restarted. A pod that was replaced has another `uid`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PodLife {
    /// Namespace and name.
    pub pod: String,
    pub uid: String,
    pub restarts: u32,
    /// What it belongs to, such as `Deployment shop/web`. Empty in journals of earlier versions.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub workload: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub created: Option<Timestamp>,
}

/// How often the containers of each workload restarted since the run, and before it. `before` was read at `begun`, before the
/// run stopped K3s, and `after` at its end.
#[must_use]
pub fn restarts_since(
    (before, begun): (&[PodLife], Timestamp),
    after: &[PodLife],
    (now, since): (&[PodLife], Span),
) -> Vec<PodRestarts> {
    let at_end: BTreeMap<&str, u32> = after.iter().map(|pod| (pod.uid.as_str(), pod.restarts)).collect();
    let mut counts: BTreeMap<&str, u32> = BTreeMap::new();
    for pod in now {
        let new = pod.restarts.saturating_sub(at_end.get(pod.uid.as_str()).copied().unwrap_or(0));
        *counts.entry(name(pod)).or_default() += new;
    }
    // The rates of a workload's pods are summed, like their restarts since the run. Counting in thousandths keeps many low rates from
    // rounding to zero.
    let per_day_before = |workload: &str| {
        let rate = |pod: &PodLife| {
            let age_seconds = u64::try_from(begun.duration_since(pod.created?).as_secs()).ok()?;
            Some(u64::from(pod.restarts) * DAY * 1000 / age_seconds.max(1))
        };
        before.iter().filter(|pod| name(pod) == workload).filter_map(rate).sum::<u64>() / 1000
    };
    let restarted = counts.into_iter().filter(|(_, count)| *count > 0);
    restarted
        .map(|(workload, count)| PodRestarts {
            workload: workload.to_owned(),
            count,
            per_day: u64::from(count) * DAY / since.as_seconds().max(1),
            per_day_before: per_day_before(workload),
        })
        .collect()
}

fn name(pod: &PodLife) -> &str {
    if pod.workload.is_empty() { &pod.pod } else { &pod.workload }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn restarts_are_counted_for_each_workload_from_the_end_of_the_run() {
        let created: Timestamp = "2026-12-20T10:00:00Z".parse().unwrap();
        let begun: Timestamp = "2026-12-22T10:00:00Z".parse().unwrap();
        let pod = |uid: &str, restarts, workload: &str| PodLife {
            pod: format!("shop/{uid}"),
            uid: uid.into(),
            restarts,
            workload: workload.into(),
            created: Some(created),
        };
        let before = [pod("a", 4, "Deployment shop/web"), pod("b", 0, "Deployment shop/web"), pod("c", 9, "")];
        // The run itself restarted the container of `a` once.
        let after = [pod("a", 5, "Deployment shop/web"), pod("b", 0, "Deployment shop/web"), pod("c", 9, "")];
        let now = [pod("a", 7, "Deployment shop/web"), pod("new", 1, "Deployment shop/web"), pod("c", 9, "")];
        let found = restarts_since((&before, begun), &after, (&now, Span::seconds(3600)));
        let expected = PodRestarts { workload: "Deployment shop/web".into(), count: 3, per_day: 72, per_day_before: 2 };
        assert_eq!(found, [expected]);
    }

    #[test]
    fn three_replicas_at_an_unchanged_rate_are_no_worse() {
        let pods = |restarts| {
            let created = "2026-12-21T10:00:00Z".parse().ok();
            ["a", "b", "c"].map(|uid| PodLife {
                pod: uid.into(),
                uid: uid.into(),
                restarts,
                workload: "web".into(),
                created,
            })
        };
        let begun = "2026-12-22T10:00:00Z".parse().unwrap();
        let found = restarts_since((&pods(10), begun), &pods(10), (&pods(20), Span::seconds(DAY)));
        assert_eq!((found[0].per_day_before, found[0].per_day), (30, 30));
    }
}
