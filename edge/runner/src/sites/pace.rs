//! Decides when each Ingress route is probed.

use std::collections::BTreeMap;
use std::time::Duration;

use belay_steps::KnownSite;
use tokio::time::Instant;

/// The least time between any two probes. With more than ten routes, each is probed less often.
const SPACING: Duration = Duration::from_millis(50);
/// How many routes keep their interval however many others there are.
const MAX_SENTINELS: usize = 3;

pub(super) struct Pace {
    routes: Vec<Route>,
    next: Instant,
}

struct Route {
    due: Instant,
    /// The fastest route of its load balancer port, which shows exactly how long the ingress controller was down.
    is_sentinel: bool,
}

impl Pace {
    pub(super) fn new(known: &[KnownSite], now: Instant) -> Self {
        let mut fastest = BTreeMap::new();
        for (index, it) in known.iter().enumerate().filter(|(_, it)| !it.answer.is_refusal()) {
            let route = (it.answer.took, index);
            fastest.entry(&it.site.endpoint).and_modify(|best| *best = route.min(*best)).or_insert(route);
        }
        let sentinels: Vec<usize> = fastest.into_values().map(|(_, index)| index).take(MAX_SENTINELS).collect();
        let route = |index| Route { due: now, is_sentinel: sentinels.contains(&index) };
        Self { routes: (0..known.len()).map(route).collect(), next: now }
    }

    /// When the next probe is due; `None` without routes.
    pub(super) fn next(&self) -> Option<Instant> {
        Some(self.routes.iter().map(|route| route.due).min()?.max(self.next))
    }

    /// Takes the route to probe now, by its index. `interval` says when a route is due again.
    pub(super) fn take(&mut self, now: Instant, interval: impl Fn(usize) -> Duration) -> Option<usize> {
        let due = self.routes.iter_mut().enumerate().filter(|(_, route)| route.due <= now);
        let (index, route) = due.min_by_key(|(_, route)| (!route.is_sentinel, route.due))?;
        route.due = now + interval(index);
        self.next = now + SPACING;
        Some(index)
    }
}
