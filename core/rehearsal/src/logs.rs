//! What only the new version has logged on a clone.

use std::collections::BTreeSet;

use belay_vitals::{error_kind, refusal, warning_kind};

/// The maximum number of kinds of log lines in a list.
const MAX_LISTED: usize = 50;

/// The kinds of warnings and errors that are in the new log and not in the old one.
#[must_use]
pub fn new_warnings(old: &str, new: &str) -> Vec<String> {
    only_in_new(old, new, |line| warning_kind(line).or_else(|| error_kind(line)))
}

/// The log messages about flags and feature gates that only the new version rejects.
#[must_use]
pub fn refusals(old: &str, new: &str) -> Vec<String> {
    only_in_new(old, new, |line| Some(refusal(line)?.chars().take(200).collect()))
}

fn only_in_new(old: &str, new: &str, kind: fn(&str) -> Option<String>) -> Vec<String> {
    let kinds = |log: &str| log.lines().filter_map(kind).collect::<BTreeSet<String>>();
    kinds(new).difference(&kinds(old)).take(MAX_LISTED).cloned().collect()
}
