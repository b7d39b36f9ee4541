//! `belay watch`: follows a run of another process until its end, then prints the report. Takes no lock and writes
//! nothing.

use std::io::IsTerminal;

use crate::args::{OutputFormat, RunArgs};
use crate::context::Context;
use crate::display::Display;
use crate::error::CommandError;
use crate::gathering::report::read_report;
use crate::output;
use crate::running::follow::follow;

pub async fn watch(context: &Context, args: &RunArgs) -> Result<u8, CommandError> {
    let dir = context.state.find_to_show(args.run.as_deref())?;
    let plan = dir.shown_plan()?;
    {
        let screen = context.format == OutputFormat::Text;
        let mut display = screen.then(|| Display::new(&plan, std::io::stderr().is_terminal()));
        follow(&dir, &plan, &mut display, false).await?;
        // Dropping the display here removes the progress lines before the report is printed.
    }
    let report = read_report(&dir)?;
    match context.format {
        OutputFormat::Json => output::json(&report)?,
        OutputFormat::Text => {
            let html = dir.report_path("html");
            let place = html.is_file().then(|| html.display().to_string());
            output::print(&belay_report::text(&report, output::style(), place.as_deref()));
        }
    }
    Ok(report.exit_code.unwrap_or(0))
}
