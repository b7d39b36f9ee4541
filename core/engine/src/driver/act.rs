//! What the driver asks its host to do, and what the host answers.

use belay_facts::{RollbackMode, Span};
use belay_plan::Step;
use serde_json::Value;

use crate::{Command, EndState, Event, Fault, Halt, NodeHistory, ProbeState};

/// What the host has to do next. Each variant names the [`Answer`] that the driver expects.
#[derive(Clone, Debug, PartialEq)]
pub enum Act {
    /// No action is needed. A command of the engine starts now, which the host may display. [`Answer::Done`]
    Begin(Command),
    /// Write the event to the journal and make it durable. [`Answer::Done`]
    Journal(Event),
    /// Journal this note, unless the journal already contains it. [`Answer::Done`]
    NoteOnce(String),
    /// Take the step: request it from the node, or run the health checks. [`Answer::Taken`]
    Take(Step),
    /// Find out whether the step was taken, without changing anything. [`Answer::Found`]
    FindOut(Step),
    /// Repeat a completed step, so that the node makes its effect durable and records it. [`Answer::Taken`]
    Confirm(Step),
    /// Tell the node that the run is rolling back. [`Answer::Told`]
    TellTurn { class: RollbackMode, why: String },
    /// Tell the node that the run needs manual intervention. It does not matter if the node cannot be reached. [`Answer::Done`]
    StandDown { why: String },
    /// Delete the objects that the health checks left in the cluster. [`Answer::Notes`]
    CleanUp,
    /// Make an event from what the probe has measured. [`Answer::Measured`]
    Measure,
    /// Connect to the node again, or stop and leave the run open. This is the `times`-th attempt in a row.
    /// [`Answer::Done`]
    Reopen { times: u32, fault: Fault },
    /// Wait a moment, because other nodes come first. [`Answer::Done`]
    Wait,
    /// Take over the node's fence (its lock against other coordinators), then read the node's history of the run.
    /// [`Answer::NodeMemory`]
    AskNode,
    /// Do nothing more, because another process holds the node.
    Leave { why: String },
    /// Do nothing more, because the journal cannot be written and K3s is up.
    LeaveWithoutJournal,
    /// The run has ended.
    Finished { state: EndState },
}

/// The result of an [`Act`].
#[derive(Clone, Debug, PartialEq)]
pub enum Answer {
    Done,
    Taken {
        result: Result<Value, Fault>,
        took: Span,
    },
    Found(Result<Finding, Fault>),
    Told(Result<(), Fault>),
    Notes(Vec<String>),
    Measured(Event),
    /// `None` if the node answers but cannot say anything about the run.
    NodeMemory(Result<Option<NodeHistory>, Fault>),
}

/// Whether a step was taken, its result, and a sentence that describes it.
pub type Finding = (ProbeState, Value, String);

/// What the host knows in addition to the journal.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Circumstances<'a> {
    /// Set if the node must not continue.
    pub halt: Option<&'a Halt>,
    /// Whether writing the journal has failed.
    pub journal_failed: bool,
    /// Whether K3s on this node must not be touched yet, because other nodes come first.
    pub must_wait: bool,
}
