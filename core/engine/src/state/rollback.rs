//! Decisions during a rollback: which steps are repeated, and when to restore the rollback copy because the previous binary was not
//! enough.
//!
//! The step `swap-back` restores only the previous binary. `put-back` also restores the rollback copy of the datastore, which discards
//! later writes. In mode `binary-only`, the first rollback uses `swap-back`, and a *second rollback* with `put-back` may follow.

use belay_facts::ErrorCode;
use belay_plan::{GateName, NodePlan, Reached, Step, StepKind};
use serde_json::Value;

use super::{RunState, StepState};
use crate::{Command, EndState, Fault, FaultKind, MAX_TRIES, RollbackCause};

impl RunState {
    /// Starts the planned rollback after the last step of a run on a clone.
    pub(super) fn start_planned_rollback(&self, plan: &NodePlan) -> Command {
        let cause =
            RollbackCause { asked: true, ..RollbackCause::new(ErrorCode::RolledBack, "the rollback is tested too") };
        Command::Turn { reached: self.reached(plan), cause }
    }

    /// Resets earlier steps to pending after a `Stale` fault. K3s ran when it should not have, because of a reboot or an administrator,
    /// so what these steps observed is no longer true.
    pub(super) fn rewind(&mut self, plan: &NodePlan, step: &str, fault: &Fault) {
        use StepKind::{Hold, PutBack, Restore, SaveRollbackCopy, Stop, Swap, SwapBack};
        let rollback_steps = self.turn.as_ref().map(|(reached, _)| plan.inverse(*reached)).unwrap_or_default();
        let sequences = [plan.steps().cloned().collect(), rollback_steps];
        let Some(sequence) = sequences.iter().find(|sequence| sequence.iter().any(|s| s.id == step)) else { return };
        let Some(stale_step) = sequence.iter().find(|s| s.id == step) else { return };
        let kinds_to_repeat: &[StepKind] = match stale_step.kind {
            SaveRollbackCopy | Swap | Restore => &[Stop, SaveRollbackCopy, Swap, Restore],
            PutBack => &[Stop, PutBack],
            Hold => &[Stop, Hold],
            // The new version did run and may have written data, so the rollback must use the plan's rollback mode.
            SwapBack => {
                if let Some((reached, _)) = &mut self.turn {
                    *reached = Reached::Started;
                }
                &[Stop, SwapBack]
            }
            _ => return,
        };
        if self.tries(step) >= MAX_TRIES {
            self.steps.insert(step.to_owned(), StepState::Failed { fault: fault.clone() });
            return;
        }
        let ids: Vec<String> = sequence
            .iter()
            .filter(|s| s.node == stale_step.node && kinds_to_repeat.contains(&s.kind))
            .map(|s| s.id.clone())
            .collect();
        self.steps.extend(ids.into_iter().map(|id| (id, StepState::Pending)));
    }

    /// Checks whether a `swap-back` reports that the new version had run, although this run never started it. A reboot or an
    /// administrator may have done so. The run then counts as `Started`, so that the rollback copy can be restored next. The steps
    /// before `swap-back` count as done, because K3s is stopped.
    pub(super) fn note_if_new_version_ran(&mut self, plan: &NodePlan, step: &str) {
        let has_new_version_run = self.stored_proof(step).is_some_and(belay_steps::stored::has_new_version_run);
        let is_swap_back = || plan.any_step(step).is_some_and(|step| step.kind == StepKind::SwapBack);
        let Some((reached @ Reached::Stopped, _)) = &mut self.turn else { return };
        if !has_new_version_run || !is_swap_back() || !plan.has_second_rollback_from(Reached::Started) {
            return;
        }
        *reached = Reached::Started;
        let sequence = plan.inverse(Reached::Started);
        for earlier in sequence.into_iter().take_while(|other| other.id != step) {
            self.steps.entry(earlier.id).or_insert(StepState::Done { proof: Value::Null });
        }
    }

    /// Decides what follows a failed rollback step: a retry if that can help, otherwise the second rollback if the plan has one,
    /// otherwise manual intervention.
    pub(super) fn after_failed_rollback_step(&self, plan: &NodePlan, step: Step, fault: &Fault) -> Command {
        let why = format!("{}: {}", step.id, fault.message);
        let can_retry = fault.kind.is_worth_retrying() && self.tries(&step.id) < MAX_TRIES;
        if fault.kind.is_worth_retrying()
            && (!can_retry || self.is_retry_pointless(plan, &step, fault))
            && let Some(turn) = self.start_second_rollback(plan, &step, &why, Some(fault))
        {
            return turn;
        }
        if can_retry { self.begin_step(plan, step) } else { Command::End { state: EndState::NeedsHuman, why } }
    }

    /// Whether another attempt would only prolong the outage.
    fn is_retry_pointless(&self, plan: &NodePlan, step: &Step, fault: &Fault) -> bool {
        match (step.kind, fault.kind) {
            (StepKind::SwapBack, FaultKind::Refused) => plan.verifies_data,
            // K3s may exit once on a busy node, and then stay up.
            (_, FaultKind::GateNo) => {
                !plan.verifies_data || self.failed_gates.get(&step.id) != Some(&GateName::Invocation)
            }
            _ => false,
        }
    }

    /// Whether this failure suggests that the old version cannot serve the data. Only then is it worth discarding writes.
    fn may_be_about_data(&self, plan: &NodePlan, step: &Step, fault: Option<&Fault>) -> bool {
        let has_check_failed = fault.is_some_and(|fault| fault.kind == FaultKind::GateNo);
        match (step.kind, self.failed_gates.get(&step.id)) {
            (StepKind::SwapBack, _) => true,
            // A manual rollback has no baseline if K3s was already unstable before the run, so the failure says nothing new.
            _ if !plan.has_step(StepKind::Baseline) => false,
            (StepKind::Start, _) => true,
            (StepKind::Gate, None | Some(GateName::Datastore)) => has_check_failed,
            (StepKind::Gate, Some(gate)) => {
                matches!(gate, GateName::Identity | GateName::Invocation | GateName::Readyz)
            }
            _ => false,
        }
    }

    /// Starts the second rollback, in which `put-back` restores the rollback copy because `swap-back` did not help. `None` if the plan
    /// has no second rollback, or if `release` failed, because that may already have removed the copy.
    pub(super) fn start_second_rollback(
        &self,
        plan: &NodePlan,
        step: &Step,
        why: &str,
        fault: Option<&Fault>,
    ) -> Option<Command> {
        let (reached, first_cause) = self.turn.as_ref()?;
        if !plan.has_second_rollback_from(*reached) || step.kind == StepKind::Cleanup {
            return None;
        }
        if plan.verifies_data && !self.may_be_about_data(plan, step, fault) {
            return None;
        }
        let code = fault.map_or(ErrorCode::Interrupted, |fault| fault.code);
        let cause = RollbackCause {
            step: Some(step.id.clone()),
            asked: first_cause.asked,
            fault: fault.cloned(),
            ..RollbackCause::new(code, why)
        };
        Some(Command::Turn { reached: Reached::SwappedBack, cause })
    }
}
