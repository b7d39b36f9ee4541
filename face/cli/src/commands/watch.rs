//! `belay watch`: follows a run of another process until its end, then prints the report. Takes no lock and writes
//! nothing.

use belay_operations::{Context, Error, Exit, read_report};

use crate::args::RunArgs;
use crate::display::follow::follow;
use crate::output;

pub async fn watch(context: &Context, args: &RunArgs) -> Result<Exit, Error> {
    let dir = context.state.find_to_show(args.run.as_deref())?;
    follow(&dir, &dir.shown_plan()?, false).await?;
    let report = read_report(&dir)?;
    let page = dir.report_path("html");
    output::show(&report, || belay_report::text(&report, output::style(), page.to_str().filter(|_| page.is_file())))?;
    Ok(report.exit_code.map_or(Exit::Done, Exit::of_code))
}
