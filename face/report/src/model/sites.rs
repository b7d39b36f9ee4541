use belay_engine::{Event, Record, WatchedSite};
use belay_steps::Evidence;
use belay_vitals::Changes;

/// How the sites of the cluster answered before and after the upgrade, from the last step that has looked. Empty if no site
/// answered before.
pub(super) fn sites(records: &[Record]) -> Vec<WatchedSite> {
    let of_step = |record: &Record| match &record.event {
        // A gate that says no ends its step without a proof.
        Event::Gate { answer, .. } => Evidence::shown_in(&answer.evidence).lost,
        _ => record.impact()?.sites,
    };
    records.iter().rev().find_map(of_step).unwrap_or_default()
}

/// What the soak has found that the new version does differently.
pub(super) fn changes(records: &[Record]) -> Option<Changes> {
    records.iter().rev().find_map(|record| record.impact()?.changes)
}
