//! An independent check of the coordinator's journal. A *turn* is the decision to roll back.

use std::collections::{BTreeMap, BTreeSet};

use belay_engine::{EndState, Event, MAX_RESUMES, MAX_TRIES, ProbeState, Record, RollbackCause};
use belay_plan::{NodePlan, Reached, Step, StepKind};
use belay_steps::Idempotence;

use crate::Invariant;

/// What a node says after its guard has acted.
pub const GUARD_ACTED: &str = "the guard acted";

/// Checks the order of a coordinator's records against the plan, independently of the engine.
#[derive(Clone, Debug, Default)]
pub struct Story {
    done: BTreeSet<String>,
    /// The step that has begun and whose outcome is not known.
    unknown: Option<String>,
    tries: BTreeMap<String, u32>,
    begun: BTreeSet<StepKind>,
    turn: Option<Reached>,
    turns: u32,
    resumes: u32,
    /// A step said that an earlier result is out of date, and nothing has begun since.
    stale: Option<String>,
    failed: Option<String>,
    pub end: Option<EndState>,
}

impl Story {
    /// Adds one record, and returns the invariant that it breaks.
    pub fn check_record(&mut self, plan: &NodePlan, record: &Record) -> Option<(Invariant, String)> {
        match &record.event {
            Event::Intent { step, attempt } => self.intent(plan, step, *attempt),
            Event::Outcome { step, ok, proof, fault, .. } => {
                if self.resumes > MAX_RESUMES {
                    return Some((Invariant::Budgets, format!("{step} done after {} resumes", self.resumes)));
                }
                // Another holder of the node may have done the step, so its outcome is as unknown as after a broken
                // channel.
                let is_outcome_unknown = fault.as_ref().is_some_and(|fault| {
                    fault.kind.leaves_outcome_unknown() || fault.kind == belay_engine::FaultKind::Fenced
                });
                if !is_outcome_unknown {
                    self.unknown = None;
                }
                if *ok {
                    self.done.insert(step.clone());
                    self.learn(plan, step, proof);
                } else if let Some(fault) = fault.as_ref().filter(|_| !is_outcome_unknown) {
                    let stale = fault.kind == belay_engine::FaultKind::Stale;
                    let tries = self.tries.get(step).copied().unwrap_or(0);
                    if stale && tries < MAX_TRIES {
                        self.stale = Some(step.clone());
                        self.forget(plan, step);
                    } else if plan.any_step(step).is_some_and(|step| step.kind == StepKind::Commit) && tries < MAX_TRIES
                    {
                        // After the soak only cleaning up is left, and the node may already have ended the run. The
                        // step is tried again before the run turns back, so an intent may follow this failure.
                    } else {
                        self.failed = Some(step.clone());
                    }
                }
                None
            }
            Event::Probed { step, state, proof, .. } => {
                self.unknown = None;
                if *state == ProbeState::Done {
                    self.done.insert(step.clone());
                    self.learn(plan, step, proof);
                }
                None
            }
            Event::Turn { reached, cause } => self.turned(plan, *reached, cause),
            Event::Resumed { .. } => {
                self.resumes += 1;
                if self.end == Some(EndState::NeedsHuman) {
                    // The gate's no was about a K3s that may have ended, so find out again which one runs now.
                    if self.failed.as_ref().is_some_and(|step| step.ends_with(".gate") || step.ends_with(".soak")) {
                        let steps = self.current_steps(plan);
                        steps.iter().filter(|step| step.kind == StepKind::Start).for_each(|step| {
                            self.done.remove(&step.id);
                        });
                    }
                    // With that end the node stood down, so its guard must be armed again before K3s is stopped.
                    let stops = [StepKind::Stop, StepKind::Restore, StepKind::Start];
                    if !stops.iter().any(|kind| self.begun.contains(kind)) {
                        plan.steps().filter(|step| step.kind == StepKind::ArmGuard).for_each(|step| {
                            self.done.remove(&step.id);
                        });
                    }
                    (self.end, self.resumes, self.failed) = (None, 0, None);
                    self.tries.retain(|step, _| self.done.contains(step));
                    self.unknown = None;
                }
                None
            }
            Event::End { state, .. } => {
                self.end = Some(*state);
                let steps = self.current_steps(plan);
                let open = steps.iter().find(|step| !self.done.contains(&step.id));
                let is_complete = *state == EndState::NeedsHuman || *state == EndState::Unchanged || open.is_none();
                (!is_complete)
                    .then(|| (Invariant::Regated, format!("{state} without {}", open.map_or("", |step| &step.id))))
            }
            _ => None,
        }
    }

    /// The node says that the new version has run, whoever started it. The way back must begin from there.
    fn learn(&mut self, plan: &NodePlan, step: &str, proof: &serde_json::Value) {
        let ran = belay_steps::stored::has_new_version_run(proof);
        if ran && self.turn == Some(Reached::Stopped) && plan.has_second_rollback_from(Reached::Started) {
            self.turn = Some(Reached::Started);
            let before = self.current_steps(plan).into_iter().take_while(|other| other.id != step);
            self.done.extend(before.map(|other| other.id));
        }
    }

    /// The steps of the plan, or those of the rollback once it has started.
    fn current_steps(&self, plan: &NodePlan) -> Vec<Step> {
        self.turn.map_or_else(|| plan.steps().cloned().collect(), |reached| plan.inverse(reached))
    }

    /// Marks the steps that must be repeated after `step` has reported a stale result.
    fn forget(&mut self, plan: &NodePlan, step: &str) {
        use StepKind::{PutBack, Restore, SaveRollbackCopy, Stop, Swap, SwapBack};
        if step.ends_with("swap-back") {
            self.turn = Some(Reached::Started);
        }
        let steps = self.current_steps(plan);
        if steps.iter().any(|other| other.id == step) || self.turn.is_some() {
            let again = |kind| matches!(kind, Stop | SaveRollbackCopy | Swap | Restore | PutBack | SwapBack);
            steps.iter().filter(|other| again(other.kind)).for_each(|other| {
                self.done.remove(&other.id);
            });
        }
    }

    fn intent(&mut self, plan: &NodePlan, id: &str, attempt: u32) -> Option<(Invariant, String)> {
        let step = plan.any_step(id)?;
        let steps = self.current_steps(plan);
        let unknown = self.unknown.replace(id.to_owned());
        let tries = self.tries.entry(id.to_owned()).or_insert(0);
        let earlier_tries = *tries;
        *tries += 1;
        self.begun.insert(step.kind);
        if *tries > MAX_TRIES || attempt != *tries {
            return Some((Invariant::Budgets, format!("{id} begun for the {tries}th time, as attempt {attempt}")));
        }
        if let Some(unknown) = unknown {
            let repeats = step.kind.declaration().idempotence == Idempotence::Repeat && unknown == id;
            if !repeats {
                return Some((Invariant::ProbedFirst, format!("{id} begun, and the outcome of {unknown} is unknown")));
            }
        }
        let position = steps.iter().position(|other| other.id == id);
        let Some(position) = position else {
            return Some((Invariant::Budgets, format!("{id} begun, which is not on the way the run is on")));
        };
        if let Some(stale) = self.stale.take()
            && step.kind != StepKind::Stop
        {
            return Some((Invariant::Regated, format!("{id} begun after {stale} was stale")));
        }
        if let Some(failed) = self.failed.take()
            && (self.turn.is_none() || failed != id && earlier_tries == 0)
            && self.turn.is_none()
        {
            return Some((Invariant::Regated, format!("{id} begun after {failed} failed")));
        }
        let open = steps.iter().take(position).find(|other| !self.done.contains(&other.id));
        if let Some(open) = open {
            return Some((Invariant::Regated, format!("{id} begun before {} is done", open.id)));
        }
        let done = |kind| steps.iter().any(|other| other.kind == kind && self.done.contains(&other.id));
        let forward = self.turn.is_none();
        let violated = match step.kind {
            StepKind::Stop if forward && !done(StepKind::ProveBackup) => Some(Invariant::ReceiptFirst),
            StepKind::Swap if !done(StepKind::SaveRollbackCopy) => Some(Invariant::WayBackStays),
            StepKind::Commit if plan.steps().any(|s| s.kind == StepKind::Soak) && !done(StepKind::Soak) => {
                Some(Invariant::WayBackStays)
            }
            StepKind::Swap | StepKind::Restore if !done(StepKind::Stage) => Some(Invariant::VerifiedFirst),
            _ => None,
        };
        violated.map(|invariant| (invariant, format!("{id} is out of order")))
    }

    fn turned(&mut self, plan: &NodePlan, reached: Reached, cause: &RollbackCause) -> Option<(Invariant, String)> {
        let begun = |kind| self.begun.contains(&kind);
        let least = if begun(StepKind::Start) || begun(StepKind::Restore) {
            Reached::Started
        } else if begun(StepKind::Stop) {
            Reached::Stopped
        } else {
            Reached::Prepared
        };
        if let Some(stale) = self.stale.as_ref().filter(|stale| cause.step.as_ref() == Some(*stale)) {
            return Some((Invariant::Regated, format!("it turns because {stale} was stale, and did not do it again")));
        }
        let is_first_turn = self.turn.is_none();
        self.turns += 1;
        (self.turn, self.failed, self.stale, self.unknown) = (Some(reached), None, None, None);
        // The guard releases a node only if no `stop` has begun there, whatever the coordinator intended.
        let was_released = reached == Reached::Prepared && cause.why == GUARD_ACTED;
        if is_first_turn && reached < least && !was_released {
            return Some((Invariant::IntentFirst, format!("it turns at {reached:?}, and {least:?} was begun")));
        }
        let max_turns = 1 + u32::from(plan.has_second_rollback_from(Reached::Started));
        (self.turns > max_turns).then(|| (Invariant::Budgets, format!("it turned {} times", self.turns)))
    }
}
