//! The health check `objects`, for rehearsals and drills. It compares *censuses*: lists of all objects that the clone's
//! API serves.

use std::time::Duration;

use belay_facts::Span;
use belay_rehearsal::{compare, not_restored};
use serde_json::json;
use tokio::time::Instant;

use super::unchecked;
use crate::gates::GateResult;
use crate::session::ClusterAccess;
use crate::session::clone::{Phase, Rehearsing};

/// How long listing a kind may keep failing. The API server initializes a custom kind only when it is first requested.
const PATIENCE: Duration = Duration::from_secs(15);
/// How many problems the message names. The evidence lists all of them.
const MAX_NAMED_PROBLEMS: usize = 3;

#[derive(Default)]
pub struct State {
    /// When the current series of attempts with problems started.
    missing_since: Option<Instant>,
}

/// Checks that the clone serves every object that its previous version served. After the rollback, checks that each is unchanged.
pub async fn ask(cluster: &mut ClusterAccess, clone: &mut Rehearsing, state: &mut State) -> GateResult {
    let begun = Instant::now();
    let census = match async { cluster.api().await?.census().await }.await {
        Ok(census) => census,
        Err(error) => return unchecked("The stored objects", error),
    };
    clone.start().read_ms = Span::from(begun.elapsed()).as_millis();
    let problems = match clone.phase {
        Phase::Old => census.unlisted().map(|(kind, why)| format!("{kind} cannot be compared: {why}")).collect(),
        Phase::New => {
            clone.seen.objects = compare(&clone.old, &census, clone.revisions, &clone.webhooks);
            clone.seen.objects.unserved.clone()
        }
        Phase::Back => not_restored(&clone.old, &census, clone.revisions),
    };
    let says = problems.iter().take(MAX_NAMED_PROBLEMS).cloned().collect::<Vec<_>>().join("; ");
    if !problems.is_empty() && state.missing_since.get_or_insert_with(Instant::now).elapsed() < PATIENCE {
        return GateResult::Working { says };
    }
    state.missing_since = None;
    let (objects, kinds) = (census.objects().count(), census.kinds.len());
    if clone.phase == Phase::Old {
        clone.seen.objects.stored = objects as u64;
        clone.old = census;
        clone.seen.notes.extend(problems);
    } else if !problems.is_empty() {
        let says = match clone.phase {
            Phase::Back => format!("The rollback did not restore all objects: {says}"),
            Phase::Old | Phase::New => format!("The new version does not serve all stored objects: {says}"),
        };
        return GateResult::No { says, evidence: json!({ "problems": problems }) };
    }
    GateResult::Yes {
        says: format!("{objects} objects of {kinds} kinds are served"),
        evidence: json!({ "objects": objects, "kinds": kinds }),
    }
}
