use belay_engine::{Event, Record, WatchedSite};
use belay_steps::Evidence;
use belay_vitals::Changes;

/// How the Ingress routes answered before and after the upgrade, from the last step that probed them. Empty if no route
/// answered before.
pub(super) fn sites(records: &[Record]) -> Vec<WatchedSite> {
    let of_step = |record: &Record| match &record.event {
        // A health check that fails ends its step without a proof.
        Event::Gate { answer, .. } => Evidence::shown_in(&answer.evidence).lost,
        _ => record.impact()?.sites,
    };
    records.iter().rev().find_map(of_step).unwrap_or_default()
}

/// The changes in behaviour that the soak found in the new version.
pub(super) fn changes(records: &[Record]) -> Option<Changes> {
    records.iter().rev().find_map(|record| record.impact()?.changes)
}
