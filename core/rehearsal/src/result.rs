//! Reads the result of a rehearsal or a drill from its journal.

use belay_engine::{EndState, Event, Fault, FaultKind, Record, RunState, StepState};
use belay_facts::{ComparedObjects, Facts, Rehearsal, RehearsalOutcome, RehearsedStart, Span};
use belay_plan::{CLONE, Goal, NodePlan, Reached, Step, StepKind};
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// What the runner has observed on a clone so far. It adds this to the proof of each step, and the last proof counts.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct CloneObservations {
    pub old: Option<RehearsedStart>,
    pub new: Option<RehearsedStart>,
    pub back: Option<RehearsedStart>,
    pub objects: ComparedObjects,
    pub refused: Vec<String>,
    pub warnings: Vec<String>,
    pub notes: Vec<String>,
}

#[derive(Serialize, Deserialize)]
struct ProofOnClone {
    seen: CloneObservations,
    #[serde(flatten)]
    proof: Value,
}

impl CloneObservations {
    /// The proof of a step with this added.
    #[must_use]
    pub fn added_to(&self, proof: Value) -> Value {
        serde_json::json!(ProofOnClone { seen: self.clone(), proof })
    }

    fn last_in(records: &[Record]) -> Self {
        let last = records.iter().rev().find_map(|record| match &record.event {
            Event::Outcome { proof, .. } => ProofOnClone::deserialize(proof).ok().map(|it| it.seen),
            _ => None,
        });
        last.unwrap_or_default()
    }
}

/// The result of a run on a clone. `None` if it is another kind of run, or has not ended. `before` are its facts.
#[must_use]
pub fn result(plan: &NodePlan, records: &[Record], before: Option<&Facts>) -> Option<Rehearsal> {
    let last = records.last().filter(|_| plan.goal.is_on_clone())?;
    let Event::End { state: end, why } = &last.event else { return None };
    let state = RunState::replay(plan, records).ok()?;
    let (outcome, why) = outcome(plan, &state, *end, why);
    let turned = records.iter().find(|record| matches!(record.event, Event::Turn { .. }));
    let way_back =
        turned.filter(|_| *end == EndState::Restored).map(|turn| Span::millis(last.up.saturating_sub(turn.up)));
    let CloneObservations { old, new, back, objects, refused, warnings, notes } = CloneObservations::last_in(records);
    Some(Rehearsal {
        run: plan.id.clone(),
        at: last.at,
        cluster: plan.cluster.id.clone(),
        from: plan.from.clone(),
        to: plan.to.clone(),
        binary: plan.artifacts.first().map(|artifact| artifact.sha256),
        drill: plan.goal == Goal::Drill,
        setup: before.and_then(Facts::setup),
        outcome,
        why,
        way_back,
        old,
        new,
        back,
        objects,
        refused,
        warnings,
        notes,
    })
}

/// Only a failure of the new version or of the way back counts against an upgrade. A clone that cannot be made, a full
/// disk and a Ctrl-C say nothing about it.
fn outcome(plan: &NodePlan, state: &RunState, end: EndState, why: &str) -> (RehearsalOutcome, String) {
    let cause = state.turn().map(|(_, cause)| cause);
    let failed = cause.and_then(|cause| Some((plan.any_step(cause.step.as_ref()?)?.kind, cause.fault.as_ref()?)));
    if let Some((kind, fault)) = failed {
        let is_of_target = matches!(kind, StepKind::Start | StepKind::Gate | StepKind::Soak)
            && fault.kind != FaultKind::Refused
            && !is_of_machine(fault);
        let outcome = if is_of_target { RehearsalOutcome::Failed } else { RehearsalOutcome::NotTried };
        return (outcome, fault.message.clone());
    }
    let went_all_the_way = plan.steps().all(|step| step.kind == StepKind::Stay || state.is_done(&step.id));
    match (went_all_the_way, end) {
        (true, EndState::Restored) => (RehearsalOutcome::Held, String::new()),
        (true, _) => {
            let why = why.trim_start_matches(&format!("{CLONE}.back."));
            let is_starved =
                |step: &Step| matches!(state.step(&step.id), StepState::Failed { fault } if is_of_machine(fault));
            let starved = plan.inverse(Reached::Started).iter().any(is_starved);
            (
                if starved { RehearsalOutcome::NotTried } else { RehearsalOutcome::Failed },
                format!("the rollback failed at {why}"),
            )
        }
        (false, _) => (RehearsalOutcome::Halted, why.to_owned()),
    }
}

/// A clone is the first to lack processor, memory and disk, so these faults may not happen to the live K3s. `oom-kill` is
/// systemd's result for a unit that ran out of memory.
fn is_of_machine(fault: &Fault) -> bool {
    matches!(fault.kind, FaultKind::Space | FaultKind::Io | FaultKind::Inconclusive)
        || fault.message.contains("oom-kill")
        || crate::starved::is_starved(fault)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_clone_that_waited_for_a_processor_is_excused() {
        for (ran, waited, is_excused) in [(20, 400, true), (8, 40, false), (200, 150, false), (0, 0, false)] {
            let late = Fault { kind: FaultKind::Deadline, message: "not ready".to_owned(), hint: None };
            let fault = crate::explain_lateness(late, Span::seconds(120), Span::seconds(ran), Span::seconds(waited));
            assert_eq!(is_of_machine(&fault), is_excused, "{}", fault.message);
        }
    }
}
