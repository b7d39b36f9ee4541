//! Reads the result of a rehearsal or a drill from its journal. Both run on a clone, an isolated copy of a server. The outcome
//! `Held` means that the run passed.

use belay_engine::{EndState, Event, Fault, FaultKind, Record, RunState, StepState};
use belay_facts::{ComparedObjects, ErrorCode, Facts, Rehearsal, RehearsalOutcome, RehearsedStart, Span};
use belay_plan::{CLONE, Goal, NodePlan, Reached, StepKind};
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// What the runner has observed on a clone so far. It adds this to the result of each step, and only the last one is used.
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
    /// Adds these observations to the result of a step.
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
    if !plan.goal.is_on_clone() {
        return None;
    }
    let last = records.last()?;
    let Event::End { state: end, why } = &last.event else { return None };
    let state = RunState::replay(plan, records).ok()?;
    let (outcome, why) = outcome(plan, &state, *end, why);
    let rollback_start = records.iter().find(|record| matches!(record.event, Event::Turn { .. }));
    let way_back = match (end, rollback_start) {
        (EndState::Restored, Some(start)) => Some(Span::millis(last.up.saturating_sub(start.up))),
        _ => None,
    };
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

/// Only a failure of the new version or of the rollback counts against an upgrade. A clone that cannot be created, a full
/// disk and a Ctrl-C say nothing about it.
fn outcome(plan: &NodePlan, state: &RunState, end: EndState, why: &str) -> (RehearsalOutcome, String) {
    if let Some((step, fault)) = failed_step(plan, state) {
        let runs_target = matches!(step, StepKind::Start | StepKind::Gate | StepKind::Soak);
        let has_target_failed = runs_target && fault.kind != FaultKind::Refused && !is_caused_by_machine(fault);
        let outcome = if has_target_failed { RehearsalOutcome::Failed } else { RehearsalOutcome::NotTried };
        return (outcome, fault.message.clone());
    }
    let has_upgraded = plan.steps().all(|step| step.kind == StepKind::Stay || state.is_done(&step.id));
    if !has_upgraded {
        return (RehearsalOutcome::Halted, why.to_owned());
    }
    if end == EndState::Restored {
        return (RehearsalOutcome::Held, String::new());
    }
    let outcome =
        if has_rollback_lacked_resources(plan, state) { RehearsalOutcome::NotTried } else { RehearsalOutcome::Failed };
    (outcome, format!("the rollback failed at {}", why.trim_start_matches(&format!("{CLONE}.back."))))
}

/// The step whose failure caused the rollback. `None` if the rollback was the planned one, or was requested.
fn failed_step<'a>(plan: &NodePlan, state: &'a RunState) -> Option<(StepKind, &'a Fault)> {
    let (_, cause) = state.rollback_decision()?;
    let step = plan.any_step(cause.step.as_ref()?)?;
    Some((step.kind, cause.fault.as_ref()?))
}

fn has_rollback_lacked_resources(plan: &NodePlan, state: &RunState) -> bool {
    let steps = plan.inverse(Reached::Started);
    steps.iter().any(|step| matches!(state.step(&step.id), StepState::Failed { fault } if is_caused_by_machine(fault)))
}

/// Whether the machine, and not the release, caused this fault. A clone is the first to run out of CPU, memory and disk space, so the
/// live K3s might not have such a fault.
fn is_caused_by_machine(fault: &Fault) -> bool {
    matches!(fault.kind, FaultKind::Space | FaultKind::Io | FaultKind::Inconclusive)
        || fault.code == ErrorCode::ResourcesExhausted
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_clone_that_waited_for_a_processor_is_excused() {
        for (ran, waited, is_excused) in [(20, 400, true), (8, 40, false), (200, 150, false), (0, 0, false)] {
            let late = Fault::new(FaultKind::Deadline, "not ready");
            let fault = crate::explain_lateness(late, Span::seconds(120), Span::seconds(ran), Span::seconds(waited));
            assert_eq!(is_caused_by_machine(&fault), is_excused, "{}", fault.message);
        }
    }
}
