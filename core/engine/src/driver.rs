//! The coordinator's loop, without I/O: the driver says what to do next, and its host does it and reports the result.
//!
//! This module defines the order in which a coordinator journals, acts, probes and rolls back, and how it adopts the steps that its
//! node took on its own. [`RunState::next`] decides which step comes next. There are two hosts, which therefore follow the same
//! protocol: the runner, which acts on real nodes, and the simulation.
//!
//! The *coordinator* is the Belay process that executes the run, and a *turn* is the decision to roll back. `mutated(..)` is false
//! except in test builds that inject bugs.

mod act;
mod adoption;

use std::collections::VecDeque;

use belay_facts::{Mutant, Span, mutated};
use belay_plan::{NodePlan, Reached, Step};
use serde_json::Value;

use self::adoption::Adoption;
use crate::cluster::may_wait_before;
use crate::{Command, EndState, Event, Fault, FaultKind, Halt, ProbeState, RollbackCause, RunState};

pub use self::act::{Act, Answer, Circumstances, Finding};

/// The state of the loop.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Driver {
    phase: Phase,
    /// How often in a row the connection to the node was lost.
    lost_connections: u32,
    /// Set while the driver adopts the steps that the node took on its own.
    adoption: Option<Adoption>,
    /// Whether the response to a halt request is already in the journal.
    halt_noted: bool,
}

/// The action that the host is performing. It determines how the next answer is interpreted.
#[derive(Clone, Debug, Default, PartialEq)]
enum Phase {
    #[default]
    Nothing,
    /// The host is told that this command starts.
    Begin(Command),
    /// The intent to take the step is being journalled. The number is the attempt.
    Intend(Step, u32),
    Take(Step, u32),
    /// Used only by test builds that inject the bug of taking a step before its intent is journalled.
    IntendLate(Event, Option<Fault>),
    /// A step's outcome is being journalled. The fault is set if the connection was lost, so that a reconnection follows.
    Record(Option<Fault>),
    FindOut(Step),
    Confirm(Step, String),
    /// A rollback starts in this order: notify the node (again, after a reconnection), measure, and journal the measurement. The
    /// decision itself is journalled last.
    TellTurn(Reached, RollbackCause),
    TellTurnAgain(Reached, RollbackCause),
    MeasureTurn(Reached, RollbackCause),
    RecordTurn(Reached, RollbackCause),
    CleanUp(EndState, String),
    End(Ending),
    /// The remaining phases belong to a resume, which adopts the steps that the node took on its own.
    AskNode,
    AskNodeAgain,
    FindUndo(Step),
    Adopt,
}

/// The end of a run, while it is being journalled.
#[derive(Clone, Debug, PartialEq)]
struct Ending {
    state: EndState,
    why: String,
    notes: VecDeque<String>,
    has_notified_node: bool,
    has_measured: bool,
}

impl Driver {
    /// The driver for a resumed run. It first adopts the steps that the node took on its own.
    #[must_use]
    pub fn resuming() -> Self {
        Self { phase: Phase::AskNodeAgain, ..Self::default() }
    }

    /// Whether the driver is still adopting the steps that the node took on its own.
    #[must_use]
    pub const fn is_adopting(&self) -> bool {
        self.adoption.is_some() || matches!(self.phase, Phase::AskNode | Phase::AskNodeAgain)
    }

    /// Whether no command is in progress once the last action has completed.
    #[must_use]
    pub const fn is_idle(&self) -> bool {
        self.adoption.is_none() && matches!(self.phase, Phase::Nothing | Phase::Record(None))
    }

    /// Takes the result of the last action and returns the next one. Pass [`Answer::Done`] in the first call.
    pub fn next(&mut self, plan: &NodePlan, state: &RunState, now: Circumstances<'_>, answer: Answer) -> Act {
        match (std::mem::take(&mut self.phase), answer) {
            (Phase::Begin(command), _) => self.first_act(plan, command),
            // No step may have an effect without a journalled intent. A rollback is the exception, because the node records it too.
            (Phase::Intend(..), _) if now.journal_failed && state.rollback_decision().is_none() => {
                self.next_command(plan, state, now)
            }
            (Phase::Intend(step, attempt), _) => self.enter(Phase::Take(step.clone(), attempt), Act::Take(step)),
            (Phase::Take(step, attempt), Answer::Taken { result, took }) => {
                self.record_outcome(step.id, attempt, result, took)
            }
            (Phase::IntendLate(outcome, connection_fault), _) => {
                self.enter(Phase::Record(connection_fault), Act::Journal(outcome))
            }
            (Phase::Record(Some(fault)), _) => self.reopen(fault),
            (Phase::FindOut(step), Answer::Found(Ok((ProbeState::Done, _, says)))) => {
                self.enter(Phase::Confirm(step.clone(), says), Act::Confirm(step))
            }
            (Phase::FindOut(step), Answer::Found(found)) => {
                let found = found.map(|(found, _, says)| (found, Value::Null, says));
                self.record_finding(plan, state, now, step, found)
            }
            (Phase::Confirm(step, says), Answer::Taken { result, .. }) => {
                let found = match result {
                    Ok(proof) => Ok((ProbeState::Done, proof, says)),
                    Err(fault) if fault.kind.leaves_outcome_unknown() || fault.kind == FaultKind::Fenced => Err(fault),
                    // The step counts as done only if the node confirms it.
                    Err(fault) => Ok((
                        ProbeState::Partial,
                        Value::Null,
                        format!("{says}, but the node could not confirm it: {}", fault.message),
                    )),
                };
                self.record_finding(plan, state, now, step, found)
            }
            (Phase::TellTurn(reached, cause), Answer::Told(result)) => {
                self.after_notifying_node(reached, cause, result)
            }
            (Phase::TellTurnAgain(reached, cause), _) => self.notify_node_of_rollback(plan, reached, cause),
            (Phase::MeasureTurn(reached, cause), Answer::Measured(event)) => {
                self.enter(Phase::RecordTurn(reached, cause), Act::Journal(event))
            }
            (Phase::MeasureTurn(reached, cause), _) => self.enter(Phase::MeasureTurn(reached, cause), Act::Measure),
            (Phase::RecordTurn(reached, cause), _) => Act::Journal(Event::Turn { reached, cause }),
            (Phase::CleanUp(state, why), Answer::Notes(notes)) => self.continue_ending(
                Ending { state, why, notes: notes.into(), has_notified_node: false, has_measured: false },
                Answer::Done,
            ),
            (Phase::End(ending), answer) => self.continue_ending(ending, answer),
            (Phase::AskNodeAgain, _) => self.enter(Phase::AskNode, Act::AskNode),
            (Phase::AskNode, Answer::NodeMemory(history)) => self.receive_history(plan, state, now, history),
            (Phase::FindUndo(undo), Answer::Found(found)) => self.after_finding_undo(plan, state, now, undo, found),
            (Phase::Nothing | Phase::Record(None) | Phase::Adopt, _) => self.next_command(plan, state, now),
            // The answer does not match the last action, so ask the engine for its command again.
            _ => self.next_command(plan, state, now),
        }
    }

    /// Returns an action for the host, and stores the phase in which to handle its answer.
    fn enter(&mut self, phase: Phase, act: Act) -> Act {
        self.phase = phase;
        act
    }

    /// Decides what comes next when no command is in progress: the rest of an adoption, the response to a halt request, or the engine's
    /// next command.
    fn next_command(&mut self, plan: &NodePlan, state: &RunState, now: Circumstances<'_>) -> Act {
        if self.adoption.is_some() {
            return self.continue_adoption(plan, state, now);
        }
        if let Some(halt) = now.halt {
            if let Some(turn) = self.roll_back_on_request(plan, state, halt) {
                return turn;
            }
            if !std::mem::replace(&mut self.halt_noted, true) && state.end().is_none() {
                let is_cause_of_rollback = state
                    .rollback_decision()
                    .is_some_and(|(_, cause)| cause.step.is_none() && cause.code == halt.code());
                if !is_cause_of_rollback {
                    let says =
                        format!("{halt}: Belay first finishes the work in progress, to leave the node in a safe state");
                    return Act::Journal(Event::Note { says });
                }
            }
        }
        if now.journal_failed {
            // If K3s may be down, Belay rolls back even without a journal, until K3s is up.
            if !state.may_be_down(plan) {
                return Act::LeaveWithoutJournal;
            }
            if let Some(turn) = self.roll_back_on_request(plan, state, &Halt::JournalFailed) {
                return turn;
            }
        }
        match state.next(plan) {
            Command::Do { step, .. } if now.must_wait && may_wait_before(step.kind) => Act::Wait,
            command => self.announce(command),
        }
    }

    fn announce(&mut self, command: Command) -> Act {
        self.enter(Phase::Begin(command.clone()), Act::Begin(command))
    }

    /// Starts a rollback, if one is still possible.
    fn roll_back_on_request(&mut self, plan: &NodePlan, state: &RunState, halt: &Halt) -> Option<Act> {
        match state.request_rollback(plan, halt) {
            Some(Command::Turn { reached, cause }) => {
                let cause = RollbackCause { asked: state.asked(), ..cause };
                Some(self.announce(Command::Turn { reached, cause }))
            }
            _ => None,
        }
    }

    /// The first action of a command.
    fn first_act(&mut self, plan: &NodePlan, command: Command) -> Act {
        match command {
            // Reached only in test builds that inject this bug.
            Command::Do { step, attempt } if mutated(Mutant::EffectBeforeIntent) => {
                self.enter(Phase::Take(step.clone(), attempt), Act::Take(step))
            }
            Command::Do { step, attempt } => {
                let intent = Event::Intent { step: step.id.clone(), attempt };
                self.enter(Phase::Intend(step, attempt), Act::Journal(intent))
            }
            Command::Probe { step } => self.enter(Phase::FindOut(step.clone()), Act::FindOut(step)),
            Command::Turn { reached, cause } => self.begin_rollback(plan, reached, cause),
            Command::Leave { why } => Act::Leave { why },
            Command::End { state, why } => self.enter(Phase::CleanUp(state, why), Act::CleanUp),
            Command::Finished { state } => Act::Finished { state },
        }
    }

    /// Journals the outcome of a step.
    fn record_outcome(&mut self, step: String, attempt: u32, result: Result<Value, Fault>, took: Span) -> Act {
        let (ok, proof, fault) = match result {
            Ok(proof) => (true, proof, None),
            Err(fault) => (false, Value::Null, Some(fault)),
        };
        let connection_fault = fault.clone().filter(|fault| fault.kind.leaves_outcome_unknown());
        if connection_fault.is_none() {
            self.lost_connections = 0;
        }
        let outcome = Event::Outcome { step: step.clone(), ok, proof, fault, took };
        if mutated(Mutant::EffectBeforeIntent) {
            return self
                .enter(Phase::IntendLate(outcome, connection_fault), Act::Journal(Event::Intent { step, attempt }));
        }
        self.enter(Phase::Record(connection_fault), Act::Journal(outcome))
    }

    /// Connects to the node again.
    fn reopen(&mut self, fault: Fault) -> Act {
        self.lost_connections += 1;
        Act::Reopen { times: self.lost_connections, fault }
    }

    /// Journals what was found out about a step with an unknown outcome.
    fn record_finding(
        &mut self,
        plan: &NodePlan,
        state: &RunState,
        now: Circumstances<'_>,
        step: Step,
        found: Result<Finding, Fault>,
    ) -> Act {
        if let Some(adoption) = &mut self.adoption {
            let Ok((found, proof, _)) = found else {
                // The step's outcome stays unknown, so the engine probes it later.
                self.adoption = None;
                return self.next_command(plan, state, now);
            };
            let says = std::mem::take(&mut adoption.says);
            if found != ProbeState::Done {
                self.adoption = None;
            }
            return self.enter(Phase::Adopt, Act::Journal(Event::Probed { step: step.id, state: found, proof, says }));
        }
        match found {
            Ok((found, proof, says)) => {
                self.lost_connections = 0;
                Act::Journal(Event::Probed { step: step.id, state: found, proof, says })
            }
            Err(fault) if fault.kind == FaultKind::Fenced => Act::Journal(Event::Superseded { says: fault.message }),
            Err(fault) => self.reopen(fault),
        }
    }

    /// Starts the rollback. The node is told before the journal records it, because a node that loses power now must know on its own
    /// that it has to roll back.
    fn begin_rollback(&mut self, plan: &NodePlan, reached: Reached, cause: RollbackCause) -> Act {
        self.lost_connections = 0;
        // The other servers of a restore rely on the journal, so no node may know of a rollback that is not journalled.
        if reached == Reached::Prepared || plan.is_restored_together() || mutated(Mutant::TurnNotTold) {
            return self.enter(Phase::MeasureTurn(reached, cause), Act::Measure);
        }
        self.notify_node_of_rollback(plan, reached, cause)
    }

    /// Tells the node that the run is rolling back.
    fn notify_node_of_rollback(&mut self, plan: &NodePlan, reached: Reached, cause: RollbackCause) -> Act {
        let class = plan.rollback_mode_from(reached);
        let why = cause.why.clone();
        self.enter(Phase::TellTurn(reached, cause), Act::TellTurn { class, why })
    }

    /// Handles the result of telling the node about the rollback.
    fn after_notifying_node(&mut self, reached: Reached, cause: RollbackCause, result: Result<(), Fault>) -> Act {
        match result {
            Ok(()) => self.enter(Phase::MeasureTurn(reached, cause), Act::Measure),
            Err(fault) if fault.kind == FaultKind::Fenced => Act::Journal(Event::Superseded { says: fault.message }),
            // Keep trying until the node can be reached. If its health checks had passed and it did not know of the rollback, its
            // watchdog would not act, even if this rollback had stopped K3s. A node that responds but cannot write is rolled back
            // anyway.
            Err(fault) if fault.kind.leaves_outcome_unknown() => {
                let act = self.reopen(fault);
                self.enter(Phase::TellTurnAgain(reached, cause), act)
            }
            Err(fault) => {
                let says = format!("the rollback could not be recorded on the node: {}", fault.message);
                self.enter(Phase::MeasureTurn(reached, cause), Act::Journal(Event::Note { says }))
            }
        }
    }

    /// Journals the end of a run: first the notes, then a last measurement, then the end itself. Before the measurement, it tells the
    /// node if the run needs manual intervention.
    fn continue_ending(&mut self, mut ending: Ending, answer: Answer) -> Act {
        if let Some(says) = ending.notes.pop_front() {
            return self.enter(Phase::End(ending), Act::Journal(Event::Note { says }));
        }
        if ending.state == EndState::NeedsHuman && !std::mem::replace(&mut ending.has_notified_node, true) {
            // Otherwise a reboot weeks later would continue the rollback automatically.
            let why = ending.why.clone();
            return self.enter(Phase::End(ending), Act::StandDown { why });
        }
        if let Answer::Measured(event) = answer {
            return self.enter(Phase::End(ending), Act::Journal(event));
        }
        if !std::mem::replace(&mut ending.has_measured, true) {
            return self.enter(Phase::End(ending), Act::Measure);
        }
        Act::Journal(Event::End { state: ending.state, why: ending.why })
    }
}
