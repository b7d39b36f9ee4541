//! Reads the durations, days and times of a policy. Days and times have the spellings of the system-upgrade-controller.

use std::time::Duration;

use belay_facts::Span;
use jiff::SpanRelativeTo;
use jiff::civil::{Date, Time, Weekday};

const LONGEST: Duration = Duration::from_secs(366 * 24 * 60 * 60);

/// Reads `7d`, `2 weeks` or `1h30m`.
///
/// # Errors
/// With the cure, if the text is no such duration, or longer than a year.
pub fn read_duration(text: &str) -> Result<Span, String> {
    let read = || match text.trim() {
        "0" => Some(Duration::ZERO),
        // Whoever writes `1M` may mean a month, and must not get a minute.
        text if text.ends_with('M') => None,
        text => {
            let span: jiff::Span = text.to_lowercase().parse().ok()?;
            span.to_duration(SpanRelativeTo::days_are_24_hours()).ok()?.try_into().ok()
        }
    };
    let duration = read().filter(|duration| *duration <= LONGEST);
    duration
        .map(Span::from)
        .ok_or_else(|| format!("`{text}` is not a duration of at most 366 days; write one such as 7d, 12h or 90s"))
}

pub(crate) fn read_weekday(text: &str) -> Result<Weekday, String> {
    let word = text.trim().to_lowercase();
    let is_meant = |day: &Weekday| {
        word == day.to_sunday_zero_offset().to_string()
            || word.len() > 1 && format!("{day:?}").to_lowercase().starts_with(&word)
    };
    whole_week()
        .into_iter()
        .find(is_meant)
        .ok_or_else(|| format!("`{text}` is not a day; write mon, tue, wed, thu, fri, sat or sun"))
}

pub(crate) fn whole_week() -> Vec<Weekday> {
    Weekday::Monday.cycle_forward().take(7).collect()
}

pub(crate) fn read_time(text: &str) -> Result<Time, String> {
    let mut formats = ["%H:%M", "%H:%M:%S", "%H", "%I:%M %p", "%I %p"].into_iter();
    formats
        .find_map(|format| Time::strptime(format, text.trim()).ok())
        .ok_or_else(|| format!("`{text}` is not a time of day; write one such as \"02:00\""))
}

pub(crate) fn read_date(text: &str) -> Result<Date, String> {
    // Tools that rewrite YAML make a timestamp of a date without quotes.
    let day = text.trim().trim_end_matches("T00:00:00Z");
    // With two digits for the year, a freeze would silently lie in the past.
    let date = Date::strptime("%Y-%m-%d", day).ok().filter(|date| date.year() >= 2000);
    date.ok_or_else(|| format!("`{text}` is not a date; write one such as 2026-12-20"))
}
