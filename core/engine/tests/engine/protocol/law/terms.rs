//! What the automaton hears and says.

use super::*;

/// Why a step failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum No {
    Refused,
    Stale,
    Failed,
    /// A gate said no.
    Gate,
    Inconclusive,
    Fenced,
    /// The outcome is unknown.
    Channel,
}

impl No {
    pub fn fault(self) -> Fault {
        let kind = match self {
            Self::Refused => FaultKind::Refused,
            Self::Stale => FaultKind::Stale,
            Self::Failed => FaultKind::Failed,
            Self::Gate => FaultKind::GateNo,
            Self::Inconclusive => FaultKind::Inconclusive,
            Self::Fenced => FaultKind::Fenced,
            Self::Channel => FaultKind::Channel,
        };
        Fault::new(kind, String::new())
    }
}

/// How a run ended on a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum End {
    Committed,
    Restored,
    Unchanged,
    NeedsHuman,
}

impl End {
    pub const fn of(state: EndState) -> Self {
        match state {
            EndState::Committed => Self::Committed,
            EndState::Restored => Self::Restored,
            EndState::Unchanged => Self::Unchanged,
            // In the model no user gives a run up.
            EndState::NeedsHuman | EndState::Abandoned => Self::NeedsHuman,
        }
    }
}

/// What the coordinator's loop hears from its host, see [`Answer`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Heard {
    Done,
    Taken(Result<(), No>),
    Found(Result<bool, No>),
    Told(Result<(), No>),
    Memory(Result<ModelHistory, No>),
}

impl Heard {
    pub fn answer(self) -> Answer {
        let null = serde_json::Value::Null;
        match self {
            Self::Done => Answer::Done,
            Self::Taken(result) => Answer::Taken { result: result.map(|()| null).map_err(No::fault), took: Span::ZERO },
            Self::Found(found) => Answer::Found(
                found
                    .map(|done| (if done { ProbeState::Done } else { ProbeState::NotDone }, null, String::new()))
                    .map_err(No::fault),
            ),
            Self::Told(result) => Answer::Told(result.map_err(No::fault)),
            Self::Memory(history) => Answer::NodeMemory(history.map(|history| Some(history.told())).map_err(No::fault)),
        }
    }
}

/// What the coordinator's loop asks of its host, see [`Act`]. The law itself does what concerns neither the node nor the
/// run's state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Todo {
    /// Append a record, which leads to this state.
    Journal {
        fold: Fold,
        about: About,
    },
    Take(StepNo),
    FindOut(StepNo),
    TellTurn,
    StandDown,
    AskNode,
    Reopen,
    Leave,
    /// Other nodes come first.
    Wait,
    Finished(End),
}

/// What the host wants of a coordinator's loop.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Wish {
    GoOn,
    GoBack,
    Wait,
}

/// What a record is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum About {
    Intent,
    Outcome(StepNo),
    Run,
}

/// The engine's next command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Next {
    Do(StepNo),
    Probe(StepNo),
    Turn,
    /// Somebody else holds the node.
    Leave,
    End(End),
    Finished(End),
}

/// What a node remembers, see [`NodeHistory`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ModelHistory {
    pub turned: bool,
    pub stopped: bool,
    /// The new version may have run.
    pub started: bool,
    pub guarded: bool,
    pub ended: bool,
}

impl ModelHistory {
    pub fn told(self) -> NodeHistory {
        NodeHistory {
            turned: self.turned,
            stopped: self.stopped,
            started: self.started,
            ended: self.ended.then(|| "ended".to_owned()),
            guard: self.guarded.then(|| "the guard acted".to_owned()),
            ..NodeHistory::default()
        }
    }
}
