use belay_facts::Destination;
use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};

/// A server whose way back Belay drills every week.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WeeklyDrill {
    /// How Belay reaches it; `None` for this machine.
    pub node: Option<Destination>,
    /// When the last drill began.
    pub begun: Timestamp,
    /// Whether that drill held.
    pub held: bool,
}

impl WeeklyDrill {
    /// Whether the next drill is due. One that did not hold is repeated after a day and not sooner, because it may have
    /// been too much for the machine. A clock that was set far back does not end the drills.
    #[must_use]
    pub fn is_due(&self, now: Timestamp) -> bool {
        now.duration_since(self.begun).abs() >= SignedDuration::from_hours(if self.held { 7 * 24 } else { 24 })
    }
}
