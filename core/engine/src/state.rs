//! The state of a run, calculated from its journal, and the command that follows from it.
//!
//! This module defines which record may follow which, the state of every step, the limits for attempts, and the decision whether to
//! continue, roll back or end. The files in `state/` contain the parts of that decision. `driver.rs` carries out the commands, and the
//! steps of a rollback come from the plan.
//!
//! A *turn* is the decision to roll back. The *coordinator* is the Belay process that executes the run. `mutated(..)` is false except
//! in test builds, which inject bugs to verify that the tests find them.

use std::collections::{BTreeMap, BTreeSet};

use belay_facts::{ErrorCode, Mutant, RollbackMode, mutated};
use belay_plan::{GateName, Goal, NodePlan, Reached, Step, StepKind};
use belay_steps::Idempotence;

use crate::{
    Command, EndState, Event, Fault, FaultKind, Halt, MAX_RESUMES, MAX_TRIES, ProbeState, Record, RollbackCause,
    Verdict,
};

mod adopt;
mod after_human;
mod commit;
mod down;
mod forward_only;
mod newer_format;
mod proofs;
mod reached;
mod rollback;

pub use adopt::NodeHistory;

/// The state of a run after the records of its journal. A replay gives the same state as the run itself had.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct RunState {
    steps: BTreeMap<String, StepState>,
    tries: BTreeMap<String, u32>,
    /// All steps that were ever started. They stay here when the attempt counters are reset, because their effects remain.
    begun: BTreeSet<String>,
    /// The health check that did not pass in the last attempt of each step.
    failed_gates: BTreeMap<String, GateName>,
    /// The decision to roll back: how far the run had come, and why.
    turn: Option<(Reached, RollbackCause)>,
    /// The code of the first rollback. A second one replaces `turn`.
    first_code: Option<ErrorCode>,
    end: Option<EndState>,
    opened: bool,
    resumes: u32,
    /// Whether the run ended after this node had left the preparation phase, and was then resumed manually.
    was_preparation_undone: bool,
    /// Whether a user resumed the run to roll it back.
    back_requested: bool,
    /// The generation of the last record. Every resume raises it.
    generation: u64,
    /// The highest revision of the datastore that any probe or health check of this run has seen.
    seen: u64,
    /// The reason, if another process has taken over the node from this coordinator. A resume reclaims the node.
    superseded: Option<String>,
    /// The first item in the journal that only a later Belay version understands.
    unknown: Option<String>,
    /// Whether a later version ended the run in a way that this version does not know.
    ended_by_later_version: bool,
}

/// The state of one step.
#[derive(Clone, Debug, Default, PartialEq)]
pub enum StepState {
    #[default]
    Pending,
    /// Started, with an unknown outcome.
    Intended,
    Done {
        proof: serde_json::Value,
    },
    Failed {
        fault: Fault,
    },
}

/// A record that cannot follow the ones before it. The journal is incomplete or belongs to another run.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("record {record} ({event}) is inconsistent with the earlier records: {why}")]
pub struct IllegalEvent {
    pub record: usize,
    pub event: String,
    pub why: &'static str,
}

impl RunState {
    /// The state after all records of a journal.
    ///
    /// # Errors
    /// At the first record that cannot follow the ones before it.
    pub fn replay<'a>(plan: &NodePlan, records: impl IntoIterator<Item = &'a Record>) -> Result<Self, IllegalEvent> {
        let mut state = Self::default();
        for (index, record) in records.into_iter().enumerate() {
            state.apply(plan, record).map_err(|why| IllegalEvent {
                record: index + 1,
                event: format!("{:?}", record.event).chars().take_while(|c| c.is_alphanumeric()).collect(),
                why,
            })?;
        }
        Ok(state)
    }

    /// Applies the next record.
    ///
    /// # Errors
    /// The reason why this record cannot be the next one.
    pub fn apply(&mut self, plan: &NodePlan, record: &Record) -> Result<(), &'static str> {
        if record.run != plan.id {
            return Err("it belongs to another run");
        }
        if record.generation < self.generation {
            return Err("its generation is older than that of an earlier record");
        }
        if self.skips_record(plan, record) {
            return Ok(());
        }
        if self.end == Some(EndState::NeedsHuman) && matches!(record.event, Event::Resumed { .. }) {
            self.reset_after_intervention(plan);
        }
        if self.end.is_some() {
            return Err("the run has ended");
        }
        if self.superseded.is_some()
            && !matches!(record.event, Event::Resumed { .. } | Event::Measured { .. } | Event::Note { .. })
        {
            return Err("the process that wrote it no longer held the node");
        }
        if !self.opened && !matches!(record.event, Event::Open { .. }) {
            return Err("the run was not opened");
        }
        self.generation = record.generation;
        match &record.event {
            Event::Open { plan: digest, .. } => {
                if self.opened {
                    return Err("the run was already opened");
                }
                if *digest != plan.digest {
                    return Err("it was opened with a different plan");
                }
                self.opened = true;
            }
            Event::Intent { step, attempt } => {
                let expected = self.tries(step) + 1;
                if *attempt != expected {
                    return Err("its attempt number is not the next one");
                }
                if matches!(self.step(step), StepState::Done { .. }) {
                    return Err("the step is already done");
                }
                self.begun.insert(step.clone());
                self.failed_gates.remove(step);
                if !mutated(Mutant::ReuseAttempt) || *attempt == 1 {
                    self.tries.insert(step.clone(), *attempt);
                }
                self.steps.insert(step.clone(), StepState::Intended);
            }
            Event::Outcome { step, ok, proof, fault, .. } => {
                if *self.step(step) != StepState::Intended {
                    return Err("an outcome without an intent");
                }
                let next = match (ok, fault) {
                    (true, _) => StepState::Done { proof: proof.clone() },
                    (false, Some(fault)) if is_ignored_by_mutant(fault) => StepState::Done { proof: proof.clone() },
                    // If the connection broke, the step may have had its effect. The engine probes it.
                    (false, Some(fault)) if fault.kind.leaves_outcome_unknown() => StepState::Intended,
                    // Another process holds the node and may have taken or undone this step. The next resume finds out.
                    // This is also true for `fence`: another coordinator of this run may have changed the node.
                    (false, Some(fault)) if fault.kind == FaultKind::Fenced => {
                        self.superseded = Some(fault.message.clone());
                        StepState::Intended
                    }
                    (false, Some(fault)) => StepState::Failed { fault: fault.clone() },
                    (false, None) => return Err("a failure without its fault"),
                };
                self.steps.insert(step.clone(), next);
                self.note_if_new_version_ran(plan, step);
                self.forget_refused_reboot(plan, step);
                if mutated(Mutant::TurnTwice) && !ok && self.turn.is_some() {
                    self.turn = None;
                }
                let is_stale = |fault: &&Fault| fault.kind == FaultKind::Stale && !mutated(Mutant::IgnoreStale);
                if let Some(fault) = fault.as_ref().filter(is_stale) {
                    self.rewind(plan, step, fault);
                }
            }
            Event::Probed { step, state, proof, .. } => {
                if *self.step(step) != StepState::Intended {
                    return Err("a probe of a step whose outcome is known");
                }
                let next = match state {
                    ProbeState::Done => StepState::Done { proof: proof.clone() },
                    ProbeState::NotDone | ProbeState::Partial => StepState::Pending,
                };
                self.steps.insert(step.clone(), next);
                self.note_if_new_version_ran(plan, step);
            }
            Event::Turn { reached, cause } => {
                let is_second = *reached == Reached::SwappedBack;
                match &self.turn {
                    Some((from, _)) if !is_second || !plan.has_second_rollback_from(*from) => {
                        return Err("the rollback has already started");
                    }
                    None if is_second => {
                        return Err("a second rollback cannot start before the first");
                    }
                    _ => self.turn = Some((*reached, cause.clone())),
                }
                self.first_code.get_or_insert(cause.code);
            }
            Event::Resumed { back, .. } => {
                self.resumes += u32::from(!mutated(Mutant::ForgetBudget));
                self.back_requested |= back;
                self.superseded = None;
            }
            Event::Superseded { says } => self.superseded = Some(says.clone()),
            Event::Measured { seen, .. } => self.seen = self.seen.max(*seen),
            Event::Gate { step, answer } if answer.verdict != Verdict::Yes => {
                self.failed_gates.insert(step.clone(), answer.name);
            }
            Event::Gate { .. } | Event::Note { .. } | Event::Unknown(_) => {}
            Event::End { state, .. } => self.end = Some(*state),
        }
        Ok(())
    }

    /// The next command.
    #[must_use]
    pub fn next(&self, plan: &NodePlan) -> Command {
        if let Some(state) = self.end {
            return Command::Finished { state };
        }
        if let Some(why) = self.superseded.as_ref().or(self.unknown.as_ref()) {
            return Command::Leave { why: why.clone() };
        }
        let rollback = self.turn.as_ref();
        if self.resumes > MAX_RESUMES {
            let why = format!("it was resumed {} times; the limit is {MAX_RESUMES}", self.resumes);
            return Command::End { state: EndState::NeedsHuman, why };
        }
        if self.back_requested
            && let Some(turn) = self.request_rollback(plan, &Halt::ManualRollback)
        {
            return turn;
        }
        let steps: Vec<Step> = match rollback {
            None => plan.steps().cloned().collect(),
            // This run never acquired the node's fence, so there is nothing to release.
            Some((Reached::Prepared, _)) if !self.may_hold_node(plan) => Vec::new(),
            Some((reached, _)) => plan.inverse(*reached),
        };
        for step in steps {
            match self.step(&step.id) {
                StepState::Done { .. } => {}
                StepState::Pending => return self.begin_step(plan, step),
                StepState::Intended if mutated(Mutant::TrustUnknown) => {}
                // A repeatable step needs no probe.
                StepState::Intended if is_repeatable(step.kind) => {
                    return self.begin_step(plan, step);
                }
                StepState::Intended => return Command::Probe { step },
                StepState::Failed { fault } if rollback.is_some() => {
                    return self.after_failed_rollback_step(plan, step, fault);
                }
                StepState::Failed { fault } if step.kind == StepKind::Commit => {
                    return self.after_failed_commit(plan, step, fault);
                }
                StepState::Failed { fault } if !plan.can_roll_back_from(self.reached(plan)) => {
                    return self.after_failure_without_rollback(plan, step, fault);
                }
                StepState::Failed { fault } => {
                    return Command::Turn {
                        reached: self.reached(plan),
                        cause: RollbackCause::of_fault(&step.id, fault),
                    };
                }
            }
        }
        match rollback {
            None => {
                let why = match plan.goal {
                    Goal::Upgrade | Goal::Restore | Goal::Reboot => "all health checks passed throughout the soak",
                    Goal::Backup => "the backup was verified",
                    Goal::Rehearse | Goal::Drill => return self.start_planned_rollback(plan),
                };
                Command::End { state: EndState::Committed, why: why.to_owned() }
            }
            // A reboot started the new version after the decision to roll back.
            Some((reached, _)) if !plan.can_roll_back_from(*reached) => Command::End {
                state: EndState::NeedsHuman,
                why: "the new version has already run, so this server cannot be rolled back".into(),
            },
            Some((reached, cause)) if *reached == Reached::Prepared || plan.way_back.class == RollbackMode::Aside => {
                Command::End { state: EndState::Unchanged, why: cause.why.clone() }
            }
            Some((_, cause)) => Command::End { state: EndState::Restored, why: cause.why.clone() },
        }
    }

    /// The command that starts a rollback at a user's request. `None` if the run has ended, is already rolling back, or cannot roll
    /// back. A run that has started to commit cannot, because the commit removes what a rollback needs.
    #[must_use]
    pub fn request_rollback(&self, plan: &NodePlan, halt: &Halt) -> Option<Command> {
        let is_committing = plan.steps().any(|step| step.kind == StepKind::Commit && self.begun.contains(&step.id));
        let cannot_roll_back = !plan.can_roll_back_from(self.reached(plan));
        let is_closed = self.end.is_some() || self.superseded.is_some() || self.unknown.is_some();
        if is_closed || self.turn.is_some() || is_committing || cannot_roll_back {
            return None;
        }
        let cause = RollbackCause::of_halt(halt);
        Some(Command::Turn { reached: self.reached(plan), cause })
    }

    /// Starts a step, or gives up if its attempts are exhausted.
    fn begin_step(&self, plan: &NodePlan, step: Step) -> Command {
        let attempt = self.tries(&step.id) + 1;
        if attempt <= MAX_TRIES {
            return Command::Do { step, attempt };
        }
        let why = format!("{} was started {MAX_TRIES} times and its outcome is still unknown", step.id);
        if self.turn.is_some() {
            let second = self.start_second_rollback(plan, &step, &why, None);
            return second.unwrap_or(Command::End { state: EndState::NeedsHuman, why });
        }
        if step.kind == StepKind::Commit || !plan.can_roll_back_from(self.reached(plan)) {
            return Command::End { state: EndState::NeedsHuman, why };
        }
        let cause = RollbackCause { step: Some(step.id), ..RollbackCause::new(ErrorCode::Interrupted, why) };
        Command::Turn { reached: self.reached(plan), cause }
    }

    #[must_use]
    pub fn step(&self, id: &str) -> &StepState {
        self.steps.get(id).unwrap_or(&StepState::Pending)
    }

    /// How many times a step was started.
    #[must_use]
    pub fn tries(&self, id: &str) -> u32 {
        self.tries.get(id).copied().unwrap_or(0)
    }

    /// The decision to roll back: how far the run had come, and why. `None` while the run takes its forward steps.
    #[must_use]
    pub const fn rollback_decision(&self) -> Option<&(Reached, RollbackCause)> {
        self.turn.as_ref()
    }

    /// Why the node started to roll back.
    #[must_use]
    pub const fn rollback_code(&self) -> Option<ErrorCode> {
        self.first_code
    }

    #[must_use]
    pub const fn end(&self) -> Option<EndState> {
        self.end
    }

    #[must_use]
    pub const fn generation(&self) -> u64 {
        self.generation
    }

    /// The highest revision that any probe or health check of this run has seen.
    #[must_use]
    pub const fn seen(&self) -> u64 {
        self.seen
    }

    /// Whether a user requested the rollback.
    #[must_use]
    pub fn asked(&self) -> bool {
        self.back_requested || self.turn.as_ref().is_some_and(|(_, cause)| cause.asked)
    }
}

/// Whether a step of this kind can be taken again without a probe.
fn is_repeatable(kind: StepKind) -> bool {
    mutated(Mutant::NoProbe) || kind.declaration().idempotence == Idempotence::Repeat
}

/// Whether a failed step counts as done. This only happens in test builds that inject such a bug.
fn is_ignored_by_mutant(fault: &Fault) -> bool {
    match fault.kind {
        FaultKind::GateNo => mutated(Mutant::BelieveNo) || mutated(Mutant::GoOnAfterFault),
        FaultKind::Channel | FaultKind::Stale => false,
        _ => mutated(Mutant::GoOnAfterFault),
    }
}
