//! Reads the durations, days and times of a policy. Days and times have the spellings of the system-upgrade-controller.

use belay_facts::Span;
use jiff::civil::{Date, Time, Weekday};

const LONGEST: Span = Span::seconds(366 * 24 * 60 * 60);

/// Reads a duration of at most a year.
///
/// # Errors
/// With the cure.
pub fn read_duration(text: &str) -> Result<Span, String> {
    Some(text.parse()?)
        .filter(|span| *span <= LONGEST)
        .ok_or_else(|| format!("`{text}` is too long; the maximum is 366 days"))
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
        .ok_or_else(|| format!("`{text}` is not a day; use mon, tue, wed, thu, fri, sat or sun"))
}

pub(crate) fn whole_week() -> Vec<Weekday> {
    Weekday::Monday.cycle_forward().take(7).collect()
}

pub(crate) fn read_time(text: &str) -> Result<Time, String> {
    let mut formats = ["%H:%M", "%H:%M:%S", "%H", "%I:%M %p", "%I %p"].into_iter();
    formats
        .find_map(|format| Time::strptime(format, text.trim()).ok())
        .ok_or_else(|| format!("`{text}` is not a time of day; use a value such as \"02:00\""))
}

pub(crate) fn read_date(text: &str) -> Result<Date, String> {
    // Tools that rewrite YAML make a timestamp of a date without quotes.
    let day = text.trim().trim_end_matches("T00:00:00Z");
    // With two digits for the year, a freeze would silently lie in the past.
    let date = Date::strptime("%Y-%m-%d", day).ok().filter(|date| date.year() >= 2000);
    date.ok_or_else(|| format!("`{text}` is not a date; use a value such as 2026-12-20"))
}
