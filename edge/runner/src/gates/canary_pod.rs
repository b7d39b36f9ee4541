use serde_json::json;

use super::{Expectation, GateResult, unchecked};
use crate::session::Session;

/// Is a new pod scheduled, does it become ready, and does it answer? Only this proves that the node can still do its
/// work.
///
/// The gate does not wait until the pod is gone again. That takes longer than its start and proves nothing more, and
/// the run removes what is left of it at its end.
pub async fn ask(session: &mut Session, expected: &Expectation) -> GateResult {
    let canary = match session.begin_canary(expected.start_begun.is_some()).await {
        Ok(Some(canary)) => canary,
        Ok(None) => {
            return GateResult::not_yet("No canary pod could be started, because the node has no suitable image");
        }
        Err(error) => return unchecked("Pod startup", error),
    };
    let outcome = canary.started().await;
    let evidence = json!({ "image": canary.image, "outcome": outcome });
    if outcome.answered {
        return GateResult::Yes { says: "A canary pod was scheduled, became ready and responded".to_owned(), evidence };
    }
    let reached = match (outcome.scheduled, outcome.running, outcome.ready) {
        (false, _, _) => "was not scheduled",
        (_, false, _) => "was scheduled but did not start",
        (_, _, false) => "started but did not become ready",
        _ => "became ready but did not respond",
    };
    GateResult::NotYet { says: format!("A new pod (the canary) {reached}: {}", outcome.message), evidence }
}
