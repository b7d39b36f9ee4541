//! Reads the history of this machine's cluster that its policy depends on.

use belay_engine::{FollowUp, FollowUps};
use belay_facts::{ErrorCode, Span};
use belay_policy::{Aftermath, History, PastRun};
use belay_runner::{RunDir, RunError};

use crate::context::Context;
use crate::error::Error;

/// The file in a run's directory that stores its [`Accepted`].
pub const ACCEPTED: &str = "accepted.json";

/// The regressions that the follow-ups of a run found, and who accepted them.
#[derive(serde::Serialize, serde::Deserialize)]
pub struct Accepted {
    pub run: String,
    pub worse: Vec<String>,
    /// The IDs of those regressions. Earlier versions did not store them.
    #[serde(default)]
    pub ids: Vec<String>,
    pub by: String,
    pub at: jiff::Timestamp,
}

/// Leaves out the runs that this machine made for other clusters. It also leaves out a run that cannot be read: its
/// node knows whether it has ended, and refuses a second one.
pub fn read_history(context: &Context) -> Result<History, Error> {
    let read = |dir: &RunDir| {
        let plan = dir.plan().ok().filter(|plan| context.server_of(plan).is_none())?;
        let (states, ended) = dir.replayed().ok()?;
        let file: Option<Accepted> = dir.read(ACCEPTED).ok().flatten();
        let (accepted, accepted_ids) = file.map(|file| (file.worse, file.ids)).unwrap_or_default();
        let aftermath = Aftermath {
            ended,
            follow_ups: dir.follow_ups().map_or_else(|error| damaged(&error), Option::unwrap_or_default),
            accepted,
            accepted_ids,
        };
        PastRun::new(&plan, &states, dir.allowance().ok().flatten(), aftermath)
    };
    Ok(History(context.state.runs()?.iter().filter_map(read).collect()))
}

/// The lost follow-ups may have found a regression.
fn damaged(error: &RunError) -> FollowUps {
    let mut lost = FollowUp::new(Span::ZERO, jiff::Timestamp::UNIX_EPOCH);
    lost.add_regression(ErrorCode::StateDamaged, error.to_string());
    FollowUps { after: Vec::new(), done: vec![lost] }
}
