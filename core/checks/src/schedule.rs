//! Decides whether a scheduled upgrade may start now, and if not, when it may.

mod obstacle;
mod window;

use std::ops::Range;

use belay_facts::{K3sVersion, Span};
use jiff::civil::Date;
use jiff::tz::TimeZone;
use jiff::{RoundMode, Timestamp, TimestampRound, Unit};

pub use obstacle::Obstacle;
pub use window::Window;

const PASS_MINUTES: u8 = 15;
/// `belay.timer` starts a reconciliation every quarter of an hour.
pub const RECONCILIATION_INTERVAL: Span = Span::seconds(PASS_MINUTES as u64 * 60);
/// The minimum time between the starts of two hops or attempts, if there is no maintenance window.
const MIN_TIME_BETWEEN_RUNS: Span = Span::seconds(24 * 60 * 60);

/// When a policy allows upgrades.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Schedule {
    pub minimum_age: Span,
    /// The maintenance window. `None` allows upgrades at any time.
    pub window: Option<Window>,
    pub freezes: Vec<Freeze>,
    /// The time zone of the window and of the freezes.
    pub zone: TimeZone,
}

/// A range of days without upgrades, including the first and the last day.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Freeze {
    pub from: Date,
    pub to: Date,
    pub why: Option<String>,
}

/// A release that the cluster does not run yet, and the stored state that affects when the upgrade may start.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Candidate {
    pub release: K3sVersion,
    pub first_seen: Timestamp,
    pub paused_until: Option<Timestamp>,
    /// When the last hop or attempt started.
    pub last_start: Option<Timestamp>,
    pub lacks_approval: bool,
}

/// Whether the upgrade may start now.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Decision {
    /// From `until` on, the run must not stop K3s any more.
    Go { until: Option<Timestamp> },
    /// `next` is the first reconciliation at which nothing but a missing approval can delay the upgrade.
    Wait { obstacles: Vec<Obstacle>, next: Option<Timestamp> },
}

impl Schedule {
    #[must_use]
    pub fn may_start(&self, candidate: &Candidate, now: Timestamp) -> Decision {
        let waits = self.expiring_obstacles(candidate, now);
        let earliest = waits.iter().map(|(until, _)| *until).fold(now, Ord::max);
        let mut obstacles: Vec<Obstacle> = waits.into_iter().map(|(_, obstacle)| obstacle).collect();
        obstacles.extend(self.freeze_at(now).cloned().map(Obstacle::Frozen));
        let opening = self.opening_at(now);
        // The maintenance window is closed most of the time, so report it only if there is no other obstacle.
        if obstacles.is_empty() && self.window.is_some() && opening.is_none() {
            obstacles.push(Obstacle::OutsideWindow);
        }
        if candidate.lacks_approval {
            obstacles.push(Obstacle::NotApproved);
        }
        if obstacles.is_empty() {
            let freezes = self.freezes.iter().map(|freeze| self.time_of(freeze).start).filter(|start| *start > now);
            return Decision::Go { until: freezes.chain(opening.map(|open| open.end)).min() };
        }
        let next = self.next_allowed_reconciliation(earliest, &mut obstacles);
        Decision::Wait { obstacles, next }
    }

    /// Formats a timestamp in the policy's time zone: `Sat 2027-01-09 02:00`.
    #[must_use]
    pub fn local_time(&self, at: Timestamp) -> String {
        let format = if self.zone == TimeZone::UTC { "%a %Y-%m-%d %H:%M UTC" } else { "%a %Y-%m-%d %H:%M" };
        at.to_zoned(self.zone.clone()).strftime(format).to_string()
    }

    /// The obstacles that expire and do not recur, each with its end time.
    fn expiring_obstacles(&self, candidate: &Candidate, now: Timestamp) -> Vec<(Timestamp, Obstacle)> {
        let after = |at: Timestamp, span: Span| at.checked_add(span.duration()).unwrap_or(Timestamp::MAX);
        let too_young = (self.minimum_age > Span::ZERO).then(|| {
            let age = Span::seconds(now.duration_since(candidate.first_seen).as_secs().try_into().unwrap_or(0));
            let obstacle = Obstacle::TooYoung { release: candidate.release.clone(), age, wanted: self.minimum_age };
            (after(candidate.first_seen, self.minimum_age), obstacle)
        });
        let paused = candidate.paused_until.map(|until| (until, Obstacle::Paused { until: self.local_time(until) }));
        let after_last_run = candidate.last_start.and_then(|start| match self.window {
            Some(_) => self.opening_at(start).map(|open| (open.end, Obstacle::RanInThisWindow)),
            None => Some((after(start, MIN_TIME_BETWEEN_RUNS), Obstacle::RanWithinADay)),
        });
        [too_young, paused, after_last_run].into_iter().flatten().filter(|(until, _)| now < *until).collect()
    }

    /// Returns the first reconciliation from `at` on that is inside the window and outside all freezes. Adds the freezes that it
    /// skips to `obstacles`.
    fn next_allowed_reconciliation(&self, mut at: Timestamp, obstacles: &mut Vec<Obstacle>) -> Option<Timestamp> {
        let to_next_pass =
            TimestampRound::new().smallest(Unit::Minute).increment(PASS_MINUTES.into()).mode(RoundMode::Ceil);
        loop {
            at = at.round(to_next_pass).ok()?;
            if let Some(window) = &self.window
                && self.opening_at(at).is_none()
            {
                at = window.next_opening(at, &self.zone)?.start;
                continue;
            }
            let Some(freeze) = self.freeze_at(at) else { return Some(at) };
            at = self.time_of(freeze).end;
            let frozen = Obstacle::Frozen(freeze.clone());
            if !obstacles.contains(&frozen) {
                obstacles.push(frozen);
            }
        }
    }

    /// Returns the start and end of the maintenance window that is open at `at`. `None` if it is closed, or if there is no window.
    fn opening_at(&self, at: Timestamp) -> Option<Range<Timestamp>> {
        self.window.as_ref()?.next_opening(at, &self.zone).filter(|open| open.contains(&at))
    }

    fn freeze_at(&self, at: Timestamp) -> Option<&Freeze> {
        self.freezes.iter().find(|freeze| self.time_of(freeze).contains(&at))
    }

    /// If a daylight saving change makes midnight ambiguous, the freeze gets the longer of the possible durations.
    fn time_of(&self, freeze: &Freeze) -> Range<Timestamp> {
        let midnight = |day: Date| self.zone.to_ambiguous_timestamp(day.into());
        let end = freeze.to.tomorrow().and_then(|day| midnight(day).later());
        midnight(freeze.from).earlier().unwrap_or(Timestamp::MIN)..end.unwrap_or(Timestamp::MAX)
    }
}
