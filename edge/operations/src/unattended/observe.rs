//! Determines what the policy currently requires of the cluster. This changes nothing, and takes only a few requests.

use belay_checks::Wanted;
use belay_facts::{ErrorCode, K3sVersion, KnownBackup};
use belay_node::SignedApproval;
use belay_policy::{Approval, ChannelFile, Decision, Memory, PolicyStatus, Situation, State, decide};
use belay_releases::{CHANNELS, ChannelFileError, read_channel_file, resolve_channel};
use belay_runner::{Clock, open_api};

use super::backups::{BackupState, read_backup_state, status_of_another_cluster};
use super::open_run::status_of_unfinished;
use super::source::Source;
use crate::context::{Context, today};
use crate::defaults::read_defaults;
use crate::error::{Error, Kind};
use crate::plan_inputs::target::stale_channel;
use crate::runs::history::read_history;

pub struct Observation {
    pub decision: Decision,
    /// The generation of the policy, if it is an object.
    pub generation: Option<i64>,
    /// `None` if an unfinished run blocks the policy, or something does not respond.
    pub situation: Option<Situation>,
    /// When the last good backup on this server was taken.
    pub backed_up: Option<jiff::Timestamp>,
}

impl Observation {
    /// The status of the cluster if no further action is taken.
    pub fn status(self, memory: &Memory) -> PolicyStatus {
        memory.with_failed_reboot(self.decision.status(memory), self.situation.as_ref())
    }
}

/// Reads the policy and the state of the cluster, and decides what is due. An error becomes the status of the decision.
pub async fn observe(context: &Context, memory: &mut Memory) -> Observation {
    let source = Source::read().await;
    let generation = source.as_ref().ok().and_then(Source::generation);
    let BackupState { last_good, is_of_earlier_cluster } = Box::pin(read_backup_state()).await;
    let other_cluster_backup = is_of_earlier_cluster.map(|is_earlier| last_good.as_ref().filter(|_| is_earlier));
    let (decision, situation) =
        read_and_decide(context, source, other_cluster_backup, memory).await.unwrap_or_else(|error| {
            let state = if error.kind == Kind::Usage { State::Invalid } else { State::NoAnswer };
            (Decision::Rest(status_of_error(state, error)), None)
        });
    Observation { decision, generation, situation, backed_up: last_good.map(|backup| backup.taken_at) }
}

pub fn status_of_error(state: State, error: Error) -> PolicyStatus {
    PolicyStatus { next: error.hints, ..PolicyStatus::new(state, error.message).with_code(error.code) }
}

/// `other_cluster_backup` is the last good backup, if it is of another cluster than the running one.
async fn read_and_decide(
    context: &Context,
    source: Result<Source, Error>,
    other_cluster_backup: Result<Option<&KnownBackup>, Error>,
    memory: &mut Memory,
) -> Result<(Decision, Option<Situation>), Error> {
    let history = read_history(context)?;
    if let Some(run) = history.unfinished() {
        return Ok((Decision::Rest(status_of_unfinished(context, run)), None));
    }
    // A policy that is stored as an object is lost with its cluster, so check this before the policy.
    if let Ok(Some(other_cluster_backup)) = other_cluster_backup {
        return Ok((Decision::Rest(status_of_another_cluster(other_cluster_backup)), None));
    }
    let mut policy = source?.valid_policy(context)?;
    let has_approvers = std::path::Path::new(belay_node::APPROVERS).exists();
    policy.approval |= has_approvers;
    if has_approvers && policy.rehearse {
        let why = "the policy cannot rehearse on a server with approvers, because a rehearsal needs its own approval";
        return Err(Error::usage(why).with_hint(
            "remove `rehearse`, and rehearse manually before you approve: belay rehearse RELEASE --approval FILE",
        ));
    }
    // With an invalid defaults file, the release could come from a source that the user did not choose.
    read_defaults()?;
    if Clock::of_this_machine().awaits_time_server() {
        return Err(Error::refused(
            ErrorCode::Busy,
            "this machine has just booted, and its clock is not synchronised yet",
        ));
    }
    let running = running_releases(&policy.without).await?;
    let auto = context.state.auto();
    other_cluster_backup.map_err(|error| {
        Error::refused(
            error.code,
            format!("Belay could not verify that the running cluster is the one that was backed up: {}", error.message),
        )
    })?;
    let proposed_plan =
        memory.proposal.as_ref().map(|proposal| auto.plan_path(&proposal.id)).filter(|file| file.exists());
    let channel = match policy.follows_file() {
        true => Some(read_followed_channel_file().await?),
        false => None,
    };
    let release = match channel.as_ref().zip(running.first()) {
        // A channel file without releases requests no upgrade.
        Some((channel, oldest)) => channel.release_for(oldest).unwrap_or(oldest).clone(),
        None => match &policy.wanted {
            Some(wanted) => wanted_release(context, wanted).await?,
            None => running
                .first()
                .cloned()
                .ok_or_else(|| Error::refused(ErrorCode::FactsMissing, "no node reports a K3s version"))?,
        },
    };
    let situation = Situation {
        release,
        channel,
        switch: auto.switch().map_err(|error| Error::usage(error).with_hint("write it again: belay auto enable"))?,
        approval: auto.approval().filter(|approval| !is_expired_or_used(context, approval)),
        proposed_plan: proposed_plan.map(|file| file.display().to_string()),
        now: Clock::of_this_machine().wall(),
        policy,
        history,
        running,
    };
    Ok((decide(situation.clone(), &context.known()?.knowledge.releases, memory), Some(situation)))
}

/// A signed approval expires, and is valid for one run. Users must learn that a new one is needed before the window opens.
fn is_expired_or_used(context: &Context, approval: &Approval) -> bool {
    let Some(signed) = approval.signed.as_deref() else { return false };
    let has_expired = !SignedApproval::read(signed).is_ok_and(|it| it.terms.until > Clock::of_this_machine().wall());
    let of_last_run = context.state.find(None).ok().and_then(|run| run.allowance().ok()??.approval);
    has_expired || of_last_run.as_ref() == Some(approval)
}

/// A missing or damaged file is reported immediately, like an invalid policy. An unresponsive server is tolerated for some hours.
async fn read_followed_channel_file() -> Result<ChannelFile, Error> {
    let hint = "check BELAY_CHANNEL_FILE in /etc/default/belay, and the job that delivers the file";
    let location = std::env::var("BELAY_CHANNEL_FILE")
        .map_err(|_| Error::usage("`channel: file` needs the location of the channel file").with_hint(hint))?;
    read_channel_file(&location).await.map_err(|error| match error {
        ChannelFileError::Unanswered(_) => Error::refused(ErrorCode::DownloadFailed, error).with_hint(hint),
        ChannelFileError::Wrong(_) => Error::usage(error).with_hint(hint),
    })
}

pub async fn running_releases(without: &[String]) -> Result<Vec<K3sVersion>, Error> {
    let unanswered = |code: ErrorCode, why: &dyn std::fmt::Display| {
        Error::refused(code, format!("could not determine the K3s version of the cluster: {why}"))
            .with_hint("on a server, run: belay check")
    };
    let (_link, api) = open_api("this node", None).await.map_err(|error| unanswered(error.code(), &error))?;
    let running = api.running_releases(without).await.map_err(|error| unanswered(error.code(), &error))?;
    if running.is_empty() {
        Err(unanswered(ErrorCode::FactsMissing, &"no node reports a K3s version"))
    } else {
        Ok(running)
    }
}

/// Unlike `--to`, this never falls back on Belay's own table: the channel may have withdrawn that release.
async fn wanted_release(context: &Context, wanted: &Wanted) -> Result<K3sVersion, Error> {
    match wanted {
        Wanted::Release(tag) => Ok(tag.clone()),
        Wanted::Patch(first) => Ok(context.known()?.knowledge.releases.newest_build(first)),
        Wanted::Channel(name) => {
            let server = std::env::var("BELAY_CHANNELS").unwrap_or_else(|_| CHANNELS.to_owned());
            let tag = resolve_channel(&server, name).await.map_err(|error| {
                Error::refused(error.code(), error)
                    .with_hint("check the name of the channel, and BELAY_CHANNELS in /etc/default/belay")
            })?;
            stale_channel(name, &tag, &context.known()?.knowledge, today())
                .iter()
                .for_each(|warning| log::warn!("{warning}"));
            Ok(tag)
        }
    }
}
