//! `belay report`: prints the report of a run from its journal, or lists all runs. Also works while a run is active.

use belay_engine::ClusterEnd;
use belay_facts::{ErrorCode, Life, RehearsalOutcome};
use belay_operations::{Context, Error, Exit, read_report};
use belay_report::{Mark, RunAbout, RunLine, RunResult};
use belay_runner::{RunDir, RunError};

use crate::args::{Output, OutputFormat, ReportArgs};
use crate::output;

pub fn report(context: &Context, args: &ReportArgs, format: Output) -> Result<Exit, Error> {
    if args.list {
        return list_runs(context);
    }
    let dir = context.state.find_to_show(args.run.as_deref())?;
    let report = read_report(&dir)?;
    if let Some(file) = &args.out {
        std::fs::write(file, belay_report::html(&report))
            .map_err(|error| {
                Error::refused(ErrorCode::of_io(&error), format!("could not write {}: {error}", file.display()))
            })
            .map_err(|error| error.with_hint("specify a writable file: --out report.html"))?;
    }
    match args.format.unwrap_or(format) {
        Output::Json => output::json(&report)?,
        Output::Markdown => output::print(&belay_report::markdown(&report)),
        Output::Junit => output::print(&belay_report::junit(&report).map_err(Error::internal)?),
        Output::Html => output::print(&belay_report::html(&report)),
        Output::Text | Output::Sarif => {
            let html = args.out.clone().unwrap_or_else(|| dir.report_path("html"));
            let html_path = html.is_file().then(|| html.display().to_string());
            output::print(&belay_report::text(&report, output::style(), html_path.as_deref()));
        }
    }
    Ok(Exit::Done)
}

/// Prints every run in the state directory, oldest first. A run that cannot be read gets a line that says so.
fn list_runs(context: &Context) -> Result<Exit, Error> {
    let mut runs: Vec<RunLine> = context.state.runs()?.iter().map(run_line).collect();
    for rehearsal in context.state.rehearsals().runs()?.iter().map(run_line) {
        let index = runs.iter().position(|run| run.started > rehearsal.started).unwrap_or(runs.len());
        runs.insert(index, rehearsal);
    }
    match output::format() {
        OutputFormat::Json => output::json(&runs)?,
        OutputFormat::Text => {
            output::print(&belay_report::runs_text(&runs, output::style()));
            if runs.is_empty()
                && let Some(hint) = RunError::NoRuns.hint()
            {
                output::print(&output::style().paragraph(Mark::Plain, &format!("next: {hint}")));
            }
        }
    }
    Ok(Exit::Done)
}

fn run_line(dir: &RunDir) -> RunLine {
    let mut line = RunLine { run: dir.id(), started: None, result: RunResult::Unreadable, about: None, why: None };
    if let Err(error) = fill_run_line(&mut line, dir) {
        line.why = Some(error.to_string());
    }
    line
}

/// Fills in what can be read. An error keeps the fields that were filled before it.
fn fill_run_line(line: &mut RunLine, dir: &RunDir) -> Result<(), RunError> {
    let plan = dir.shown_plan()?;
    let nodes = plan.nodes.iter().map(|plan| plan.node().to_owned()).collect();
    let first = plan.nodes.first();
    line.about = first.map(|plan| RunAbout { goal: plan.goal, from: plan.from.clone(), to: plan.to.clone(), nodes });
    let stored = dir.load()?;
    line.started = stored.records.first().map(|record| record.at);
    line.why = stored.later.map(|later| later.to_string());
    let state = stored.state.map_err(|source| RunError::IllegalRecord { run: dir.id(), source })?;
    let end = if plan.is_single_server() { state.end().map(ClusterEnd::Whole) } else { dir.end()? };
    line.result = match end {
        Some(end) => match dir.rehearsal()? {
            Some(result) if result.outcome == RehearsalOutcome::Held => RunResult::Held,
            Some(_) => RunResult::DidNotHold,
            None => end.into(),
        },
        None if dir.holding().life == Life::Lives => RunResult::GoesOn,
        None => RunResult::Left,
    };
    Ok(())
}
