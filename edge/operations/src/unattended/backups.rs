//! The backup step of a reconciliation. It stops nothing, so it ignores maintenance windows, freezes and pauses.

use std::path::Path;

use belay_facts::{BackupReason, ErrorCode, KnownBackup, Retention, choose_backups};
use belay_messages::{Level, Message, Topic, deliver_about};
use belay_node::Restorable;
use belay_policy::{BackupMemory, Memory, PolicyStatus, State, UpgradePolicy};
use belay_report_model::{count, date_and_time};
use belay_runner::{Clock, RunDir, open_api, publish_regression_count};
use belay_steps::ProveBackup;
use belay_system::share;
use jiff::SignedDuration;

use super::request::keys_by_settings;
use super::source::Source;
use crate::context::Context;
use crate::defaults::read_defaults;
use crate::error::Error;
use crate::exit::Exit;
use crate::operation::{carry_out, prepare};
use crate::plan_inputs::backup_place::ensure_mounted;
use crate::prune::clean_up;
use crate::readers::upload::upload_failure;
use crate::request::{Mode, Request};
use crate::runs::history::read_history;
use crate::runs::notify::{reachable_recipients, show_failures};
use crate::runs::since::{has_committed, nodes_of};

/// Takes the scheduled backup if it is due. Returns the policy, if it can be read.
pub async fn back_up_if_due(context: &Context, memory: &mut Memory) -> Result<Option<UpgradePolicy>, Error> {
    let Ok(policy) = Source::read().await.and_then(|source| source.valid_policy(context)) else { return Ok(None) };
    let clock = Clock::of_this_machine();
    let before = memory.backups.take();
    let Some(schedule) = policy.backups else { return Ok(Some(policy)) };
    let now = clock.wall();
    let mut state = BackupMemory {
        every: schedule.every,
        upload_failure: upload_failure(),
        ..before.unwrap_or(BackupMemory { since: now, ..BackupMemory::default() })
    };
    if let Some(plan) = state.attempt.and_then(|started_at| resumed_backup(context, started_at)) {
        state.last = state.attempt.take();
        if plan.backup_to == policy.backup_to {
            state.failure = None;
        }
    }
    // Check the share last, because accessing it may spin up its disk.
    let may_begin =
        state.is_due(now, true) && !clock.awaits_time_server() && !context.state.runs()?.iter().any(RunDir::is_held);
    let check_share = |to| {
        // A sleeping or unresponsive share must not delay the local backup. The copy step waits for it afterwards.
        let is_slow = state.is_due(now, false) && !share::answers_at_once(Path::new(to));
        if is_slow { Ok(to) } else { ensure_mounted(Path::new(to)).map(|()| to) }
    };
    let share = if may_begin { policy.backup_to.as_deref().map(check_share).transpose() } else { Ok(None) };
    if may_begin && state.is_due(now, share.is_ok()) {
        // Record the attempt first, so that a backup that crashes the machine is not repeated after every boot.
        state.attempt = Some(now);
        memory.backups = Some(state.clone());
        let _ = context.state.auto().keep_memory(memory);
        let backup_result = back_up(context, share.as_ref().ok().copied().flatten()).await;
        if backup_result.is_ok() {
            state.last = Some(now);
            state.attempt = None;
        } else if has_verified_backup(context, now) {
            state.last = Some(now);
        }
        state.failure = match backup_result.and(share) {
            Err(error) if error.exit() == Exit::Left => return Err(error),
            result => {
                result.err().map(|error| error.hints.iter().fold(error.message, |all, hint| format!("{all}; {hint}")))
            }
        };
    }
    memory.backups = Some(state);
    Ok(Some(policy))
}

/// The plan of the attempt that started at `started_at`, if a later reconciliation completed it successfully.
fn resumed_backup(context: &Context, started_at: jiff::Timestamp) -> Option<belay_plan::NodePlan> {
    let run = context.state.runs().ok()?.into_iter().rfind(RunDir::is_regular_backup)?;
    let plan = run.first_node_plan().ok()?;
    let is_completed = has_committed(&run) && run.replayed().is_ok_and(|(_, ended)| ended >= Some(started_at));
    is_completed.then_some(plan)
}

/// Whether the attempt that started at `started_at` left a verified backup on the node, although copying it failed.
fn has_verified_backup(context: &Context, started_at: jiff::Timestamp) -> bool {
    let run = context.state.runs().ok().and_then(|runs| runs.into_iter().rfind(RunDir::is_regular_backup));
    run.and_then(|run| run.replayed().ok()).is_some_and(|(states, ended)| {
        ended >= Some(started_at)
            && states.iter().any(|(node, state)| matches!(state.proof::<ProveBackup>(node), Ok(Some(_))))
    })
}

async fn back_up(context: &Context, to: Option<&str>) -> Result<(), Error> {
    // With an invalid defaults file, the copy might not be encrypted.
    read_defaults()?;
    let encrypt_to = keys_by_settings(&|name| std::env::var(name).ok());
    let request = Request::Backup {
        boots: false,
        reason: Some(BackupReason::Regular),
        backup_to: to.map(Into::into),
        encrypt_to,
    };
    let ended = carry_out(context, prepare(context, &request, Mode::Yes).await?).await?;
    // The node's metrics describe its last run, and this backup must not clear the alert about an upgrade.
    if let Ok(plan) = context.state.find(None).and_then(|run| run.plan()) {
        let local_nodes: Vec<_> =
            nodes_of(context, &plan).into_iter().filter(|node| node.destination.is_none()).collect();
        publish_regression_count(&plan.id, &local_nodes, None).await;
    }
    if ended.exit == Exit::Done {
        return Ok(());
    }
    let why = ended.report.map(|report| {
        format!(
            "run {}: {}",
            report.run,
            report.nodes.into_iter().find_map(|node| node.turn).map_or(report.verdict, |turn| turn.why)
        )
    });
    Err(Error::refused(ErrorCode::BackupFailed, why.unwrap_or_else(|| "the backup run produced no report".to_owned())))
}

/// Sends one notification when scheduled backups fail or are overdue, and one when they recover.
pub async fn notify_of_backups(context: &Context, memory: &mut Memory) {
    let trouble = memory.backups.as_ref().and_then(|it| it.trouble(Clock::of_this_machine().wall()));
    // On a full disk, every reconciliation would repeat this notification. The reconciliation reports the full disk itself.
    let should_notify = memory.backups.as_ref().is_some_and(|it| it.is_told != trouble.is_some())
        && context.state.auto().keep_memory(memory).is_ok();
    if !should_notify {
        return;
    }
    let Some(state) = memory.backups.as_mut() else { return };
    let host = belay_journal::this_process().host;
    let message = Message {
        event: "backup",
        run: String::new(),
        state: if trouble.is_some() { "failing" } else { "working" }.to_owned(),
        code: trouble.is_some().then_some(ErrorCode::BackupFailed),
        text: match &trouble {
            Some(trouble) => format!("Backups are failing on {host}: {trouble}"),
            None => format!("Backups recovered on {host}: the scheduled backup works again"),
        },
        next: trouble.iter().map(|_| "belay status".to_owned()).collect(),
        level: if trouble.is_some() { Level::Bad } else { Level::Good },
    };
    let deliveries =
        deliver_about(context.state.path(), Topic::RegularBackup, &reachable_recipients().0, &message).await;
    show_failures(&deliveries);
    state.is_told = trouble.is_some() && deliveries.iter().any(|delivery| delivery.error.is_none());
}

/// Cleans up after each run, and once a day to remove binaries that containers no longer need. A failure blocks nothing.
pub async fn clean_up_if_due(context: &Context, policy: &UpgradePolicy, memory: &mut Memory) {
    let (now, last) = (Clock::of_this_machine().wall(), context.state.runs().unwrap_or_default().pop());
    let Some(last) = last.filter(|run| matches!(run.end(), Ok(Some(_)))).map(|run| run.id()) else { return };
    if memory
        .cleaned
        .as_ref()
        .is_some_and(|(at, run)| *run == last && now.duration_since(*at).abs() < SignedDuration::from_hours(25))
    {
        return;
    }
    if !read_history(context).is_ok_and(|history| history.unfinished().is_none()) {
        return;
    }
    memory.cleaned = Some((now, last));
    match clean_up(context, policy.retention()).await {
        Ok(0) => {}
        Ok(removed) => {
            log::info!("removed {} left over from old runs, as `belay prune` does", count(removed, "item", "items"))
        }
        Err(error) => log::warn!("Belay could not clean up: {}", error.message),
    }
}

/// What `belay prune` keeps. `None` if only the node can know, because another machine may have the policy.
pub async fn retention_here(context: &Context) -> Option<Retention> {
    if context.node().is_some() || !context.state.auto().are_scheduled_runs_enabled() {
        return None;
    }
    Some(
        Source::read()
            .await
            .and_then(|source| source.valid_policy(context))
            .map_or(Retention::All, |policy| policy.retention()),
    )
}

/// After `belay auto disable`, resets this node's retention from the policy. If that fails, the node merely keeps more files.
pub async fn forget_retention() {
    if let Ok(mut link) = crate::logins::link::open_link(None).await {
        let _ = link.prune(Some(Retention::Least), Vec::new()).await;
    }
}

/// How the backups on this server relate to the running cluster.
pub struct BackupState {
    pub last_good: Option<KnownBackup>,
    /// Whether that backup is of a different cluster than the running one.
    pub is_of_earlier_cluster: Result<bool, Error>,
}

pub async fn read_backup_state() -> BackupState {
    let running_cluster_id = async { Ok::<_, Error>(open_api("this node", None).await?.1.cluster_id().await?) }.await;
    let copies = async { crate::logins::link::open_link(None).await?.restorables().await }.await;
    let backups = match copies {
        Ok(copies) => Restorable::backups_among(&copies),
        Err(error) => return BackupState { last_good: None, is_of_earlier_cluster: Err(error.into()) },
    };
    let choice = choose_backups(&backups, Retention::All);
    let earlier = choice.of_earlier_cluster(running_cluster_id.as_deref().unwrap_or_default());
    BackupState {
        last_good: earlier.or(choice.good.first().copied()).cloned(),
        is_of_earlier_cluster: if earlier.is_some() { Ok(true) } else { running_cluster_id.map(|_| false) },
    }
}

pub fn status_of_another_cluster(earlier: &KnownBackup) -> PolicyStatus {
    let (run, at) = (&earlier.run, date_and_time(earlier.taken_at));
    let says = format!(
        "K3s is running a different cluster than before, so data may have been lost. The last backup of the previous \
         cluster is {run}, taken {at}"
    );
    let next = vec![
        format!("restore it: belay restore {run}"),
        "if you reinstalled K3s on purpose: belay backup --new-cluster".to_owned(),
    ];
    PolicyStatus { run: Some(run.clone()), next, ..PolicyStatus::new(State::Blocked, says) }
}
