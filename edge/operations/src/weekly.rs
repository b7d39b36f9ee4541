//! The weekly drills: `belay drill --weekly` enables them, and `belay tend` runs them.

use belay_messages::{Level, Message};
use belay_rehearsal::WeeklyDrill;
use belay_runner::{Clock, timer};

use crate::context::Context;
use crate::error::Error;
use crate::exit::Exit;
use crate::operation::{Outcome, carry_out, prepare};
use crate::prepared::{Ended, Prepared};
use crate::request::{Mode, Request};
use crate::root::ensure_root;
use crate::runs::tending::disable_timer_if_idle;

const DRILL: Request = Request::Rehearse { release: None, from: None };

/// Runs a drill now, and schedules one for every week.
pub async fn begin(context: &Context) -> Result<Outcome, Error> {
    let prepared = prepare(context, &DRILL, Mode::Yes).await?;
    note_drill(context, Some(false))?;
    if timer::switch_on(context.state.path(), timer::PERIOD)? {
        log::info!("belay.timer repeats this drill every week. To stop that: belay drill --no-weekly\n");
    } else {
        log::warn!(
            "without root and systemd on this machine, Belay cannot set its timer\n  next: have cron run `belay tend` \
             every day\n"
        );
    }
    Ok(Outcome::Ran(Box::new(drill(context, prepared).await?)))
}

pub fn end(context: &Context) -> Result<(), Error> {
    ensure_root(context.node())?;
    note_drill(context, None)?;
    disable_timer_if_idle(context);
    Ok(())
}

/// Records that the node has a drill now, and whether it passed. `None` disables the node's weekly drills.
fn note_drill(context: &Context, held: Option<bool>) -> Result<(), Error> {
    let warn_of_damage = |error: &_| log::warn!("{error}. Set up the weekly drills of other servers again");
    let mut drills = context.state.weekly_drills().inspect_err(warn_of_damage).unwrap_or_default();
    drills.retain(|drill| drill.node.as_ref() != context.node());
    if let Some(held) = held {
        drills.push(WeeklyDrill { node: context.node().cloned(), begun: Clock::of_this_machine().wall(), held });
    }
    Ok(context.state.keep_weekly_drills(&drills)?)
}

async fn drill(context: &Context, prepared: Prepared) -> Result<Ended, Error> {
    let ended = carry_out(context, prepared).await?;
    // The user may have disabled the weekly drills in the meantime.
    if ended.exit == Exit::Done && context.state.weekly_drills()?.iter().any(|it| it.node.as_ref() == context.node()) {
        note_drill(context, Some(true))?;
    }
    Ok(ended)
}

/// Runs one drill that is due, and returns the notification about it.
pub(crate) async fn make_due_drill(context: &Context) -> Result<Option<Message>, Error> {
    let now = Clock::of_this_machine().wall();
    let Some(due) = context.state.weekly_drills()?.into_iter().find(|drill| drill.is_due(now)) else { return Ok(None) };
    let (server, retry_command) = match &due.node {
        Some(node) => (node.to_string(), format!("belay drill --node {node}")),
        None => (belay_journal::this_process().host, "belay drill".to_owned()),
    };
    let context = &Context::new(context.state.clone(), due.node, context.screen);
    // Record the drill first, so that one that crashes the machine is not repeated after every boot.
    note_drill(context, Some(false))?;
    let result = async { drill(context, prepare(context, &DRILL, Mode::Yes).await?).await }.await;
    let has_passed = result.as_ref().is_ok_and(|ended| ended.exit == Exit::Done);
    let (code, run, summary) = match result {
        Ok(Ended { report: Some(report), .. }) => (report.code(), report.run, report.verdict),
        Ok(_) => (None, String::new(), String::new()),
        Err(error) => {
            (Some(error.code), String::new(), format!("The rollback drill could not be run: {}.", error.message))
        }
    };
    let verdict = if has_passed { "passed" } else { "failed" };
    Ok(Some(Message {
        event: "drilled",
        run,
        state: if has_passed { "held" } else { "did-not-hold" }.to_owned(),
        code,
        text: format!("Weekly drill {verdict} on {server}: {summary}"),
        next: if has_passed { Vec::new() } else { vec![retry_command] },
        level: if has_passed { Level::Routine } else { Level::Bad },
    }))
}
