use belay_facts::{Rehearsal, RehearsalOutcome, Span};
use serde::{Deserialize, Serialize};

/// The last rollback drill, shown to whoever reviews a plan.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LastDrill {
    pub run: String,
    pub at: jiff::Timestamp,
    /// Whether the drill passed.
    pub held: bool,
    /// How long the rollback took. `None` if it did not finish.
    pub took: Option<Span>,
}

impl LastDrill {
    #[must_use]
    pub fn of(drill: &Rehearsal) -> Self {
        Self {
            run: drill.run.clone(),
            at: drill.at,
            held: drill.outcome == RehearsalOutcome::Held,
            took: drill.way_back,
        }
    }
}
