//! The downtime of one Ingress route, calculated from its probes.

use std::collections::BTreeMap;
use std::time::Duration;

use belay_engine::{SiteAnswer, WatchedSite};
use belay_facts::Span;
use belay_steps::KnownSite;
use tokio::time::Instant;

/// An outage starts and ends halfway between two probes, but at most this far from a failed one. This way, a route that
/// is probed rarely is not charged with downtime that was never observed.
const MAX_UNSEEN: Duration = Duration::from_millis(500);
/// How often a fast route is probed. Its downtime is then known to half a second.
const INTERVAL: Duration = Duration::from_millis(500);
/// The probe interval for a failing route that may ban its clients.
const CAUTIOUS_INTERVAL: Duration = Duration::from_secs(15);
/// The maximum number of samples for a route's median response time.
const MAX_TIMES: usize = 1000;

/// The probe results of one route. A result is dated to when its probe was sent, because a timeout ends long after the outage.
#[derive(Clone, Debug, Default)]
pub struct RouteHistory {
    /// When the last probe that counts was sent, and its answer.
    last: Option<(Instant, SiteAnswer)>,
    /// Later probes, which wait until the ones before them have an answer.
    pending: BTreeMap<Instant, Option<SiteAnswer>>,
    down_since: Option<Instant>,
    downtime: Duration,
    times: Vec<Span>,
    is_rate_limited: bool,
    /// Its owner has removed it, so its current outage is no downtime.
    pub(super) is_removed: bool,
    /// A route that refuses anonymous clients gets one probe after this time.
    requested: Option<Instant>,
}

impl RouteHistory {
    /// Whether the route should be probed when it is due.
    ///
    /// Clients may share their source address with Belay, so its probes must not use up a rate limit, or trigger a ban.
    pub(super) fn wants_probe(&self, known: &KnownSite) -> bool {
        if self.is_rate_limited || known.answer.is_rate_limited() {
            return self.pending.is_empty() && self.down_since.is_some();
        }
        let is_requested = self.requested.is_some_and(|since| !self.has_answer_since(since));
        let is_public = !known.answer.is_refusal();
        is_public || (self.pending.is_empty() && (is_requested || self.down_since.is_some()))
    }

    pub(super) fn set_removed(&mut self, is_removed: bool, now: Instant) {
        self.is_removed = is_removed && self.down_since.is_some();
        if self.is_removed {
            self.down_since = Some(now);
        }
    }

    pub(super) fn request_probe(&mut self, since: Instant) {
        self.requested = Some(since);
    }

    /// Whether the route has no response since this time, but will get one.
    pub(super) fn is_awaited(&self, known: &KnownSite, since: Instant) -> bool {
        !self.has_answer_since(since) && (self.wants_probe(known) || !self.pending.is_empty())
    }

    fn has_answer_since(&self, since: Instant) -> bool {
        self.last.as_ref().is_some_and(|(at, _)| *at >= since)
    }

    /// How long after a probe the next one follows. An application that is slow, or has become slow, must keep most of its time
    /// for its users: probes that queue up would time out, and roll back a healthy release.
    pub(super) fn interval(&self, known: &KnownSite) -> Duration {
        if self.down_since.is_some() && (self.is_rate_limited || known.answer.is_refusal()) {
            return CAUTIOUS_INTERVAL;
        }
        let least = if self.pending.is_empty() { INTERVAL } else { 2 * INTERVAL };
        let last = self.last.as_ref().map(|(_, answer)| answer).filter(|answer| answer.is_good());
        least.max(4 * known.answer.took.duration()).max(last.map_or(Duration::ZERO, |it| 2 * it.took.duration()))
    }

    pub(super) fn sent(&mut self, at: Instant) {
        self.pending.insert(at, None);
    }

    /// `answer` is `None` if the request never left this machine.
    pub(super) fn answered(&mut self, sent: Instant, answer: Option<SiteAnswer>, known: &KnownSite) {
        match answer {
            Some(answer) => self.pending.insert(sent, Some(answer)),
            None => self.pending.remove(&sent),
        };
        while let Some(first) = self.pending.first_entry().filter(|first| first.get().is_some()) {
            let (sent, answer) = first.remove_entry();
            if let Some(answer) = answer {
                self.add(sent, answer, known);
            }
        }
    }

    fn add(&mut self, sent: Instant, answer: SiteAnswer, known: &KnownSite) {
        // The route is not probed again, so the result of a probe that was still in flight would persist for the rest of the run.
        if self.is_rate_limited && self.down_since.is_none() {
            return;
        }
        self.is_rate_limited |= answer.is_rate_limited();
        // A rate-limit response must not hide that the route was failing.
        let answer = match &self.last {
            Some((_, last)) if answer.is_rate_limited() && self.down_since.is_some() => last.clone(),
            _ => answer,
        };
        let before = self.last.as_ref().map_or(sent, |(at, _)| *at);
        let unseen = MAX_UNSEEN.min(sent.duration_since(before) / 2);
        if answer.is_worse_than(&known.answer) {
            self.down_since.get_or_insert(sent - unseen);
        } else {
            if let Some(since) = self.down_since.take() {
                if !std::mem::take(&mut self.is_removed) {
                    self.downtime += (before + unseen).duration_since(since);
                }
                // Response times from before the outage say nothing about the version that is serving now.
                self.times.clear();
            }
            if self.times.len() < MAX_TIMES {
                self.times.push(answer.took);
            }
        }
        self.last = Some((sent, answer));
    }

    pub(super) fn report(&self, known: &KnownSite, now: Instant) -> WatchedSite {
        let mut times = self.times.clone();
        times.sort();
        let median = times.get(times.len() / 2).copied();
        let last = self.last.as_ref().map(|(_, answer)| answer.clone());
        let last = last.map(|answer| match median {
            Some(took) if self.down_since.is_none() => SiteAnswer { took, ..answer },
            _ => answer,
        });
        let downtime = self.downtime + self.down_since.map_or(Duration::ZERO, |since| now.duration_since(since));
        known.with_answer(last, downtime.into())
    }
}
