//! Runs a plan to completion, writes the report, and sends notifications. `belay_runner` executes the steps themselves.

use std::path::PathBuf;

use belay_engine::FollowUps;
use belay_facts::{Destination, ErrorCode, Facts, Span};
use belay_messages::Recipient;
use belay_plan::{Goal, NodePlan, Plan, Server};
use belay_releases::cached_path;
use belay_report_model::Report;
use belay_runner::{Host, Hosts, Interrupt, RunDir, RunError, Runner, ServerNode, timer};

use crate::context::Context;
use crate::error::{Error, Kind};
use crate::exit::Exit;
use crate::plan_inputs::advisories::count_advisories_after;
use crate::prepared::{Ended, Prepared};
use crate::readers::facts::gather_facts;
use crate::readers::report::{SAVED_OBJECTS, VANISHED, read_report, report_with, save_notes};
use crate::root::ensure_root;
use crate::runs::closing::record_intents;
use crate::runs::lost_objects::{save_lost_objects, save_vanished_objects};
use crate::runs::notify::{notify_of_end, notify_of_error, notify_of_start, reachable_recipients};
use crate::runs::signals::listen_for_signals;
use crate::runs::tending::disable_timer_if_idle;

/// Finds a run by its ID, or else the last run. Returns it with the plan of its first node and how to reach that node.
pub fn find_run(context: &Context, run: Option<&str>) -> Result<(RunDir, NodePlan, Option<Destination>), Error> {
    let found = context.state.find(run).and_then(|dir| {
        dir.ensure_known()?;
        Ok((dir.first_node_plan()?, dir))
    });
    let node = context.node_for(found.as_ref().ok().map(|(plan, _)| plan));
    // Check for root before reporting a missing run: other users have a state directory of their own, without root's
    // runs.
    ensure_root(node.as_ref())?;
    let (plan, dir) = found?;
    Ok((dir, plan, node))
}

pub async fn start_run(context: &Context, prepared: &Prepared, facts: &Facts) -> Result<Ended, Error> {
    let Prepared { plan, findings, preview, follow_ups, allowance, .. } = prepared;
    let dir = context.state.run(&plan.id);
    let interrupt = listen_for_signals();
    // If this fails, the run must not start. `schedule_timer` repeats it, because `belay tend` removes a timer that has no run.
    if reboots_this_machine(context, plan) {
        timer::switch_on_for_boot(context.state.path())?;
    }
    // Store these before the run exists, so that any process that resumes it finds them.
    match allowance {
        Some(allowance) => dir.keep_allowance(allowance)?,
        None => dir.drop_preparations(),
    }
    if !follow_ups.is_empty() {
        dir.keep_follow_ups(&FollowUps { after: follow_ups.clone(), done: Vec::new() })
            .unwrap_or_else(warn_of_no_follow_ups);
    }
    let opened =
        Runner::open(plan.clone(), &hosts(context, plan), facts, &dir, context.screen.sinks(plan), interrupt).await;
    if opened.is_err() && !dir.plan_path().exists() {
        dir.drop_preparations();
    }
    let runner = opened?;
    record_intents(context, plan);
    if let Err(error) = dir.keep("findings.json", findings).and(dir.keep("preview.json", preview)) {
        log::warn!("the report will lack the findings or the preview: {error}");
    }
    if let Some(Err(error)) = prepared.advisories.as_ref().map(|counted| dir.keep("advisories.json", counted)) {
        log::warn!("the report will lack the advisories: {error}");
    }
    // The reconciliation sends the notifications about scheduled backups, and only when their state changes.
    let recipients = if dir.is_regular_backup() { Vec::new() } else { reachable_recipients().0 };
    notify_of_start(&recipients, &plan.id);
    run_to_end(context, &dir, runner, &recipients).await
}

/// Continues an interrupted run from the last record of its journal. With `back`, rolls it back.
pub async fn resume_run(context: &Context, plan: &Plan, interrupt: Interrupt, back: bool) -> Result<Ended, Error> {
    let dir = context.state.run(&plan.id);
    let runner = Runner::resume(&dir, &hosts(context, plan), context.screen.sinks(plan), interrupt, back).await?;
    if back && !runner.is_rolling_back() {
        return Err(Error::refused(
            ErrorCode::PreconditionFailed,
            format!(
                "run {} cannot be rolled back: it has started to commit, to reboot, or to replace the data of a server",
                plan.id
            ),
        )
        .with_hint(format!("to finish the run: belay resume {}", plan.id)));
    }
    record_intents(context, plan);
    // K3s may be down, so an invalid notification file must not prevent the run from finishing.
    let (recipients, fault) = reachable_recipients();
    if let Some(error) = &fault {
        log::warn!("some recipients will not be notified of the result of this run: {}", error.message);
    }
    run_to_end(context, &dir, runner, &recipients).await
}

/// The result of a run that an earlier process ended. That process may have been killed before it wrote the report.
pub async fn read_end(context: &Context, dir: &RunDir) -> Result<Ended, Error> {
    let (report, page) = (read_report(dir)?, dir.report_path("html"));
    let exit = report.exit_code.map_or(Exit::No, Exit::of_code);
    Ok(match page.exists() {
        true => Ended { exit, report: Some(report), page: Some(page) },
        false => report_end(context, dir, &reachable_recipients().0, exit).await,
    })
}

async fn run_to_end(context: &Context, dir: &RunDir, runner: Runner, recipients: &[Recipient]) -> Result<Ended, Error> {
    schedule_timer(context, dir, !recipients.is_empty()).unwrap_or_else(warn_of_no_follow_ups);
    let outcome = runner.run().await;
    dir.send_to_audit_trail();
    let exit = match outcome {
        Ok(outcome) => Exit::of_code(outcome.exit_code()),
        Err(error) => {
            let error = left_open(dir, error);
            // A reconciliation may hit the same error every 15 minutes, so it sends its own notification, once.
            if !context.is_reconciling && error.kind != Kind::Reboots {
                notify_of_error(&context.state, recipients, &dir.id(), &error).await;
            }
            return Err(error);
        }
    };
    let ended = report_end(context, dir, recipients, exit).await;
    disable_timer_if_idle(context);
    Ok(ended)
}

/// The runner has started, so the node may be in the middle of a step.
fn left_open(dir: &RunDir, error: RunError) -> Error {
    let hint = matches!(error, RunError::Journal(_) | RunError::File { .. })
        .then(|| format!("free up space on the disk or repair it, then run: belay resume {}", dir.id()));
    let error = Error::from(error).with_hints(hint);
    if error.exit() == Exit::Left { error } else { error.with_kind(Kind::NeedsHuman) }
}

/// Schedules `belay tend` to run the follow-ups, and to send a notification if the run is interrupted.
fn schedule_timer(context: &Context, dir: &RunDir, has_recipients: bool) -> Result<(), RunError> {
    const INTERRUPTION_CHECK_DELAY: Span = Span::seconds(15 * 60);
    let plan = dir.plan()?;
    if reboots_this_machine(context, &plan) {
        return timer::switch_on_for_boot(context.state.path());
    }
    // An unfinished backup leaves K3s running, and the timer would cost two systemd reloads.
    if plan.goal() == Goal::Backup {
        return Ok(());
    }
    let first = dir.follow_ups()?.and_then(|follow_ups| follow_ups.after.into_iter().min());
    match first {
        Some(delay) => timer::switch_on(context.state.path(), delay).map(drop),
        None if has_recipients => timer::switch_on(context.state.path(), INTERRUPTION_CHECK_DELAY).map(drop),
        None => Ok(()),
    }
}

fn reboots_this_machine(context: &Context, plan: &Plan) -> bool {
    plan.goal() == Goal::Reboot && hosts(context, plan).values().any(|host| host.destination.is_none())
}

fn warn_of_no_follow_ups(why: RunError) {
    let by_hand = "check the cluster manually after the upgrade: belay check --since";
    log::warn!("follow-up checks will not run automatically: {why}\n  next: {by_hand}");
}

/// Reads the facts again, and writes the report beside the journal. The run has ended, so an error only leads to a note.
async fn report_end(context: &Context, dir: &RunDir, recipients: &[Recipient], exit: Exit) -> Ended {
    let after = match dir.first_node_plan() {
        Ok(plan) => gather_facts(context.node_for(Some(&plan)).as_ref()).await.ok().map(|gathered| gathered.facts),
        Err(_) => None,
    };
    if let Some(advisories) = after.as_ref().and_then(|after| count_advisories_after(context, dir, after)) {
        // If saving fails, the report uses the count from the plan, and says so.
        let _ = dir.keep("advisories.json", &advisories);
    }
    let report = match report_with(dir, after.as_ref()) {
        Ok(report) => report,
        Err(error) => {
            log::info!("the run has ended, but Belay could not generate its report: {}", error.message);
            return Ended { exit, report: None, page: None };
        }
    };
    let node = context.node_for(dir.first_node_plan().ok().as_ref());
    let saved = save_lost_objects(context, node.as_ref(), &report).await;
    let vanished = Box::pin(save_vanished_objects(context, dir, &report)).await;
    // If saving fails, the report that is being written still includes them.
    if let Some(saved) = &saved {
        let _ = dir.keep(SAVED_OBJECTS, saved);
    }
    if let Some(vanished) = &vanished {
        let _ = dir.keep(VANISHED, vanished);
    }
    let mut report = report.with_saved_objects(saved).with_vanished(vanished);
    let delivery_failures = notify_of_end(&context.state, recipients, &report).await;
    report.later_notes.extend(save_notes(dir, delivery_failures));
    let facts_saved = after.map_or(Ok(()), |after| dir.keep("facts-after.json", &after));
    let page = write_report(context, dir, &report).and_then(|page| facts_saved.map(|()| page)).inspect_err(|error| {
        let next = format!(
            "free up space on the disk or repair it, then write it again: belay report {} --out FILE",
            dir.id()
        );
        log::info!("the run has ended, but Belay could not write the report: {error}\n  next: {next}");
    });
    Ended { exit, report: Some(report), page: page.ok() }
}

/// Writes the report in both formats, even if one fails. Returns the path of the HTML page.
pub fn write_report(context: &Context, dir: &RunDir, report: &Report) -> Result<PathBuf, RunError> {
    dir.keep("report.json", report).and(dir.write("report.html", context.screen.render_html(report).as_bytes()))
}

/// How a run reaches the nodes of its plan. `--node` names another address of the server.
pub fn hosts(context: &Context, plan: &Plan) -> Hosts {
    let plan_server = plan.server.name.as_str();
    let all_servers = if plan.servers.is_empty() { std::slice::from_ref(&plan.server) } else { &plan.servers };
    let server = |server: &Server| {
        let other_address = context.node().filter(|_| plan_server == server.name).cloned();
        ServerNode { name: server.name.clone(), destination: other_address.or_else(|| server.ssh.clone()) }
    };
    let host = |node: &NodePlan| {
        let servers: Vec<ServerNode> =
            all_servers.iter().filter(|server| server.name != node.node()).map(server).collect();
        let destination = if plan_server == node.node() { context.node_for(Some(node)) } else { node.ssh.clone() };
        Host { destination, servers, artifact: cached_artifact(context, node), copy: None }
    };
    plan.nodes.iter().map(|node| (node.node().to_owned(), host(node))).collect()
}

/// The path of the plan's release in the cache. It may be missing by now; the step `stage` then reports that.
fn cached_artifact(context: &Context, plan: &NodePlan) -> PathBuf {
    let arch = plan.artifacts.first().map_or("", |artifact| artifact.arch.as_str());
    cached_path(&context.state.releases(), &plan.to, arch).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Regression: on a full disk, Belay stopped at the first file of the report, and a good upgrade ended with exit
    /// code 1.
    #[test]
    fn one_unwritable_file_does_not_stop_the_others() {
        let root = tempfile::tempdir().unwrap();
        let context = Context::silent(root.path());
        let dir = context.state.run("r1");
        // Even root cannot replace a directory with a file.
        std::fs::create_dir_all(dir.path().join("report.json/in-the-way")).unwrap();
        let story = crate::story::committed();
        let report = story.report();
        let error = write_report(&context, &dir, &report).unwrap_err().to_string();
        assert!(error.contains("report.json"), "{error}");
        assert!(std::fs::read_to_string(dir.report_path("html")).unwrap().contains(&story.plan.id));
    }
}
