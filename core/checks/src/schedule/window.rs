use std::ops::Range;

use jiff::civil::{Date, Time, Weekday};
use jiff::tz::TimeZone;
use jiff::{Timestamp, ToSpan as _};

/// A change of the clocks can swallow one opening, so the next one may be two weeks away.
const DAYS_TO_SEARCH: usize = 17;

/// The hours of the week in which an upgrade may stop K3s.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Window {
    /// The days on which it opens.
    pub days: Vec<Weekday>,
    pub start: Time,
    /// On the next day, unless it is later than `start`.
    pub end: Time,
}

impl Window {
    /// The first opening that has not ended at this moment.
    pub(super) fn next_opening(&self, at: Timestamp, zone: &TimeZone) -> Option<Range<Timestamp>> {
        let days = zone.to_datetime(at).date().yesterday().ok()?.series(1.day()).take(DAYS_TO_SEARCH);
        days.filter(|day| self.days.contains(&day.weekday()))
            .filter_map(|day| self.opening_on(day, zone))
            .find(|open| !open.is_empty() && at < open.end)
    }

    /// If the clocks skip or repeat one of its times, the window opens at the later reading and closes at the earlier
    /// one. So no clock on the wall ever shows a time outside of it.
    fn opening_on(&self, day: Date, zone: &TimeZone) -> Option<Range<Timestamp>> {
        let last_day = if self.end > self.start { day } else { day.tomorrow().ok()? };
        let start = zone.to_ambiguous_timestamp(day.to_datetime(self.start)).later().ok()?;
        Some(start..zone.to_ambiguous_timestamp(last_day.to_datetime(self.end)).earlier().ok()?)
    }
}
