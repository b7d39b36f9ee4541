//! The work that remains after a run has ended: the follow-ups of the last upgrade.

use belay_engine::FollowUps;
use belay_runner::{RunDir, timer};
use jiff::Timestamp;

use crate::context::Context;
use crate::error::Error;
use crate::runs::since::last_committed;

/// A run with follow-ups that are not done yet.
pub struct Followed {
    pub run: RunDir,
    pub ended: Timestamp,
    pub follow_ups: FollowUps,
}

/// The run that still has follow-ups. A later run that committed cancels the follow-ups of the earlier one.
pub fn followed_run(context: &Context) -> Result<Option<Followed>, Error> {
    let Some(run) = last_committed(context)? else { return Ok(None) };
    let Some(follow_ups) = run.follow_ups()?.filter(|follow_ups| !follow_ups.is_over()) else { return Ok(None) };
    let ended = run.records_of_all()?.last().map_or(Timestamp::UNIX_EPOCH, |last| last.record.at);
    Ok(Some(Followed { run, ended, follow_ups }))
}

/// The run that has not ended, if there is one.
pub fn open_run(context: &Context) -> Result<Option<RunDir>, Error> {
    Ok(context.state.runs()?.into_iter().rev().find(|run| matches!(run.end(), Ok(None))))
}

/// Disables `belay.timer` if it has no work left.
pub fn disable_timer_if_idle(context: &Context) {
    let is_done = || {
        Ok::<_, Error>(
            open_run(context)?.is_none()
                && followed_run(context)?.is_none()
                && context.state.weekly_drills()?.is_empty()
                && !context.state.auto().are_scheduled_runs_enabled(),
        )
    };
    if is_done().unwrap_or(false)
        && let Err(why) = timer::switch_off(context.state.path())
    {
        log::warn!("belay.timer could not be removed from this machine: {why}");
    }
}
