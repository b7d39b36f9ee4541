//! Runs a plan to its end, and writes and prints the report.
//!
//! The steps themselves are the runner's (`belay_runner`). This file connects it with the screen, the signals and the
//! report.

use std::io::IsTerminal;
use std::path::PathBuf;

use belay_checks::Finding;
use belay_engine::FollowUps;
use belay_facts::{Destination, Facts, Span};
use belay_plan::{ClusterPlan, Plan, Preview, Server};
use belay_policy::Allowance;
use belay_runner::messages::Recipient;
use belay_runner::vault::cached_path;
use belay_runner::{Host, Hosts, Interrupt, RunDir, RunError, Runner, ServerNode, Sink, timer};
use serde::Serialize;

use crate::args::OutputFormat;
use crate::context::Context;
use crate::display::Display;
use crate::error::{CommandError, Kind};
use crate::gathering::facts::gather_facts;
use crate::gathering::report::{keep_notes, report_with};
use crate::output;
use crate::root::ensure_root;
use crate::running::held::ensure_no_open_run_here;
use crate::running::signals::listen_for_signals;
use crate::running::telling::{reachable_recipients, recipients, tell_of_begin, tell_of_end, tell_of_error};
use crate::running::tending::rest_if_done;

/// Everything that a new run needs.
pub struct Prepared {
    pub plan: ClusterPlan,
    pub facts: Facts,
    pub findings: Vec<Finding>,
    /// The expected effect on workloads, for the report.
    pub preview: Option<Preview>,
    /// How long after the run Belay looks at the cluster again.
    pub follow_ups: Vec<Span>,
    /// Until when the run may stop K3s, if a policy begins it.
    pub allowance: Option<Allowance>,
}

/// Finds a run by its name, or the last one, and returns it with the plan of its first node and how to reach that.
pub fn find_run(context: &Context, run: Option<&str>) -> Result<(RunDir, Plan, Option<Destination>), CommandError> {
    let found = context.state.find(run).and_then(|dir| {
        dir.ensure_known()?;
        Ok((dir.plan()?, dir))
    });
    let node = context.node_for(found.as_ref().ok().map(|(plan, _)| plan));
    // Check for root before reporting a missing run: other users have a state directory of their own, without root's
    // runs.
    ensure_root(node.as_ref())?;
    let (plan, dir) = found?;
    Ok((dir, plan, node))
}

/// Starts the run of a plan, runs it to its end, and returns the exit code.
pub async fn run_plan(context: &Context, prepared: Prepared) -> Result<u8, CommandError> {
    run_one_of_several(context, prepared, false).await
}

/// The same for one of several upgrades in a row. `more_follow`: another one follows if this one commits. JSON output has
/// only the report of the last, so that it is one document.
pub async fn run_one_of_several(context: &Context, prepared: Prepared, more_follow: bool) -> Result<u8, CommandError> {
    let Prepared { plan, facts, findings, preview, follow_ups, allowance } = prepared;
    let recipients = if context.is_in_pass { reachable_recipients().0 } else { recipients()? };
    let dir = context.state.run(&plan.id);
    plan.nodes.iter().try_for_each(|node| ensure_no_open_run_here(context, node))?;
    if dir.plan_path().exists() {
        return Err(CommandError::refused(format!(
            "run {} exists already, and a plan can be applied only once",
            plan.id
        ))
        .with_hint("make a new plan: belay plan --to TAG -o plan.yaml"));
    }
    let interrupt = listen_for_signals();
    let sinks = display_sinks(context, &plan);
    let hosts = hosts(context, &plan);
    // They are there before the run is, so that whoever resumes it finds them.
    match &allowance {
        Some(allowance) => dir.keep_allowance(allowance)?,
        None => dir.drop_preparations(),
    }
    let first = follow_ups.iter().min().copied();
    let kept = match first {
        Some(_) => dir.keep_follow_ups(&FollowUps { after: follow_ups, done: Vec::new() }),
        None => Ok(()),
    };
    let runner = match Runner::open(plan, &hosts, &facts, &dir, sinks, interrupt).await {
        Ok(runner) => runner,
        Err(error) => {
            if !dir.plan_path().exists() {
                dir.drop_preparations();
            }
            return Err(error.into());
        }
    };
    // The report needs these two files. The run can do without them.
    let for_report = [("findings.json", to_json(&findings)), ("preview.json", to_json(&preview))];
    if let Err(error) = write_all(&dir, &for_report) {
        output::print_note(&format!("warning: the report will lack the findings or the preview: {error}"));
    }
    match kept {
        Ok(()) => look_after(context, first, !recipients.is_empty()),
        Err(error) => warn_of_no_follow_ups(&error.to_string()),
    }
    tell_of_begin(&recipients, &dir.id());
    finish(context, &dir, runner, &recipients, more_follow).await
}

/// Runs to the end, reports, and tells people. Returns the run's exit code, also if the report fails.
async fn finish(
    context: &Context,
    dir: &RunDir,
    runner: Runner,
    recipients: &[Recipient],
    more_follow: bool,
) -> Result<u8, CommandError> {
    let code = match run(dir, runner).await {
        Ok(code) => code,
        Err(error) => {
            // A pass may meet the same error every 15 minutes, and tells of it once.
            if !context.is_in_pass {
                tell_of_error(&context.state, recipients, &dir.id(), &error).await;
            }
            return Err(error);
        }
    };
    write_and_print_report(context, dir, recipients, code != 0 || !more_follow).await;
    rest_if_done(context);
    Ok(code)
}

/// Has `belay tend` look at the cluster again after the run, `first` after its end, and tell people if nobody works on the run any
/// more. The run goes on without that if it is not possible.
fn look_after(context: &Context, first: Option<Span>, tells_people: bool) {
    const UNTIL_SILENT: Span = Span::seconds(15 * 60);
    let Some(first) = first.or(tells_people.then_some(UNTIL_SILENT)) else { return };
    if let Err(why) = timer::switch_on(context.state.path(), first) {
        warn_of_no_follow_ups(&why);
    }
}

fn warn_of_no_follow_ups(why: &str) {
    let by_hand = "look again yourself after the upgrade: belay check --since";
    output::print_note(&format!(
        "warning: Belay will not look at the cluster again by itself: {why}\n  next: {by_hand}"
    ));
}

/// Continues an interrupted run from the last record of its journal.
pub async fn resume_run(context: &Context, dir: &RunDir, interrupt: Interrupt) -> Result<u8, CommandError> {
    let plan = dir.cluster_plan()?;
    let hosts = hosts(context, &plan);
    let runner = Runner::resume(dir, &hosts, display_sinks(context, &plan), interrupt, false).await?;
    run_to_end(context, dir, runner).await
}

/// Runs a resumed run to its end and prints the report.
pub async fn run_to_end(context: &Context, dir: &RunDir, runner: Runner) -> Result<u8, CommandError> {
    // K3s may be down, so a wrong file must not keep the run from its end.
    let (recipients, fault) = reachable_recipients();
    if let Some(error) = fault {
        output::print_note(&format!("warning: not everybody will be told how this run ends: {}", error.message));
    }
    // `belay` may have been killed before it switched the timer on.
    let first = dir.follow_ups().and_then(|follow_ups| follow_ups.after.into_iter().min());
    look_after(context, first, !recipients.is_empty());
    finish(context, dir, runner, &recipients, false).await
}

async fn run(dir: &RunDir, runner: Runner) -> Result<u8, CommandError> {
    let outcome = runner.run().await.map_err(|error| {
        // The runner has started, so the node may be in the middle of a step.
        let hint = matches!(error, RunError::Journal(_) | RunError::File { .. })
            .then(|| format!("free space on the disk or repair it, then type: belay resume {}", dir.id()));
        let mut failed = CommandError::from(error);
        if failed.kind != Kind::Left {
            failed.kind = Kind::NeedsHuman;
        }
        hint.into_iter().fold(failed, CommandError::with_hint)
    })?;
    Ok(outcome.exit_code())
}

/// Reads the facts again, writes the reports beside the journal, and prints one. An error here only leads to a note,
/// since the run has already ended. `is_last`: no other run of this command follows.
async fn write_and_print_report(context: &Context, dir: &RunDir, recipients: &[Recipient], is_last: bool) {
    let after = match dir.plan() {
        Ok(plan) => gather_facts(context.node_for(Some(&plan)).as_ref()).await.ok().map(|gathered| gathered.facts),
        Err(_) => None,
    };
    let report = match report_with(dir, after.as_ref()) {
        Ok(report) => {
            let untold = tell_of_end(&context.state, recipients, &report).await;
            report.with_notes(keep_notes(dir, untold))
        }
        Err(error) => {
            return output::print_note(&format!(
                "the run has ended, but Belay could not make its report: {}",
                error.message
            ));
        }
    };
    let mut files =
        vec![("report.json", to_json(&report)), ("report.html", belay_report::html(&report).as_bytes().to_vec())];
    files.extend(after.map(|after| ("facts-after.json", to_json(&after))));
    let written = write_all(dir, &files);
    match context.format {
        OutputFormat::Json if !is_last || context.is_in_pass => {}
        OutputFormat::Json => output::print(&format!("{}\n", String::from_utf8_lossy(&to_json(&report)))),
        OutputFormat::Text => {
            let html = dir.report_path("html");
            let html = written.is_ok().then(|| html.display().to_string());
            output::print(&belay_report::text(&report, output::style(), html.as_deref()));
        }
    }
    if let Err(error) = written {
        output::print_note(&format!(
            "the run has ended as shown, but Belay could not write the report: {error}\n  next: \
             free space on the disk or repair it, then write the report again: belay report {0} --html FILE",
            dir.id()
        ));
    }
}

/// Writes all files, also if one fails. Returns the first error.
pub fn write_all(dir: &RunDir, files: &[(&str, Vec<u8>)]) -> Result<(), RunError> {
    let errors: Vec<RunError> = files.iter().filter_map(|(name, bytes)| dir.write(name, bytes).err()).collect();
    errors.into_iter().next().map_or(Ok(()), Err)
}

/// serde_json fails only on maps whose keys are not text, and no model of Belay has one.
pub fn to_json<T: Serialize>(model: &T) -> Vec<u8> {
    serde_json::to_vec_pretty(model).unwrap_or_default()
}

/// How a run reaches the nodes of its plan. `--node` names another address of the server.
pub fn hosts(context: &Context, plan: &ClusterPlan) -> Hosts {
    let named = plan.server.as_ref().map(|server| server.name.as_str());
    let of_several = if plan.servers.is_empty() { plan.server.as_slice() } else { &plan.servers };
    let server = |server: &Server| {
        let is_named = named == Some(&server.name);
        let other_address = context.node().filter(|_| is_named).cloned();
        ServerNode { name: server.name.clone(), destination: other_address.or_else(|| server.ssh.clone()) }
    };
    let host = |node: &Plan| {
        let servers: Vec<ServerNode> =
            of_several.iter().filter(|server| server.name != node.node()).map(server).collect();
        let is_named = named.is_none_or(|named| named == node.node());
        let destination = if is_named { context.node_for(Some(node)) } else { node.ssh.clone() };
        Host { destination, servers, artifact: cached_artifact(context, node) }
    };
    plan.nodes.iter().map(|node| (node.node().to_owned(), host(node))).collect()
}

/// The path of the plan's release in the cache. It may be missing by now; the step `stage` then reports that.
fn cached_artifact(context: &Context, plan: &Plan) -> PathBuf {
    let arch = plan.artifacts.first().map_or("", |artifact| artifact.arch.as_str());
    cached_path(&context.state.releases(), &plan.to, arch).unwrap_or_default()
}

/// The live display for text output. JSON output has only the report at the end.
pub fn display_sinks(context: &Context, plan: &ClusterPlan) -> Vec<Box<dyn Sink>> {
    match context.format {
        OutputFormat::Json => Vec::new(),
        OutputFormat::Text => vec![Box::new(Display::new(plan, std::io::stderr().is_terminal()))],
    }
}

#[cfg(test)]
mod tests {
    use belay_runner::StateDir;

    use super::*;

    /// Regression: on a full disk, Belay stopped at the first file of the report, and a good upgrade ended with exit
    /// code 1.
    #[test]
    fn one_unwritable_file_does_not_stop_the_others() {
        let root = tempfile::tempdir().unwrap();
        let dir = StateDir::new(root.path()).run("r1");
        // Even root cannot replace a directory with a file.
        std::fs::create_dir_all(dir.path().join("report.json/in-the-way")).unwrap();
        let files = [("report.json", b"{}".to_vec()), ("report.html", b"<p>".to_vec())];
        let error = write_all(&dir, &files).unwrap_err().to_string();
        assert!(error.contains("report.json"), "{error}");
        assert_eq!(std::fs::read(dir.report_path("html")).unwrap(), b"<p>");
        assert!(write_all(&dir, &files[1..]).is_ok());
    }
}
