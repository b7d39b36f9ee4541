//! Which volumes and databases a run waits for.

use belay_engine::{ClusterEnd, EndState};
use belay_facts::{ClusterFacts, Destination, Facts};
use belay_plan::{Plan, StorageKind};
use belay_runner::{Clock, add_healthy_storage};
use jiff::SignedDuration;

use crate::context::Context;
use crate::error::Error;

/// For this long after a run, storage may still be recovering from the restart of the last node.
const RECOVERY: SignedDuration = SignedDuration::from_hours(1);

/// Reads which storage is healthy now. Storage that the last run disrupted is included too, in an upgrade path and whenever a
/// policy retries. It is not included when a user repeats a failed command, because they have seen why it failed.
pub async fn read_storage(
    context: &Context,
    server: Option<&Destination>,
    cluster: &mut ClusterFacts,
) -> Result<(), Error> {
    add_healthy_storage(server, cluster).await?;
    let Ok(last) = context.state.find(None) else { return Ok(()) };
    let includes_last_run = match (last.end(), last.records_of_all()) {
        (Ok(Some(ClusterEnd::Whole(EndState::Committed))), Ok(records)) => {
            records.last().is_some_and(|it| Clock::of_this_machine().wall().duration_since(it.record.at) < RECOVERY)
        }
        _ => context.is_reconciling,
    };
    let before =
        last.facts("facts.json").and_then(|facts| facts.cluster).filter(|it| includes_last_run && it.id == cluster.id);
    for (kind, names) in before.into_iter().flat_map(|before| before.healthy_storage) {
        let known = cluster.healthy_storage.entry(kind).or_default();
        known.extend(names);
        known.sort_unstable();
        known.dedup();
    }
    Ok(())
}

/// A plan file may predate the storage, or come from a Belay version without storage checks.
pub fn warn_of_unplanned_storage(plan: &Plan, facts: &Facts) {
    let is_in_cluster =
        |kind: &&StorageKind| facts.cluster.as_ref().is_some_and(|it| it.healthy_storage.contains_key(&kind.name));
    let is_planned =
        |kind: &StorageKind| plan.nodes.iter().all(|node| node.host.storage.iter().any(|it| it.name == kind.name));
    for kind in StorageKind::all().iter().filter(is_in_cluster).filter(|kind| !is_planned(kind)) {
        log::warn!("this plan does not wait for {} between nodes; a new plan would", kind.what);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::story::{Story, committed, facts};

    /// What a new run waits for, if a volume was healthy before this one and is not now.
    async fn awaited_after(story: &Story, age: SignedDuration, is_reconciling: bool) -> Vec<Vec<String>> {
        let temp = tempfile::tempdir().unwrap();
        let (context, mut before) = (Context::silent(temp.path()), facts("v1.35.4+k3s1", 3));
        let mut now = before.cluster.clone().unwrap();
        before.cluster.as_mut().unwrap().healthy_storage.insert("longhorn-volumes".into(), vec!["l/a".into()]);
        let mut journal = context.state.run(&story.plan.id).create(&story.plan.to_yaml().unwrap(), &before).unwrap();
        for record in &story.records {
            journal
                .append(&belay_engine::Record { at: Clock::of_this_machine().wall() - age, ..record.clone() })
                .unwrap();
        }
        read_storage(&if is_reconciling { context.for_reconciliation() } else { context }, None, &mut now)
            .await
            .unwrap();
        now.healthy_storage.into_values().collect()
    }

    #[tokio::test]
    async fn the_next_hop_and_a_policy_wait_for_what_the_last_run_disturbed() {
        let (minute, day) = (SignedDuration::from_mins(1), SignedDuration::from_hours(24));
        assert_eq!(awaited_after(&committed(), minute, false).await, [["l/a"]]);
        assert!(awaited_after(&committed(), day, true).await.is_empty());
        assert_eq!(awaited_after(&Story::begin(), day, true).await, [["l/a"]]);
        assert!(awaited_after(&Story::begin(), minute, false).await.is_empty(), "a user may go on without the volume");
    }
}
