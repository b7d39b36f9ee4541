//! How a resumed run adopts the steps that its node took on its own.
//!
//! A node can roll back without the coordinator, at boot or through its watchdog. To *adopt* those steps is to write them into the
//! coordinator's journal: first the decision to roll back, then the watchdog's message, then the steps.

use std::collections::VecDeque;

use belay_plan::{NodePlan, Step};

use super::{Act, Driver, Finding, Phase};
use crate::driver::act::Circumstances;
use crate::{Event, Fault, FaultKind, NodeHistory, ProbeState, RunState};

/// The progress of an adoption.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Adoption {
    history: NodeHistory,
    /// Whether the rollback had already started before this coordinator resumed the run.
    was_rolling_back: bool,
    /// Whether the journal has every rollback decision that the node knows of.
    has_adopted_decisions: bool,
    has_noted_watchdog: bool,
    /// The step that shows whether the node has rolled back.
    undo: Option<Step>,
    /// The records still to be journalled for what the node did.
    events: VecDeque<Event>,
    /// The message to journal for the `undo` step, once the node has confirmed that step.
    pub(super) says: String,
}

impl Driver {
    /// Receives the node's history of the run. The driver waits for an unreachable node. Otherwise it would not learn that the rollback
    /// copy was restored, and would end the run without the list of lost objects.
    pub(super) fn receive_history(
        &mut self,
        plan: &NodePlan,
        state: &RunState,
        now: Circumstances<'_>,
        history: Result<Option<NodeHistory>, Fault>,
    ) -> Act {
        let history = match history {
            Ok(Some(history)) => history,
            Err(fault) if fault.kind == FaultKind::Fenced => return Act::Leave { why: fault.message },
            Err(fault) if fault.kind.leaves_outcome_unknown() => {
                let act = self.reopen(fault);
                return self.enter(Phase::AskNodeAgain, act);
            }
            // Without an answer, the engine probes each step.
            Ok(None) | Err(_) => return self.next_command(plan, state, now),
        };
        self.lost_connections = 0;
        self.adoption = Some(Adoption {
            history,
            was_rolling_back: state.rollback_decision().is_some(),
            has_adopted_decisions: false,
            has_noted_watchdog: false,
            undo: None,
            events: VecDeque::new(),
            says: String::new(),
        });
        self.continue_adoption(plan, state, now)
    }

    /// Journals the steps that the node took on its own, with the node's results, so that no step is taken twice. A node acts on its
    /// own when it finishes a rollback at boot, or when its watchdog rolls back because the coordinator was silent for longer than the
    /// lease.
    pub(super) fn continue_adoption(&mut self, plan: &NodePlan, state: &RunState, now: Circumstances<'_>) -> Act {
        let Some(adoption) = &mut self.adoption else { return self.next_command(plan, state, now) };
        let history = &adoption.history;
        if !adoption.has_adopted_decisions
            && let Some(event) = state.adopted_turn(plan, history)
        {
            return match event {
                // The node does not know of this rollback yet.
                Event::Turn { reached, cause } if !history.turned && history.ended.is_none() => {
                    self.begin_rollback(plan, reached, cause)
                }
                event => self.enter(Phase::Adopt, Act::Journal(event)),
            };
        }
        adoption.has_adopted_decisions = true;
        if !std::mem::replace(&mut adoption.has_noted_watchdog, true)
            && adoption.was_rolling_back
            && let Some(says) = adoption.history.guard.clone()
        {
            return self.enter(Phase::Adopt, Act::NoteOnce(says));
        }
        let ended_by_watchdog = adoption.history.ended.is_some() && adoption.history.guard.is_some();
        let Some(undo) = adoption.undo.clone() else {
            let Some(undo) = state.undo_to_adopt(plan, ended_by_watchdog) else {
                self.adoption = None;
                return self.next_command(plan, state, now);
            };
            adoption.undo = Some(undo.clone());
            return self.enter(Phase::FindUndo(undo.clone()), Act::FindOut(undo));
        };
        match adoption.events.pop_front() {
            // The intent is journalled, so the node can now make the `undo` step durable and record it.
            Some(Event::Probed { step, says, .. }) if step == undo.id && !ended_by_watchdog => {
                adoption.says = says;
                self.enter(Phase::FindOut(undo.clone()), Act::FindOut(undo))
            }
            Some(event) => self.enter(Phase::Adopt, Act::Journal(event)),
            None => {
                self.adoption = None;
                self.next_command(plan, state, now)
            }
        }
    }

    /// Prepares the journal records for a rollback that the node performed on its own.
    pub(super) fn after_finding_undo(
        &mut self,
        plan: &NodePlan,
        state: &RunState,
        now: Circumstances<'_>,
        undo: Step,
        found: Result<Finding, Fault>,
    ) -> Act {
        if let (Some(adoption), Ok((ProbeState::Done, proof, _))) = (&mut self.adoption, found) {
            let ended_by_watchdog = adoption.history.ended.is_some() && adoption.history.guard.is_some();
            adoption.events = state.adopted_steps(plan, &undo, &proof, ended_by_watchdog).into();
        } else {
            self.adoption = None;
        }
        self.next_command(plan, state, now)
    }
}
