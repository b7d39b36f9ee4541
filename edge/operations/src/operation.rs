//! The one path of every operation: request, plan, consent, run, outcome.

use belay_engine::{ClosingEvent, ClosingTask};
use belay_facts::{K3sVersion, KubeNode, Span};
use belay_plan::{Goal, NodePlan, Plan, StepKind};

use crate::admission::approval::{approval_of, ensure_approved};
use crate::admission::{admit_plan, admit_request};
use crate::context::{Context, today};
use crate::error::{Error, Kind};
use crate::exit::Exit;
use crate::plan_inputs::encryption::{ensure_encrypted_to, keys_of_request, warn_of_clear_copies};
use crate::planners::{apply, backup, clone, reboot, restore, rollback, upgrade};
use crate::prepared::{Begin, Ended, Prepared};
use crate::request::{GoBack, Mode, Nodes, Request, Upgrade};
use crate::runs::channel_file::withdraw;
use crate::runs::closing::{
    ClosingJournal, is_rollback_paused, last_that_owes, open_rollback, planned_tasks, without_postponed,
};
use crate::runs::notify::{reachable_recipients, tell_of_error};
use crate::runs::on_clone::run_on_clone;
use crate::runs::run::{hosts, read_end, resume_run, start_run};
use crate::runs::signals::listen_for_signals;

/// Planning changes nothing, so after a failed read Belay repeats all of it.
const PLANNING_ATTEMPTS: u32 = 3;
const PLANNING_PAUSE: std::time::Duration = std::time::Duration::from_millis(500);

/// How an operation has ended, if nothing refused it.
pub enum Outcome {
    /// The cluster is as the user wants it. That is no error, so that a script can run twice.
    NothingToDo(String),
    /// Nothing was changed.
    Planned(Box<Prepared>),
    /// The last run of the operation.
    Ran(Box<Ended>),
}

/// Takes a request to its end.
///
/// # Errors
/// If it is refused, or if its run is left open.
pub async fn operate(context: &Context, request: &Request, mode: Mode) -> Result<Outcome, Error> {
    let prepared = match prepare(context, request, mode).await {
        Err(error) if error.kind == Kind::NothingToDo && mode != Mode::Plan => {
            return Ok(Outcome::NothingToDo(error.message));
        }
        prepared => prepared?,
    };
    match (mode, request) {
        (Mode::Plan | Mode::DryRun, _) => return Ok(Outcome::Planned(Box::new(prepared))),
        (Mode::Yes, Request::Upgrade(_)) => context.screen.announce(&prepared),
        (_, Request::Upgrade(_) | Request::Reboot(_)) => {
            context.screen.show_plan(&prepared);
            if mode == Mode::Ask {
                context.screen.ask(&question(&prepared))?;
            }
        }
        (Mode::Ask, _) if stops_k3s(context, &prepared) => context.screen.count_down(&prepared),
        _ => {}
    }
    let (mut reached, later) = (prepared.plan.to.clone(), prepared.later.clone());
    let mut ended = carry_out(context, prepared).await?;
    // Each upgrade of a ladder is a run of its own, and is planned from what the last one left.
    for release in later {
        let (Request::Upgrade(asked), Exit::Done) = (request, ended.exit) else { break };
        let rung = Request::Upgrade(Box::new(Upgrade { to: release.tag(), climbs: false, ..(**asked).clone() }));
        let prepared = prepare(context, &rung, mode).await.map_err(|error| stopped_at(&reached, error))?;
        (ended, reached) = (carry_out(context, prepared).await?, release);
    }
    Ok(Outcome::Ran(Box::new(ended)))
}

/// Makes the plan of a request. K3s and its data stay as they are.
///
/// This future and the next are boxed, because each caller would hold a copy of them on its stack.
pub(crate) fn prepare(
    context: &Context,
    request: &Request,
    mode: Mode,
) -> impl Future<Output = Result<Prepared, Error>> {
    Box::pin(async move {
        for _ in 1..PLANNING_ATTEMPTS {
            match Box::pin(plan_and_admit(context, request, mode)).await {
                Err(error) if error.is_unread() => log::debug!("retrying the plan: {}", error.message),
                planned => return planned,
            }
            tokio::time::sleep(PLANNING_PAUSE).await;
        }
        Box::pin(plan_and_admit(context, request, mode)).await
    })
}

async fn plan_and_admit(context: &Context, request: &Request, mode: Mode) -> Result<Prepared, Error> {
    let request = match request {
        Request::Rollback { run: None, back } => {
            &Request::Rollback { run: rollback::last_to_roll_back(context), back: back.clone() }
        }
        Request::Resume { run: None } => &Request::Resume { run: last_that_owes(context).map(|run| run.id()) },
        other => other,
    };
    let admission = admit_request(context, request, mode).await?;
    let (keys, approval) = (keys_of_request(context, request)?, approval_of(request)?);
    let prepared = match request {
        Request::Upgrade(asked) => upgrade::prepare(context, asked).await?,
        Request::Apply { file, mirror, vouchers, follow_ups, .. } => Prepared {
            follow_ups: follow_ups.clone(),
            ..apply::prepare(context, file, mirror.as_ref(), vouchers).await?
        },
        Request::Reboot(asked) => reboot::prepare(context, asked).await?,
        Request::Backup { boots, reason, backup_to, .. } => {
            backup::prepare(context, *boots, *reason, backup_to.as_deref()).await?
        }
        Request::Resume { run } => rollback::prepare_open_run(context, run.as_deref(), false)?,
        Request::Rollback { run, back } => rollback::prepare(context, run.as_deref(), back, mode).await?,
        Request::Restore { run, from, backup_to, back } => {
            let run = restore::find_backup(context, run.as_deref(), from.as_ref()).await?;
            restore::prepare(context, &run, backup_to.as_deref(), back, mode).await?
        }
        Request::Rehearse { release, from } => clone::prepare(context, release.as_deref(), from.as_ref()).await?,
    };
    admission.ensure_complete()?;
    let is_new = matches!(prepared.begin, Begin::New(_));
    let plan = match request {
        Request::Apply { .. } => ensure_encrypted_to(&prepared.plan, &keys).map(|()| prepared.plan)?,
        _ if is_new => prepared.plan.encrypted_to(&keys, today()),
        _ => prepared.plan,
    };
    let prepared = Prepared { plan, approval, ..prepared };
    log::debug!("created plan {}", prepared.plan.id);
    if let Request::Upgrade(asked) = request {
        upgrade::write_plan(asked, &prepared.plan)?;
    }
    admit_plan(context, &prepared, mode)?;
    // A pass may plan only to ask for an approval.
    if mode != Mode::Plan && !context.is_in_pass {
        ensure_approved(context, &prepared, false).await?;
    }
    if is_new {
        let hosts = hosts(context, &prepared.plan);
        let is_remote = |node: &str| hosts.get(node).is_some_and(|host| host.destination.is_some());
        warn_of_clear_copies(&prepared.plan, &context.state.path().join("backups"), is_remote);
    }
    Ok(prepared)
}

/// Runs a plan to its end, and shows that.
pub(crate) fn carry_out(context: &Context, prepared: Prepared) -> impl Future<Output = Result<Ended, Error>> {
    Box::pin(run_and_show(context, prepared))
}

async fn run_and_show(context: &Context, prepared: Prepared) -> Result<Ended, Error> {
    ensure_approved(context, &prepared, true).await?;
    let (plan, dir) = (&prepared.plan, context.state.run(&prepared.plan.id));
    let ended = match &prepared.begin {
        Begin::New(facts) if prepared.is_on_clone() => run_on_clone(context, &prepared, facts).await,
        Begin::New(facts) => start_run(context, &prepared, facts).await,
        Begin::Resume { back } => {
            let interrupt = listen_for_signals();
            // The moment that a user or the policy chose for an upgrade has passed. The next run gets a new decision.
            if context.is_in_pass && plan.goal() != Goal::Restore {
                interrupt.forbid_stops();
            }
            resume_run(context, plan, interrupt, *back).await
        }
        Begin::Close(_) => read_end(context, &dir).await,
    };
    ended.iter().for_each(|ended| context.screen.show_end(ended));
    let mut tasks = if let Begin::Close(owed) = &prepared.begin { owed.clone() } else { planned_tasks(context, plan) };
    tasks.retain(|task| dir.states().is_ok_and(|states| task.is_due(plan, &states)));
    let tasks = without_postponed(context, plan, tasks).await;
    let closed = if tasks.is_empty() {
        Ok(Exit::Done)
    } else {
        Box::pin(close(context, plan, &tasks, matches!(prepared.begin, Begin::Close(_)))).await
    };
    let ended = ended?;
    Ok(Ended { exit: ended.exit.max(closed?), ..ended })
}

/// Does what a run owes after its end. Returns the worst exit of the runs that this takes. A task that fails is a no only if
/// nothing else was asked for, because the exit of a run tells how that run ended.
async fn close(context: &Context, plan: &Plan, tasks: &[ClosingTask], is_failure_a_no: bool) -> Result<Exit, Error> {
    let dir = context.state.run(&plan.id);
    let (mut journal, mut exit) = (ClosingJournal::open(&dir)?, Exit::Done);
    for &task in tasks {
        let done = match task {
            ClosingTask::Withdraw => withdraw(context).await.map(|()| Some(Exit::Done)),
            ClosingTask::RollBackEtcd => roll_back_etcd(context, plan).await,
        };
        let Some(done) = done.transpose() else { continue };
        match done {
            // Another process may be at work on the run, and end it in another way.
            Ok(_) if matches!(dir.end(), Ok(None)) => {}
            Ok(Exit::Done) => journal.record(&ClosingEvent::Done { task }),
            // The rollback has told people itself.
            Ok(own) => {
                exit = exit.max(own);
                journal.record(&ClosingEvent::Failed { task, why: "its run did not commit".to_owned() });
            }
            Err(error)
                if error.leaves_run_open()
                    || task == ClosingTask::RollBackEtcd && open_rollback(context, plan).is_some() =>
            {
                return Err(error);
            }
            Err(error) => {
                let error = Error { message: format!("Belay could not {task}: {}", error.message), ..error }
                    .with_hint(format!("to try again: belay resume {}", plan.id));
                log::warn!("{}\n  next: {}", error.message, error.hints.join("; "));
                tell_of_error(&context.state, &reachable_recipients().0, &plan.id, &error).await;
                journal.record(&ClosingEvent::Failed { task, why: error.message });
                exit = exit.max(Exit::no_if(is_failure_a_no));
            }
        }
    }
    Ok(exit)
}

/// Rolls back what an upgrade has left on the servers with only etcd, as `belay rollback` would. `None`: a pause postpones it.
async fn roll_back_etcd(context: &Context, upgrade: &Plan) -> Result<Option<Exit>, Error> {
    if let Some(rollback) = open_rollback(context, upgrade) {
        return Ok(Some(carry_out(context, Prepared::of(rollback, Begin::Resume { back: false })).await?.exit));
    }
    let soak = upgrade.nodes.iter().flat_map(NodePlan::steps).find_map(|step| step.length).unwrap_or_default();
    let encrypt_to = upgrade.nodes.iter().map(|node| node.encrypt_to.clone()).max().unwrap_or_default();
    let nodes = Nodes { without: upgrade.without.clone(), ..Nodes::default() };
    let back = GoBack { discard_writes_since: None, soak, nodes, encrypt_to };
    let prepared = prepare(context, &Request::Rollback { run: Some(upgrade.id.clone()), back }, Mode::Yes).await?;
    // After a kill, somebody may have finished the upgrade by hand, or from another machine.
    let has_release = |node: &KubeNode| node.kubelet == upgrade.to.tag() && node.has_api();
    if matches!(&prepared.begin, Begin::New(now) if now.cluster.iter().flat_map(|it| &it.nodes).any(has_release)) {
        log::info!("\nAn API server now runs {}, so the etcd-only servers stay on that version.\n", upgrade.to);
        return Ok(Some(Exit::Done));
    }
    if is_rollback_paused(context) {
        return Ok(None);
    }
    log::info!("\nNo API server runs {}, so the etcd-only servers are rolled back too.\n", upgrade.to);
    Ok(Some(carry_out(context, prepared).await?.exit))
}

/// A run that may have K3s down already must not lose a second.
fn stops_k3s(context: &Context, prepared: &Prepared) -> bool {
    if let Begin::Close(tasks) = &prepared.begin {
        return tasks.contains(&ClosingTask::RollBackEtcd) && open_rollback(context, &prepared.plan).is_none();
    }
    let (nodes, states) = (&prepared.plan.nodes, context.state.run(&prepared.plan.id).states().unwrap_or_default());
    !prepared.is_on_clone()
        && nodes.iter().any(|node| node.steps().any(|step| step.kind == StepKind::Stop))
        && !nodes.iter().any(|node| states.get(node.node()).is_some_and(|state| state.may_be_down(node)))
}

fn question(prepared: &Prepared) -> String {
    let outage = match prepared.plan.nodes.iter().map(|node| node.expect.api_gap).max().unwrap_or_default() {
        Span::ZERO => "API stays up".to_owned(),
        gap => format!("API will be unavailable for about {gap}"),
    };
    match prepared.later.last() {
        None if prepared.plan.goal() == Goal::Reboot => {
            format!("A reboot cannot be rolled back. Continue? The {outage}.")
        }
        None => format!("Upgrade to {}? The {outage}.", prepared.plan.to),
        Some(to) => format!("Upgrade to {to} in {} hops? In each hop, the {outage}.", prepared.later.len() + 1),
    }
}

fn stopped_at(reached: &K3sVersion, error: Error) -> Error {
    Error { message: format!("K3s runs {reached} now, but the next hop cannot start: {}", error.message), ..error }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::story::{Story, facts};

    fn prepared(story: &Story) -> Prepared {
        Prepared::new(Plan::of_one(story.plan.clone()), facts("v1.35.4+k3s1", 3))
    }

    #[test]
    fn a_ladder_announces_an_outage_only_if_there_is_one() {
        let mut ladder = prepared(&Story::begin());
        ladder.later = vec!["v1.37.1+k3s1".parse().unwrap()];
        ladder.plan.nodes[0].expect.api_gap = Span::seconds(8);
        assert_eq!(
            question(&ladder),
            "Upgrade to v1.37.1+k3s1 in 2 hops? In each hop, the API will be unavailable for about 8s."
        );
        ladder.plan.nodes[0].expect.api_gap = Span::ZERO;
        assert_eq!(question(&ladder), "Upgrade to v1.37.1+k3s1 in 2 hops? In each hop, the API stays up.");
    }

    #[test]
    fn an_upgrade_that_cannot_begin_names_the_version_that_was_reached() {
        let error = stopped_at(&"v1.35.9+k3s1".parse().unwrap(), Error::refused("a finding").with_hint("fix it"));
        assert_eq!(error.message, "K3s runs v1.35.9+k3s1 now, but the next hop cannot start: a finding");
        assert_eq!((error.hints.as_slice(), error.exit()), (["fix it".to_owned()].as_slice(), Exit::No));
    }

    #[test]
    fn nobody_counts_down_while_k3s_is_down() {
        let temp = tempfile::tempdir().unwrap();
        let (context, mut story) = (Context::silent(temp.path()), Story::begin());
        assert!(stops_k3s(&context, &prepared(&story)));
        story.forward(StepKind::Keep);
        let run = context.state.run(&story.plan.id);
        let mut journal = run.create(&story.plan.to_yaml().unwrap(), &facts("v1.35.4+k3s1", 3)).unwrap();
        for record in &story.records {
            journal.append(record).unwrap();
        }
        assert!(!stops_k3s(&context, &prepared(&story)));
    }
}
