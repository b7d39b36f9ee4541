//! Derives how the run of a cluster has ended from the end states of its nodes.

use super::NodeStates;
use crate::{EndState, RunState};

/// How the run of a cluster has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClusterEnd {
    /// The cluster as a whole has one of the end states of a single-node run.
    Whole(EndState),
    /// Some nodes have the new version and some the old one, and all are healthy.
    Halted,
}

impl ClusterEnd {
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Whole(end) => end.name(),
            Self::Halted => "halted",
        }
    }

    /// The exit code of `belay`. `asked` means that the user requested the rollback.
    #[must_use]
    pub const fn exit_code(self, asked: bool) -> u8 {
        match self {
            Self::Whole(end) => end.exit_code(asked),
            Self::Halted => 3,
        }
    }
}

/// How the run of a cluster has ended. `None` while the run of a node is open.
#[must_use]
pub fn cluster_end(states: &NodeStates) -> Option<ClusterEnd> {
    end_of_all(states.values().map(RunState::end))
}

/// How the run of a cluster has ended, given the end state of each node.
pub fn end_of_all(ends: impl Iterator<Item = Option<EndState>>) -> Option<ClusterEnd> {
    let ends: Vec<EndState> = ends.collect::<Option<_>>()?;
    let any = |state| ends.contains(&state);
    let all = |state| ends.iter().all(|end| *end == state);
    Some(ClusterEnd::Whole(match () {
        () if any(EndState::NeedsHuman) => EndState::NeedsHuman,
        () if any(EndState::Abandoned) => EndState::Abandoned,
        () if all(EndState::Committed) => EndState::Committed,
        () if any(EndState::Committed) => return Some(ClusterEnd::Halted),
        () if any(EndState::Restored) => EndState::Restored,
        () => EndState::Unchanged,
    }))
}
