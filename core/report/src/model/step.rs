//! The steps of a run with all their attempts, computed from the plan and the journal.

use belay_engine::{Event, Fault, ProbeState, Record};
use belay_facts::Span;
use belay_plan::{GateName, NodePlan, Reached, Step, StepKind};
use belay_steps::{StepType, stored};
use jiff::Timestamp;
use serde::Serialize;
use serde_json::Value;

use crate::proof_summary;

/// A step of the plan or of the rollback, with all its attempts.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub struct StepReport {
    pub id: String,
    pub node: String,
    /// `None` if the journal names the step but the plan does not.
    pub kind: Option<StepKind>,
    /// The step belongs to the rollback.
    pub back: bool,
    pub state: StepOutcome,
    pub started: Option<Timestamp>,
    /// The total duration of all attempts whose duration is known.
    pub took: Option<Span>,
    pub deadline: Option<Span>,
    /// The planned length of a soak.
    #[serde(rename = "for")]
    pub length: Option<Span>,
    /// Health checks that the step skipped, because they had no result when the plan was made.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub not_asked: Vec<GateName>,
    /// The result of the step, or the reason for its failure, in one line.
    pub says: String,
    pub attempts: Vec<Attempt>,
}

/// The state of a step or of one attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum StepOutcome {
    /// The run ended or started its rollback before this step.
    NotReached,
    /// The step began, but its result is unknown.
    Unknown,
    Done,
    Failed,
    /// A check after an interruption showed that the step had no effect.
    NotDone,
    /// A check after an interruption showed that the step was partly done.
    Partial,
}

/// One attempt at a step.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub struct Attempt {
    pub number: u32,
    pub generation: u64,
    pub started: Timestamp,
    pub took: Option<Span>,
    pub state: StepOutcome,
    #[serde(skip_serializing_if = "Value::is_null")]
    pub proof: Value,
    pub fault: Option<Fault>,
    /// The results of later checks, if its outcome was unknown.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub found: Vec<Found>,
}

/// The result of checking whether an attempt had an effect.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub struct Found {
    pub at: Timestamp,
    pub state: ProbeState,
    pub says: String,
    #[serde(skip_serializing_if = "Value::is_null")]
    pub proof: Value,
}

impl StepOutcome {
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::NotReached => "not reached",
            Self::Unknown => "unknown",
            Self::Done => "done",
            Self::Failed => "failed",
            Self::NotDone => "not done",
            Self::Partial => "partly done",
        }
    }
}

impl StepReport {
    /// Since when the step has been running, and why it is repeated; `None` if it has not begun, or has ended.
    pub(super) fn under_way(&self) -> Option<String> {
        if self.state != StepOutcome::Unknown {
            return None;
        }
        let (current, earlier) = self.attempts.split_last()?;
        let last_fault = earlier.last().and_then(|attempt| attempt.fault.as_ref());
        let retry_note = last_fault.map_or_else(String::new, |fault| {
            format!(
                " This is attempt {}; the last one failed: {}.",
                current.number,
                fault.message.trim_end_matches('.')
            )
        });
        Some(format!(
            "{}: the step \"{}\" started at {} UTC.{retry_note}",
            self.node,
            self.title(),
            crate::clock(current.started)
        ))
    }

    /// A step of the plan that has not begun.
    fn from_plan(step: &Step, back: bool) -> Self {
        Self {
            id: step.id.clone(),
            node: step.node.clone(),
            kind: Some(step.kind),
            back,
            state: StepOutcome::NotReached,
            started: None,
            took: None,
            deadline: Some(step.deadline),
            length: step.length,
            not_asked: step.not_asked.clone(),
            says: String::new(),
            attempts: Vec::new(),
        }
    }

    /// A step that the plan does not have.
    fn unknown(id: &str, back: bool) -> Self {
        let node = id.split('.').next().unwrap_or(id).to_owned();
        Self {
            id: id.to_owned(),
            node,
            kind: None,
            back,
            state: StepOutcome::NotReached,
            started: None,
            took: None,
            deadline: None,
            length: None,
            not_asked: Vec::new(),
            says: String::new(),
            attempts: Vec::new(),
        }
    }

    /// The name of its kind. For a step that the plan does not have, the part of its id after the node.
    #[must_use]
    pub fn name(&self) -> &str {
        match self.kind {
            Some(kind) => kind.name(),
            None => self.id.split_once('.').map_or(self.id.as_str(), |(_, name)| name),
        }
    }

    #[must_use]
    pub fn title(&self) -> &str {
        self.kind.map_or_else(|| self.name(), |kind| kind.declaration().title)
    }

    /// The result of the attempt that succeeded.
    #[must_use]
    pub fn proof(&self) -> Option<&Value> {
        let done = self.attempts.iter().rev().find(|attempt| attempt.state == StepOutcome::Done)?;
        let found = done.found.iter().rev().find(|found| found.state == ProbeState::Done);
        Some(found.map_or(&done.proof, |found| &found.proof))
    }

    /// The typed result, if this is a step of type `S` and the result can be read. A report omits what it cannot read, and shows the
    /// raw result with its step.
    #[must_use]
    pub fn proof_of<S: StepType>(&self) -> Option<S::Proof> {
        if self.kind != Some(S::KIND) {
            return None;
        }
        stored::read::<S>(&self.id, self.proof()?).ok()?
    }

    /// The fault of the last attempt.
    #[must_use]
    pub fn fault(&self) -> Option<&Fault> {
        self.attempts.last().and_then(|attempt| attempt.fault.as_ref())
    }

    /// Computes the state, the duration and the summary from the attempts.
    fn summarise(&mut self) {
        self.started = self.attempts.first().map(|attempt| attempt.started);
        let known: Vec<Span> = self.attempts.iter().filter_map(|attempt| attempt.took).collect();
        self.took = (!known.is_empty()).then(|| known.into_iter().sum());
        let Some(last) = self.attempts.last() else { return };
        self.state = last.state;
        self.says = match (last.state, &last.fault) {
            (StepOutcome::Done, _) => {
                self.kind.zip(self.proof()).map_or_else(String::new, |(kind, proof)| proof_summary(kind, proof, true))
            }
            (_, Some(fault)) => fault.message.clone(),
            (_, None) => last.found.last().map_or_else(String::new, |found| found.says.clone()),
        };
    }
}

/// All steps of the plan, those of the rollback if there was one, and any other steps that the journal names.
pub(super) fn steps(plan: &NodePlan, records: &[Record], rollback_index: Option<usize>) -> Vec<StepReport> {
    let mut steps: Vec<StepReport> = plan.steps().map(|step| StepReport::from_plan(step, false)).collect();
    for reached in records.iter().filter_map(progress_at_rollback) {
        steps.extend(plan.inverse(reached).iter().map(|step| StepReport::from_plan(step, true)));
    }
    for (index, record) in records.iter().enumerate() {
        let back = rollback_index.is_some_and(|rollback_start| index > rollback_start);
        match &record.event {
            Event::Intent { step, attempt } => {
                let attempt = Attempt::started(record, *attempt, record.at);
                step_with_id(&mut steps, plan, step, back).attempts.push(attempt);
            }
            Event::Outcome { step, ok, proof, fault, took } => {
                let attempt = last_attempt(step_with_id(&mut steps, plan, step, back), record);
                attempt.took = Some(*took);
                attempt.proof = proof.clone();
                // The snapshot of a baseline is large, and only the health checks need it.
                if step.ends_with(".baseline")
                    && let Some(fields) = attempt.proof.as_object_mut()
                {
                    fields.remove("snapshot");
                }
                attempt.fault = fault.clone();
                attempt.state = match fault {
                    _ if *ok => StepOutcome::Done,
                    Some(fault) if fault.kind.leaves_outcome_unknown() => StepOutcome::Unknown,
                    _ => StepOutcome::Failed,
                };
            }
            Event::Probed { step, state, proof, says } => {
                let attempt = last_attempt(step_with_id(&mut steps, plan, step, back), record);
                attempt.state = match state {
                    ProbeState::Done => StepOutcome::Done,
                    ProbeState::NotDone => StepOutcome::NotDone,
                    ProbeState::Partial => StepOutcome::Partial,
                };
                attempt.found.push(Found { at: record.at, state: *state, says: says.clone(), proof: proof.clone() });
            }
            _ => {}
        }
    }
    steps.iter_mut().for_each(StepReport::summarise);
    steps
}

/// How far the run had progressed, if this record started a rollback.
fn progress_at_rollback(record: &Record) -> Option<Reached> {
    match &record.event {
        Event::Turn { reached, .. } => Some(*reached),
        _ => None,
    }
}

/// The step with this id. If it is not in the list yet, it is added.
fn step_with_id<'a>(steps: &'a mut Vec<StepReport>, plan: &NodePlan, id: &str, back: bool) -> &'a mut StepReport {
    let known = steps.iter().position(|step| step.id == id);
    let index = known.unwrap_or_else(|| match plan.any_step(id) {
        // The step belongs to another rollback than the one that was planned first, because the new version had run
        // after all.
        Some(step) => {
            steps.push(StepReport::from_plan(&step, back));
            steps.len() - 1
        }
        // The step comes from a later version of Belay. It is placed after the last step that had begun.
        None => {
            let before = steps.iter().rposition(|step| step.back == back && !step.attempts.is_empty());
            let index = before.map_or(if back { steps.len() } else { 0 }, |before| before + 1);
            steps.insert(index, StepReport::unknown(id, back));
            index
        }
    });
    #[expect(clippy::indexing_slicing, reason = "the index was found or added just above")]
    &mut steps[index]
}

/// The attempt to which a record belongs. If the journal has no record of its start, the attempt gets the number 0.
fn last_attempt<'a>(step: &'a mut StepReport, record: &Record) -> &'a mut Attempt {
    if step.attempts.is_empty() {
        step.attempts.push(Attempt::started(record, 0, record.at));
    }
    let index = step.attempts.len() - 1;
    #[expect(clippy::indexing_slicing, reason = "the list has at least the attempt that was added above")]
    &mut step.attempts[index]
}

impl Attempt {
    const fn started(record: &Record, number: u32, started: Timestamp) -> Self {
        Self {
            number,
            generation: record.generation,
            started,
            took: None,
            state: StepOutcome::Unknown,
            proof: Value::Null,
            fault: None,
            found: Vec::new(),
        }
    }
}
