//! `belay tend`: makes the upgrade, the follow-up or the drill that is due, and tells people if nobody works on a run any
//! more. `belay.timer` calls it, and so does a node that has acted alone.

use belay_checks::{Policy, Verdict};
use belay_engine::FollowUp;
use belay_policy::State;
use belay_report::{Mark, count, date_and_time, planned_duration};
use belay_runner::messages::{Message, Mood, Recipient, Told, Topic, deliver, deliver_about};
use belay_runner::{Clock, LeftRun, RunDir, publish_worse, remove_leftover_pods};

use crate::args::{OutputFormat, TendArgs};
use crate::context::{Context, today};
use crate::error::CommandError;
use crate::output;
use crate::root::ensure_root;
use crate::running::since::{judge_since, nodes_of};
use crate::running::telling::{reachable_recipients, show_failures};
use crate::running::tending::{Followed, followed_run, open_run, rest_if_done};
use crate::running::weekly::make_due_drill;
use crate::unattended::outlook_text;
use crate::unattended::pass::{foresee_pass, make_pass};

/// What `belay tend` did besides the pass of the policy.
struct Tended {
    says: String,
    follow_up: Option<FollowUp>,
    code: u8,
}

impl Tended {
    fn saying(says: impl Into<String>) -> Self {
        Self { says: says.into(), follow_up: None, code: 0 }
    }
}

pub async fn tend(context: &Context, args: &TendArgs) -> Result<u8, CommandError> {
    ensure_root(context.node())?;
    let is_on = context.state.auto().wants_passes();
    let (outlook, code) = match (args.dry_run, is_on) {
        (true, _) => Some(foresee_pass(context, true).await),
        (false, true) => Some(make_pass(context).await?),
        (false, false) => None,
    }
    .unzip();
    if let (Some(outlook), OutputFormat::Text) = (&outlook, context.format) {
        output::print(&outlook_text(outlook));
    }
    let tended = match (args.dry_run, is_on) {
        (true, true) => Tended::saying("Nothing was changed (--dry-run)."),
        (true, false) => Tended::saying("Nothing was changed (--dry-run). The policy is off until: belay auto enable"),
        // The pass has told people of the run that is in the way.
        (false, _) if outlook.as_ref().is_some_and(|it| it.state == State::NeedsHuman) => {
            Tended::saying("everything else waits")
        }
        (false, _) => look_after(context).await?,
    };
    let Tended { says, follow_up, .. } = &tended;
    match context.format {
        OutputFormat::Json => {
            output::json(&serde_json::json!({ "says": says, "follow-up": follow_up, "policy": outlook }))?
        }
        OutputFormat::Text => {
            let is_worse = follow_up.as_ref().is_some_and(|done| !done.worse.is_empty());
            output::print(&output::style().paragraph(if is_worse { Mark::No } else { Mark::Plain }, says));
        }
    }
    Ok(tended.code.max(code.unwrap_or(0)))
}

async fn look_after(context: &Context) -> Result<Tended, CommandError> {
    // This server may have had its turn in a run whose pods another server still needs.
    if !context.state.runs()?.iter().any(RunDir::is_held) {
        for pod in remove_leftover_pods("this server", context.node()).await {
            output::print_note(&format!("removed {pod}, which an earlier run had left"));
        }
    }
    let (recipients, fault) = reachable_recipients();
    if let Some(fault) = fault {
        tell_of_wrong_file(context, &recipients, fault).await;
    }
    let open = open_run(context)?;
    let left = match LeftRun::on_this_node().await {
        Some(left) => Some(left),
        None => open.as_ref().and_then(LeftRun::in_directory),
    };
    if let Some(left) = left {
        return tell_of_left_run(context, &recipients, left).await;
    }
    if let Some(run) = open {
        return Ok(Tended::saying(format!("run {} has not ended, so Belay looks again later", run.id())));
    }
    let Some(Followed { run, ended, mut follow_ups }) = followed_run(context)? else {
        rest_if_done(context);
        let idle = if context.state.auto().wants_passes() {
            "nothing else is due"
        } else if context.state.weekly_drills().is_empty() {
            "there is nothing to look after"
        } else {
            "no weekly drill is due yet"
        };
        return drill_or_say(context, &recipients, idle).await;
    };
    let now = Clock::of_this_machine().wall();
    let nodes = nodes_of(context, &run.cluster_plan()?);
    let Some(after) = follow_ups.due(ended, now) else {
        publish_worse(&run.id(), &nodes, None).await;
        return drill_or_say(context, &recipients, &format!("no follow-up of run {} is due yet", run.id())).await;
    };
    let done = FollowUp { after, at: now, worse: find_worse(context, &run).await };
    follow_ups.done.push(done.clone());
    run.keep_follow_ups(&follow_ups)?;
    publish_worse(&run.id(), &nodes, u64::try_from(done.worse.len()).ok()).await;
    let when = format!("{} after run {} ({})", planned_duration(after), run.id(), date_and_time(ended));
    let text = match done.worse.as_slice() {
        [] => format!("{when}, nothing is worse than before it"),
        worse => format!("{when}, {} worse: {}", count(worse.len(), "thing is", "things are"), worse.join("; ")),
    };
    deliver_about(&context.state, Topic::FollowUp, &recipients, &message_about(&run.id(), &done, &text)).await;
    rest_if_done(context);
    Ok(Tended { follow_up: Some(done), ..Tended::saying(text) })
}

/// Tells those who can still be reached, once, that the others cannot.
async fn tell_of_wrong_file(context: &Context, recipients: &[Recipient], fault: CommandError) {
    let text = format!("Belay cannot tell everybody: {}", fault.message);
    output::print_note(&format!("warning: {text}"));
    let mut told = Told::read(&context.state);
    if !told.has(&text) {
        let (run, state) = (String::new(), String::new());
        let message = Message { event: "misconfigured", run, state, text, next: fault.hints, mood: Mood::Bad };
        if deliver(recipients, &message).await.iter().any(|delivery| delivery.error.is_none()) {
            told.remember(&message.text);
        }
    }
}

/// Makes the weekly drill if one is due, and otherwise says `idle`.
async fn drill_or_say(context: &Context, recipients: &[Recipient], idle: &str) -> Result<Tended, CommandError> {
    let Some(message) = make_due_drill(context).await? else { return Ok(Tended::saying(idle)) };
    show_failures(&deliver_about(&context.state, Topic::Drill, recipients, &message).await);
    Ok(Tended::saying(message.text))
}

fn message_about(run: &str, done: &FollowUp, text: &str) -> Message {
    let is_worse = !done.worse.is_empty();
    let next = [format!("belay check --since {run}"), format!("to go back: belay rollback {run}")];
    Message {
        event: if is_worse { "worse" } else { "as-before" },
        run: run.to_owned(),
        state: "committed".to_owned(),
        text: text.to_owned(),
        next: if is_worse { next.to_vec() } else { Vec::new() },
        mood: if is_worse { Mood::Bad } else { Mood::Routine },
    }
}

/// Tells people once about a run that nobody works on. The exit code is 1 if nobody could be told, so that systemd calls again.
async fn tell_of_left_run(context: &Context, recipients: &[Recipient], left: LeftRun) -> Result<Tended, CommandError> {
    let mut told = Told::read(&context.state);
    let mut code = 0;
    if !recipients.is_empty() && !told.has(&left.says) {
        let message = Message {
            event: if left.alone { "alone" } else { "left" },
            run: left.run,
            state: String::new(),
            text: left.says.clone(),
            next: vec![left.next],
            mood: Mood::Bad,
        };
        let deliveries = deliver_about(&context.state, Topic::Run, recipients, &message).await;
        if deliveries.iter().any(|delivery| delivery.error.is_none()) {
            told.remember(&left.says);
        } else {
            code = 1;
        }
        show_failures(&deliveries);
    }
    Ok(Tended { code, ..Tended::saying(left.says) })
}

/// What is worse than before the run, one text for each finding. If Belay cannot find out, that is worse, too.
async fn find_worse(context: &Context, run: &RunDir) -> Vec<String> {
    let policy = Policy { accepted: Vec::new(), today: today() };
    let (gathered, findings) = match judge_since(context, run, &policy).await {
        Ok(judged) => judged,
        Err(error) => return vec![format!("Belay could not look: {}", error.message)],
    };
    let silent = gathered.facts.cluster.is_none().then(|| "the API of K3s does not answer".to_owned());
    let sure = findings.iter().filter(|finding| finding.verdict == Verdict::Yes);
    silent
        .into_iter()
        .chain(sure.map(|finding| format!("{} ({})", finding.title, finding.evidence.join(", "))))
        .collect()
}
