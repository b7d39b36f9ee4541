use serde_json::json;

use super::{Expectation, GateResult};
use crate::session::Session;

/// Is a new pod scheduled, does it become ready, and does it answer? Only this proves that the node can still do its
/// work.
///
/// The gate does not wait until the pod is gone again. That takes longer than its start and proves nothing more, and
/// the run removes what is left of it at its end.
pub async fn ask(session: &mut Session, expected: &Expectation) -> GateResult {
    let canary = match session.begin_canary(expected.start_begun.is_some()).await {
        Ok(Some(canary)) => canary,
        Ok(None) => return GateResult::not_yet("no image is on the node for a canary"),
        Err(error) => return GateResult::not_yet(error),
    };
    let outcome = canary.started().await;
    let evidence = json!({ "image": canary.image, "outcome": outcome });
    if outcome.answered {
        return GateResult::Yes { says: "A new pod was scheduled, became ready and answered".to_owned(), evidence };
    }
    let reached = match (outcome.scheduled, outcome.running, outcome.ready) {
        (false, _, _) => "was not scheduled",
        (_, false, _) => "was scheduled and did not run",
        (_, _, false) => "ran and did not become ready",
        _ => "became ready and did not answer",
    };
    GateResult::NotYet { says: format!("A new pod {reached}: {}", outcome.message), evidence }
}
