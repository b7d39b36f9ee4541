//! `belay drill`: tries the way back on an isolated clone, now or every week.

use belay_runner::timer;

use crate::args::{DrillArgs, OutputFormat};
use crate::context::Context;
use crate::error::CommandError;
use crate::output;
use crate::root::ensure_root;
use crate::running::on_clone::ClonePlan;
use crate::running::tending::rest_if_done;
use crate::running::weekly::{end_weekly_drills, note_weekly_drill};

pub async fn drill(context: &Context, args: &DrillArgs) -> Result<u8, CommandError> {
    if args.no_weekly {
        return end_weekly(context);
    }
    let plan = ClonePlan::of_drill(context, &args.clone).await?;
    if args.weekly {
        begin_weekly(context)?;
    }
    let code = plan.run_and_print(context, &args.clone).await?;
    if args.weekly && code == 0 {
        note_weekly_drill(context, true)?;
    }
    Ok(code)
}

fn begin_weekly(context: &Context) -> Result<(), CommandError> {
    note_weekly_drill(context, false)?;
    output::print_note(if timer::switch_on(context.state.path(), timer::PERIOD).map_err(CommandError::refused)? {
        "belay.timer repeats this drill every week. To end that: belay drill --no-weekly\n"
    } else {
        "warning: without root and systemd on this machine, Belay cannot set its timer\n  next: have cron call `belay tend` every day\n"
    });
    Ok(())
}

fn end_weekly(context: &Context) -> Result<u8, CommandError> {
    ensure_root(context.node())?;
    end_weekly_drills(context)?;
    rest_if_done(context);
    match context.format {
        OutputFormat::Json => output::json(&serde_json::json!({ "weekly": false }))?,
        OutputFormat::Text => output::print("Belay does not drill this server by itself any more.\n"),
    }
    Ok(0)
}
