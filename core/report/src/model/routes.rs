use belay_engine::{Event, Record, WatchedSite};
use belay_steps::Evidence;
use belay_vitals::Changes;

/// How the Ingress routes responded before and after the upgrade, from the last step that probed them. Empty if no route responded
/// before.
pub(super) fn sites(records: &[Record]) -> Vec<WatchedSite> {
    let of_step = |record: &Record| match &record.event {
        // A failed health check ends its step without a result, so read the check's own evidence.
        Event::Gate { answer, .. } => Evidence::shown_in(&answer.evidence).lost,
        _ => record.impact()?.sites,
    };
    records.iter().rev().find_map(of_step).unwrap_or_default()
}

/// The changes in behaviour that the soak found in the new version.
pub(super) fn changes(records: &[Record]) -> Option<Changes> {
    records.iter().rev().find_map(|record| record.impact()?.changes)
}
