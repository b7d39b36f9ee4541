//! `belay tend`: reconciles the policy, runs the follow-up or drill that is due, and sends a notification about an interrupted
//! run. `belay.timer` calls it, and so does a node after its watchdog has acted.

use belay_engine::FollowUp;
use belay_facts::ErrorCode;
use belay_messages::{Level, Message, Recipient, SentMessages, Topic, deliver_about};
use belay_policy::{PolicyStatus, State};
use belay_report_model::{count, date_and_time, planned_duration};
use belay_runner::{Clock, LeftRun, RunDir, lift_leftover_cordons, publish_regression_count, remove_leftover_pods};

use self::problem::{RECIPIENTS_INVALID, TASKS_FAIL};
use crate::context::Context;
use crate::error::Error;
use crate::exit::Exit;
use crate::request::Mode;
use crate::root::ensure_root;
use crate::runs::after_boot::continue_after_boot;
use crate::runs::follow_up::{follow_up, recheck_changed};
use crate::runs::notify::{reachable_recipients, show_failures};
use crate::runs::since::nodes_of;
use crate::runs::tending::{Followed, disable_timer_if_idle, followed_run, open_run};
use crate::unattended::{Watchdog, make_pass, preview_reconciliation};
use crate::weekly::make_due_drill;

mod problem;

/// What `belay tend` did.
#[derive(serde::Serialize)]
#[serde(rename_all = "kebab-case")]
pub struct Tended {
    pub says: String,
    pub follow_up: Option<FollowUp>,
    /// The result of the policy's reconciliation.
    pub policy: Option<PolicyStatus>,
    #[serde(skip)]
    pub exit: Exit,
}

impl Tended {
    fn saying(says: impl Into<String>) -> Self {
        Self { says: says.into(), follow_up: None, policy: None, exit: Exit::Done }
    }
}

/// `show_status` gets the status of the policy as soon as it is known, because the remaining tasks may take long.
pub async fn tend(context: &Context, mode: Mode, show_status: impl Fn(&PolicyStatus)) -> Result<Tended, Error> {
    ensure_root(context.node())?;
    let is_enabled = context.state.auto().are_scheduled_runs_enabled();
    let _watchdog = is_enabled.then(|| Watchdog::start(context.state.clone()));
    if mode == Mode::DryRun {
        let (status, exit) = preview_reconciliation(context, true).await;
        show_status(&status);
        let advice = if is_enabled { "" } else { " The policy is off. To enable it: belay auto enable" };
        let says = format!("Nothing was changed (--dry-run).{advice}");
        return Ok(Tended { policy: Some(status), exit, ..Tended::saying(says) });
    }

    let mut exit = continue_after_boot(context).await?.unwrap_or(Exit::Done);
    let mut early_follow_up = None;
    let mut policy = None;
    if is_enabled {
        early_follow_up = follow_up_before_reconciling(context).await;
        let (status, policy_exit) = make_pass(context, mode).await?;
        show_status(&status);
        exit = exit.max(policy_exit);
        policy = Some(status);
    }
    lift_cordons(context).await?;

    // The reconciliation has already sent a notification about the run that needs manual intervention.
    let tended = if policy.as_ref().is_some_and(|status| status.state == State::NeedsHuman) {
        Tended::saying("all other tasks are on hold")
    } else {
        match (run_tasks_or_notify(context).await?, early_follow_up) {
            (tasks, Some(follow_up)) if tasks.exit == Exit::Done => follow_up,
            (tasks, _) => tasks,
        }
    };
    Ok(Tended { policy, exit: exit.max(tended.exit), ..tended })
}

/// A regression changes what the policy decides, so the follow-up comes first. Its errors are ignored here, because
/// [`run_tasks`] runs into them again and reports them.
async fn follow_up_before_reconciling(context: &Context) -> Option<Tended> {
    if !matches!(open_run(context), Ok(None)) {
        return None;
    }
    recheck_changed(context).await;
    make_due_follow_up(context, &reachable_recipients().0).await.ok().flatten()
}

async fn run_tasks_or_notify(context: &Context) -> Result<Tended, Error> {
    let result = run_tasks(context).await;
    match &result {
        Ok(_) => TASKS_FAIL.resolve(context),
        Err(error) => TASKS_FAIL.notify_once(context, &reachable_recipients().0, error).await,
    }
    result
}

/// A run that needs manual intervention is the most likely to leave a node cordoned, so this depends on no other task.
async fn lift_cordons(context: &Context) -> Result<(), Error> {
    let runs = context.state.runs()?;
    if runs.iter().any(RunDir::is_held) {
        return Ok(());
    }
    let run_ids: Vec<String> = runs.iter().map(RunDir::id).collect();
    for node in lift_leftover_cordons(context.node(), |run| run_ids.iter().any(|id| id == run)).await {
        log::info!("uncordoned {node}, which an earlier run had left cordoned");
    }
    Ok(())
}

async fn run_tasks(context: &Context) -> Result<Tended, Error> {
    // This server may have finished its part of a run whose pods another server still needs.
    if !context.state.runs()?.iter().any(RunDir::is_held) {
        for done in remove_leftover_pods("this server", context.node()).await {
            log::info!("{done}, which an earlier run had left behind");
        }
    }
    let (recipients, fault) = reachable_recipients();
    if let Some(fault) = fault {
        log::warn!("{}: {}", RECIPIENTS_INVALID.summary, fault.message);
        RECIPIENTS_INVALID.notify_once(context, &recipients, &fault).await;
    } else {
        RECIPIENTS_INVALID.resolve(context);
    }
    let open = open_run(context)?;
    let interrupted = match LeftRun::on_this_node(open.as_ref()).await {
        Some(interrupted) => Some(interrupted),
        None => open.as_ref().and_then(LeftRun::in_directory),
    };
    if let Some(interrupted) = interrupted {
        return notify_of_interrupted_run(context, &recipients, interrupted).await;
    }
    if let Some(run) = open {
        return Ok(Tended::saying(format!("run {} has not finished; Belay checks again later", run.id())));
    }
    if let Some(tended) = make_due_follow_up(context, &recipients).await? {
        return Ok(tended);
    }
    let Some(Followed { run, .. }) = followed_run(context)? else {
        disable_timer_if_idle(context);
        let idle = if context.state.auto().are_scheduled_runs_enabled() {
            "nothing else is due"
        } else if context.state.weekly_drills()?.is_empty() {
            "there is nothing to do"
        } else {
            "no weekly drill is due yet"
        };
        return run_drill_if_due(context, &recipients, idle).await;
    };
    publish_regression_count(&run.id(), &nodes_of(context, &run.plan()?), None).await;
    run_drill_if_due(context, &recipients, &format!("no follow-up of run {} is due yet", run.id())).await
}

async fn make_due_follow_up(context: &Context, recipients: &[Recipient]) -> Result<Option<Tended>, Error> {
    let Some(Followed { run, ended, mut follow_ups }) = followed_run(context)? else { return Ok(None) };
    let now = Clock::of_this_machine().wall();
    let Some(after) = follow_ups.due(ended, now) else { return Ok(None) };
    let nodes = nodes_of(context, &run.plan()?);
    let done = follow_up(context, &run, after, now).await;
    follow_ups.done.push(done.clone());
    run.keep_follow_ups(&follow_ups)?;
    publish_regression_count(&run.id(), &nodes, u64::try_from(done.worse.len()).ok()).await;
    let when = format!("{} after run {} ({})", planned_duration(after), run.id(), date_and_time(ended));
    let text = match done.worse.as_slice() {
        [] => format!("No regressions {when}"),
        worse => format!("{} {when}: {}", count(worse.len(), "regression", "regressions"), worse.join("; ")),
    };
    let text = done.noticed.iter().fold(text, |text, noticed| format!("{text}. Note: {noticed}"));
    deliver_about(context.state.path(), Topic::FollowUp, recipients, &message_about(&run.id(), &done, &text)).await;
    disable_timer_if_idle(context);
    Ok(Some(Tended { follow_up: Some(done), ..Tended::saying(text) }))
}

/// Runs the weekly drill if one is due, and otherwise returns the message `idle`.
async fn run_drill_if_due(context: &Context, recipients: &[Recipient], idle: &str) -> Result<Tended, Error> {
    let Some(message) = make_due_drill(context).await? else { return Ok(Tended::saying(idle)) };
    show_failures(&deliver_about(context.state.path(), Topic::Drill, recipients, &message).await);
    Ok(Tended::saying(message.text))
}

fn message_about(run: &str, done: &FollowUp, text: &str) -> Message {
    let has_regressions = !done.worse.is_empty();
    let next = [format!("belay check --since {run}"), format!("to roll back: belay rollback {run}")];
    Message {
        event: if has_regressions { "worse" } else { "as-before" },
        run: run.to_owned(),
        state: "committed".to_owned(),
        code: has_regressions.then_some(ErrorCode::Regression),
        text: text.to_owned(),
        next: if has_regressions { next.to_vec() } else { Vec::new() },
        level: if has_regressions { Level::Bad } else { Level::Routine },
    }
}

/// Sends one notification about an interrupted run. The exit code is 1 if nobody could be notified, so that systemd retries.
async fn notify_of_interrupted_run(
    context: &Context,
    recipients: &[Recipient],
    interrupted: LeftRun,
) -> Result<Tended, Error> {
    let mut sent = SentMessages::read(context.state.path());
    let mut exit = Exit::Done;
    if !recipients.is_empty() && !sent.has(&interrupted.id) {
        let message = Message {
            event: if interrupted.alone { "alone" } else { "left" },
            run: interrupted.run,
            state: String::new(),
            code: Some(ErrorCode::Interrupted),
            text: interrupted.says.clone(),
            next: vec![interrupted.next],
            level: Level::Bad,
        };
        let deliveries = deliver_about(context.state.path(), Topic::Run, recipients, &message).await;
        if deliveries.iter().any(|delivery| delivery.error.is_none()) {
            sent.remember(&interrupted.id);
        } else {
            exit = Exit::No;
        }
        show_failures(&deliveries);
    }
    Ok(Tended { exit, ..Tended::saying(interrupted.says) })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_damaged_list_of_drills_is_an_error_and_no_end_of_the_drills() {
        let temp = tempfile::tempdir().unwrap();
        let context = Context::silent(temp.path());
        assert!(make_due_drill(&context).await.unwrap().is_none());
        context.state.keep_weekly_drills(&[]).unwrap();
        std::fs::write(temp.path().join("rehearsals/weekly.json"), "[{\0\0").unwrap();
        let error = make_due_drill(&context).await.unwrap_err();
        assert!(error.message.contains("weekly.json is damaged") && !error.hints.is_empty(), "{error:?}");
    }
}
