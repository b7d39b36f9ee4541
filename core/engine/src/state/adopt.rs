//! Adopts into the journal the steps that the node took on its own, so that no step is taken twice.

use belay_facts::{ErrorCode, RollbackMode};
use belay_plan::{NodePlan, Reached, Step, StepKind};
use serde_json::Value;

use super::{RunState, StepState};
use crate::{Event, MAX_TRIES, ProbeState, RollbackCause};

/// A node's history of a run, from its own journal. The node may have acted on its own, or for another coordinator.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodeHistory {
    /// Whether the node knows that the run is rolling back, because a coordinator said so or because it decided this itself.
    pub turned: bool,
    /// The rollback mode that was chosen most recently.
    pub class: RollbackMode,
    /// Whether any coordinator has asked the node to stop K3s.
    pub stopped: bool,
    /// Whether the new version may have run on the node, or the data may have been replaced.
    pub started: bool,
    /// Whether any coordinator, or the node itself, has decided to restore the rollback copy.
    pub put_back: bool,
    /// How the run ended on the node, if it did.
    pub ended: Option<String>,
    /// A sentence that says when and why the node's watchdog acted, if it did.
    pub guard: Option<String>,
}

/// The message in the records of steps that the node took on its own.
const DONE_BY_NODE: &str = "the node did this automatically, at boot or after losing contact with Belay";

impl NodeHistory {
    /// How far the run has gone on the node.
    const fn reached(&self) -> Reached {
        match (self.started || self.put_back, self.stopped) {
            (true, _) => Reached::Started,
            (false, true) => Reached::Stopped,
            (false, false) => Reached::Prepared,
        }
    }
}

impl RunState {
    /// The next rollback decision that the node knows of and this journal lacks. The node may have decided on its own, or a coordinator
    /// may have died before it could journal the decision. The caller journals it and calls again, because a second rollback may
    /// follow.
    #[must_use]
    pub fn adopted_turn(&self, plan: &NodePlan, history: &NodeHistory) -> Option<Event> {
        match self.turn_from_history(plan, history)? {
            // A run that cannot roll back continues from the node's current state.
            Event::Turn { reached, .. } if !plan.can_roll_back_from(reached) => None,
            event => Some(event),
        }
    }

    fn turn_from_history(&self, plan: &NodePlan, history: &NodeHistory) -> Option<Event> {
        // The process that holds the node decides. Besides, the decision could not be journalled, so the caller would receive it again
        // and again.
        if self.end.is_some() || self.superseded.is_some() {
            return None;
        }
        let turn = |reached, reason: &str| {
            let why = history.guard.clone().unwrap_or_else(|| reason.to_owned());
            Event::Turn {
                reached,
                cause: RollbackCause { asked: self.asked(), ..RollbackCause::new(ErrorCode::Interrupted, why) },
            }
        };
        let Some((from, _)) = &self.turn else {
            // The watchdog ended the run, so `stop` never started on the node, even if this journal has its intent.
            if history.ended.is_some() && history.guard.is_some() {
                return Some(turn(Reached::Prepared, ""));
            }
            let reached_in_journal = self.reached(plan);
            // The watchdog rolls back only while that is possible, so the node never received the request that makes it impossible.
            let reached = if history.turned && !plan.can_roll_back_from(reached_in_journal) {
                history.reached()
            } else {
                reached_in_journal.max(history.reached())
            };
            // This journal is an older copy and lacks the later steps, so the run can only roll back.
            if reached > reached_in_journal && history.ended.is_none() {
                return Some(turn(
                    reached,
                    "another Belay process continued this run, and its steps are missing from this journal",
                ));
            }
            // If its disk was full, the node could not record the decision, but it may still have restored the rollback copy.
            let is_rolling_back = history.turned || history.put_back;
            let reason = "the rollback had started on the node before the Belay process was killed";
            return (is_rolling_back && reached > Reached::Prepared).then(|| turn(reached, reason));
        };
        let knows_second_rollback = history.turned && history.class == plan.rollback_mode_from(Reached::SwappedBack);
        let has_second_rollback = plan.has_second_rollback_from(*from) && (knows_second_rollback || history.put_back);
        let reason = "restoring the rollback copy had been requested or completed before the run was resumed";
        has_second_rollback.then(|| turn(Reached::SwappedBack, reason))
    }

    /// The rollback step that shows whether the node has rolled back. `None` if the journal already says so. `ended_by_watchdog` means
    /// that the node's watchdog has ended the run, so the node takes no further step for it, not even `start`.
    #[must_use]
    pub fn undo_to_adopt(&self, plan: &NodePlan, ended_by_watchdog: bool) -> Option<Step> {
        let (reached, _) = self.turn.as_ref()?;
        let rollback_steps = plan.inverse(*reached);
        let is_open = |step: &Step| !self.is_done(&step.id);
        let start_is_open =
            ended_by_watchdog && rollback_steps.iter().any(|step| step.kind == StepKind::Start && is_open(step));
        let is_undo = |step: &Step| matches!(step.kind, StepKind::PutBack | StepKind::SwapBack);
        rollback_steps.into_iter().find(is_undo).filter(|step| start_is_open || is_open(step))
    }

    /// The records for a rollback that the node performed on its own, up to and including the `undo` step with the node's result.
    /// `ended_by_watchdog` means that the watchdog has ended the run without ever stopping K3s, so `start` counts as done too.
    #[must_use]
    pub fn adopted_steps(&self, plan: &NodePlan, undo: &Step, proof: &Value, ended_by_watchdog: bool) -> Vec<Event> {
        let Some((reached, _)) = &self.turn else { return Vec::new() };
        let rollback_steps = plan.inverse(*reached);
        let steps_before_undo =
            rollback_steps.iter().take_while(|step| step.id != undo.id).map(|step| (step, Value::Null));
        let start = rollback_steps
            .iter()
            .filter(|step| ended_by_watchdog && step.kind == StepKind::Start)
            .map(|step| (step, Value::Null));
        let mut events = Vec::new();
        // A step that has exhausted its attempts needs manual intervention first, even if the node has completed it.
        let has_exhausted_attempts = |step: &&Step| !self.is_done(&step.id) && self.tries(&step.id) >= MAX_TRIES;
        if rollback_steps
            .iter()
            .take_while(|step| step.id != undo.id)
            .chain([undo])
            .any(|step| has_exhausted_attempts(&step))
        {
            return events;
        }
        for (step, proof) in steps_before_undo.chain([(undo, proof.clone())]).chain(start) {
            if self.is_done(&step.id) {
                continue;
            }
            if *self.step(&step.id) != StepState::Intended {
                events.push(Event::Intent { step: step.id.clone(), attempt: self.tries(&step.id) + 1 });
            }
            events.push(Event::Probed {
                step: step.id.clone(),
                state: ProbeState::Done,
                proof,
                says: DONE_BY_NODE.to_owned(),
            });
        }
        events
    }
}
