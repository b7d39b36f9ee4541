//! The steps `hooks` and `update`, and the second call of each hook at the end of the run.
//!
//! A *hook* is a user's program on the node. It is called before K3s stops, and again after the run with its outcome.

use std::time::Duration;

use belay_engine::{EndState, Fault};
use belay_facts::{HookFacts, Span};
use belay_plan::{Goal, Step, StepKind};
use belay_steps::{Hooks, Summary, Update};
use belay_wire::{HookCall, HookInput, HookState, Reply, Request};
use tokio::time::Instant;

use crate::gates::GateStates;
use crate::records::recorder::Recorder;
use crate::records::step_error::StepResult;
use crate::session::{Session, link_fault};
use crate::steps::Take;

const POLL: Duration = Duration::from_millis(200);
const RECONNECT: Duration = Duration::from_secs(2);
/// The time allowed for one response from the node, and for systemd to terminate a hook that exceeded its deadline.
const GRACE: Span = Span::seconds(90);

impl Take for Hooks {
    async fn take(session: &mut Session, _: &mut GateStates, _: &Step, recorder: &mut Recorder) -> StepResult<Summary> {
        run_hooks(session, recorder.plan().host.hooks.clone(), recorder).await
    }

    /// Calls the hooks in reverse order with the run's outcome, and returns a note for each. A failing hook does not
    /// change the outcome.
    async fn clean_up(session: &mut Session, _: &mut GateStates, recorder: &Recorder) -> Vec<String> {
        let Some((end, _)) = recorder.coming_end() else { return Vec::new() };
        if !recorder.has_begun(StepKind::Hooks) {
            return Vec::new();
        }
        let mut notes = Vec::new();
        for hook in recorder.plan().host.hooks.iter().rev() {
            notes.extend(call(session, recorder, hook, Some(end)).await.unwrap_or_else(|fault| Some(fault.message)));
        }
        notes
    }
}

impl Take for Update {
    async fn take(session: &mut Session, _: &mut GateStates, _: &Step, recorder: &mut Recorder) -> StepResult<Summary> {
        run_hooks(session, recorder.plan().host.updates.clone(), recorder).await
    }
}

/// Runs the hooks in order, until one fails. A halt waits for the running hook to finish.
async fn run_hooks(session: &mut Session, hooks: Vec<HookFacts>, recorder: &mut Recorder) -> StepResult<Summary> {
    for hook in &hooks {
        if let Some(halt) = recorder.forward_halt_reason() {
            return Err(halt.fault(&format!("the hook {} was not called", hook.name)).into());
        }
        if let Some(says) = call(session, recorder, hook, None).await? {
            recorder.note(says)?;
        }
    }
    let names: Vec<&str> = hooks.iter().map(|hook| hook.name.as_str()).collect();
    Ok(Summary { says: names.join(", ") })
}

/// Waits for one hook call to finish, and returns a sentence with its last line of output. `None` if the call was not due.
async fn call(
    session: &mut Session,
    recorder: &Recorder,
    hook: &HookFacts,
    end: Option<EndState>,
) -> Result<Option<String>, Fault> {
    let when = match end {
        Some(_) => "after the run",
        None if hook.updates => "to update the system",
        None => "before K3s stops",
    };
    let subject = format!("{}{} on {}, {when}", HookFacts::NOTE, hook.name, session.node());
    let request = Request::Hook(Box::new(HookCall { hook: hook.clone(), input: input(session, recorder, end) }));
    let failed = |message| {
        Fault::failed(message).with_hint(format!(
            "its output is on the node, in {}/runs/{}/hooks",
            belay_wire::NODE_STATE,
            recorder.plan().id
        ))
    };
    // Another hook may still run, if an earlier coordinator has started it.
    let host = &recorder.plan().host;
    let longest: Span = host.hooks.iter().chain(&host.updates).map(|hook| hook.deadline).max().unwrap_or_default();
    let is_after_run = end.is_some();
    let begun = Instant::now();
    let time_limit = longest + hook.deadline + GRACE;
    let mut last_response_at = begun;
    recorder.set_activity(&format!("running the hook {}", hook.name));
    while begun.elapsed() < time_limit.duration() {
        if !is_after_run {
            session.renew_lease().await?;
        }
        let reply = session.ask_helper(&request, "run a hook", GRACE).await.map_err(|error| {
            let fault = link_fault(&error);
            Fault { message: format!("{subject}: {}", fault.message), ..fault }
        });
        // A run that has ended is never resumed, so this is the only chance to make the `after` call.
        if is_after_run
            && reply.as_ref().is_err_and(|it| it.kind.leaves_outcome_unknown())
            && last_response_at.elapsed() < GRACE.duration()
        {
            tokio::time::sleep(RECONNECT).await;
            continue;
        }
        last_response_at = Instant::now();
        match reply? {
            Reply::Hook(HookState::NotBegun) => return Ok(None),
            Reply::Hook(HookState::Ended { failure, last_line }) => {
                let says = if last_line.is_empty() { "it printed nothing" } else { &last_line };
                return match failure {
                    None => Ok(Some(format!("{subject}: {says}"))),
                    Some(failure) => Err(failed(format!("{subject}, {failure}: {says}"))),
                };
            }
            _ => tokio::time::sleep(POLL).await,
        }
    }
    Err(failed(format!("{subject}, is still running after {time_limit}, and systemd cannot stop it")))
}

fn input(session: &Session, recorder: &Recorder, end: Option<EndState>) -> HookInput {
    let (plan, target) = (recorder.plan(), &session.helper.target);
    let nodes = session.cluster.before.cluster.iter().flat_map(|cluster| &cluster.nodes);
    let servers = nodes.filter(|node| node.roles.iter().any(|role| role == "control-plane" || role == "etcd")).count();
    HookInput {
        run: plan.id.clone(),
        node: plan.node().to_owned(),
        goal: if plan.goal == Goal::Reboot { "reboot" } else { "upgrade" }.to_owned(),
        from: plan.from.clone(),
        to: plan.to.clone(),
        servers: servers.max(if session.is_member() { 2 } else { 1 }),
        data_dir: target.data_dir.clone(),
        binary: target.binary.clone(),
        outcome: end.map(|end| end.name().to_owned()),
    }
}
