//! The weekly drills: `belay drill --weekly` begins them, and `belay tend` makes them.

use belay_rehearsal::WeeklyDrill;
use belay_runner::Clock;
use belay_runner::messages::{Message, Mood};

use crate::args::CloneArgs;
use crate::context::Context;
use crate::error::CommandError;
use crate::running::on_clone::ClonePlan;

/// Notes that the node of this command is drilled now, and whether that drill has held.
pub fn note_weekly_drill(context: &Context, held: bool) -> Result<(), CommandError> {
    let mut drills = drills_of_other_nodes(context);
    drills.push(WeeklyDrill { node: context.node().cloned(), begun: Clock::of_this_machine().wall(), held });
    Ok(context.state.keep_weekly_drills(&drills)?)
}

pub fn end_weekly_drills(context: &Context) -> Result<(), CommandError> {
    Ok(context.state.keep_weekly_drills(&drills_of_other_nodes(context))?)
}

fn drills_of_other_nodes(context: &Context) -> Vec<WeeklyDrill> {
    context.state.weekly_drills().into_iter().filter(|drill| drill.node.as_ref() != context.node()).collect()
}

/// Makes one drill that is due, and returns what to tell people about it.
pub async fn make_due_drill(context: &Context) -> Result<Option<Message>, CommandError> {
    let now = Clock::of_this_machine().wall();
    let Some(due) = context.state.weekly_drills().into_iter().find(|drill| drill.is_due(now)) else { return Ok(None) };
    let (server, again) = match &due.node {
        Some(node) => (node.to_string(), format!("belay drill --node {node}")),
        None => (belay_journal::this_process().host, "belay drill".to_owned()),
    };
    let context = &Context::new(context.state.clone(), context.format, due.node);
    // Before the drill, so that one which takes the machine down is not repeated after every boot.
    note_weekly_drill(context, false)?;
    let (held, run, says) =
        match async { ClonePlan::of_drill(context, &CloneArgs::default()).await?.run(context).await }.await {
            Ok(report) => (report.exit_code == Some(0), report.run, report.verdict),
            Err(error) => (false, String::new(), format!("The way back could not be drilled: {}.", error.message)),
        };
    // The user may have ended the weekly drills meanwhile.
    if held && context.state.weekly_drills().iter().any(|drill| drill.node.as_ref() == context.node()) {
        note_weekly_drill(context, true)?;
    }
    Ok(Some(Message {
        event: "drilled",
        run,
        state: if held { "held" } else { "did-not-hold" }.to_owned(),
        text: format!("Weekly drill of {server}: {says}"),
        next: if held { Vec::new() } else { vec![again] },
        mood: if held { Mood::Routine } else { Mood::Bad },
    }))
}
