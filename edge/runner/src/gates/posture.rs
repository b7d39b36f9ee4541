use std::time::Duration;

use belay_posture::{Change, Comparison, compare, compare_services};
use serde_json::{Value, json};

use super::{Answer, Expectation};
use crate::session::Session;

/// The field of the evidence that has the reading from before the stop.
pub(crate) const READING: &str = "reading";
/// A no needs a second reading after this time, because a port may be open only for a moment.
const SECOND_LOOK: Duration = Duration::from_secs(1);

/// Has the new version opened none of the holes that take a release back? Before the stop, this only reads (ADR 0038).
pub async fn ask(session: &mut Session, expected: &Expectation) -> Answer {
    let mut is_confirmed = false;
    loop {
        let now = match session.read_posture().await {
            Ok(now) => now,
            Err(error) => return Answer::not_yet(error),
        };
        let Some(before) = &expected.posture else {
            let says = format!("{} settings are noted for the comparison", now.values.len());
            return Answer::Yes { says, evidence: json!({ READING: now }) };
        };
        let comparison = compare(before, &now, &expected.accepted);
        let evidence = json!({ Comparison::FIELD: comparison });
        match comparison.cause() {
            None => return Answer::Yes { says: format!("Security controls: {}", comparison.summary()), evidence },
            Some(_) if !is_confirmed => is_confirmed = true,
            // A rehearsal takes no `--accept`, and a failed one would block an upgrade that does. Its report tells the cause.
            Some(cause) if session.is_on_clone() => {
                return Answer::Yes { says: format!("An upgrade would go back: {cause}"), evidence };
            }
            Some(cause) => return Answer::No { says: format!("With {}, {cause}", expected.version), evidence },
        }
        tokio::time::sleep(SECOND_LOOK).await;
    }
}

/// What to do about a no with this evidence.
pub(super) fn hint(evidence: &Value) -> Option<String> {
    let comparison: Comparison = serde_json::from_value(evidence.get(Comparison::FIELD)?.clone()).ok()?;
    Some(format!("choose another release, or accept the change: {}", comparison.accept_options()))
}

/// The Services that are exposed more widely than before, and not accepted. This reads little, so the soak asks in every round.
pub(super) async fn wider_services(session: &mut Session, expected: &Expectation) -> Vec<Change> {
    let Some(before) = expected.posture.as_ref().filter(|before| before.services.is_some()) else { return Vec::new() };
    let now = async { session.cluster.api().await.ok()?.add_on_services().await }.await;
    compare_services(before, now.as_ref(), &expected.accepted).going_back().cloned().collect()
}
