//! When a run must look whether the cordon of its drain is still there.

use belay_plan::{Plan, Step, StepKind};
use serde_json::Value;

use crate::{Event, Record, RunState};

/// The field in the proof of `drain` or `reboot` that says that the step was left out.
pub const NEEDLESS: &str = "needless";
/// How the proof of a drain begins that has lifted its cordon again. Released journals have no other mark for that, so these words
/// are a format.
pub const NOT_DRAINED: &str = "not drained, because no other node can take pods";

/// The step `drain`, if it has left the node cordoned, and the run goes forward after a resume.
#[must_use]
pub fn drain_to_confirm<'a>(plan: &'a Plan, state: &RunState, records: &[Record]) -> Option<&'a Step> {
    let drain = plan.steps().find(|step| step.kind == StepKind::Drain)?;
    let is_resumed = records.iter().any(|record| matches!(record.event, Event::Resumed { .. }));
    (is_resumed && state.turn().is_none() && leaves_cordon(state.proof(&drain.id)?)).then_some(drain)
}

fn leaves_cordon(proof: &Value) -> bool {
    let says = proof.get("says").and_then(Value::as_str);
    proof.get(NEEDLESS).is_none() && !says.is_some_and(|says| says.starts_with(NOT_DRAINED))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_a_drain_that_was_left_out_has_no_cordon() {
        let proofs = [
            json!({ "says": "0 pods have left the node" }),
            json!({}),
            json!({ "says": "not drained, because no other node can take pods; the gates leave out a site" }),
            json!({ "needless": true }),
        ];
        assert_eq!(proofs.each_ref().map(leaves_cordon), [true, true, false, false]);
    }
}
