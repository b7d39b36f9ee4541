//! Finds out what the policy wants of the cluster now. This changes nothing, and costs two requests.

use belay_checks::{Candidate, Decision, Obstacle, Wanted};
use belay_facts::K3sVersion;
use belay_policy::{Approval, History, Memory, Outlook, Proposal, State, UpgradePolicy, enters_unknown_minor};
use belay_runner::vault::{CHANNELS, resolve_channel};
use belay_runner::{Clock, open_api};
use jiff::Timestamp;

use super::open_run::{outlook_of_unfinished, read_history};
use super::source::Source;
use crate::context::{Context, today};
use crate::defaults::read_defaults;
use crate::error::{CommandError, Kind};

/// What a look has found.
pub enum Found {
    /// There is nothing to do now, and this says why.
    Rest(Outlook),
    /// Only the time is not right yet. The release can be downloaded meanwhile.
    Later(Outlook, Box<Work>),
    /// The upgrade may start, or it needs a plan: for people to approve, or to see whether it is still refused.
    Work(Box<Work>),
}

/// An upgrade that the policy wants.
pub struct Work {
    pub release: K3sVersion,
    pub running: Vec<K3sVersion>,
    pub history: History,
    /// The options of `belay upgrade` for it.
    pub options: Vec<String>,
    pub needs_approval: bool,
    /// `None` while it must not start.
    pub go: Option<Go>,
}

/// The decision that an upgrade may start.
pub struct Go {
    pub at: Timestamp,
    pub until: Option<Timestamp>,
    pub approval: Option<Approval>,
}

/// Also returns the generation of the policy, if it is an object.
pub async fn look(context: &Context, memory: &mut Memory) -> (Found, Option<i64>) {
    let source = Source::read().await;
    let generation = source.as_ref().ok().and_then(Source::generation);
    let found = find(context, source, memory).await.unwrap_or_else(|error| {
        let state = if error.kind == Kind::Usage { State::Invalid } else { State::NoAnswer };
        Found::Rest(outlook_of_error(state, error))
    });
    (found, generation)
}

pub fn outlook_of_error(state: State, error: CommandError) -> Outlook {
    Outlook { next: error.hints, ..Outlook::new(state, error.message) }
}

async fn find(
    context: &Context,
    source: Result<Source, CommandError>,
    memory: &mut Memory,
) -> Result<Found, CommandError> {
    let history = read_history(context)?;
    if let Some(run) = history.unfinished() {
        return Ok(Found::Rest(outlook_of_unfinished(context, run)));
    }
    let policy = source?.valid_policy(context)?;
    // With a wrong file, the release would come from another place than the user has chosen.
    read_defaults()?;
    if Clock::of_this_machine().awaits_time_server() {
        return Err(CommandError::refused("this machine has just booted, and no time server has set its clock yet"));
    }
    let running = running_releases(&policy.without).await?;
    let release = wanted_release(context, &policy.wanted).await?;
    if let Some(oldest) = running.first().filter(|oldest| **oldest >= release) {
        (memory.proposal, memory.refusal) = (None, None);
        let newer = if *oldest > release { format!(", which is newer than {release}") } else { String::new() };
        let left_out = if policy.without.is_empty() {
            String::new()
        } else {
            format!("; left out: {}", policy.without.join(", "))
        };
        let says = format!("up to date: the cluster runs {oldest}{newer}{left_out}");
        return Ok(Found::Rest(Outlook::new(State::UpToDate, says).about(&release)));
    }
    if let Some(outlook) = outlook_if_went_back(&history, &release, &release, &running) {
        return Ok(Found::Rest(outlook.about(&release)));
    }
    let options = [vec![format!("--to={release}")], policy.upgrade_options(today())].concat();
    let needs_approval =
        policy.approval || enters_unknown_minor(&context.known()?.knowledge.releases, &running, &release);
    decide(context, &policy, Work { release, running, history, options, needs_approval, go: None }, memory)
}

fn decide(context: &Context, policy: &UpgradePolicy, work: Work, memory: &mut Memory) -> Result<Found, CommandError> {
    let (auto, now) = (context.state.auto(), Clock::of_this_machine().wall());
    let switch =
        auto.switch().map_err(|error| CommandError::usage(error).with_hint("write it again: belay auto enable"))?;
    memory.proposal.take_if(|it| {
        !work.needs_approval
            || it.options != work.options
            || it.running != work.running
            || !auto.plan_path(&it.id).exists()
    });
    memory.refusal.take_if(|refusal| refusal.options != work.options);
    let approval =
        auto.approval().filter(|approval| memory.proposal.as_ref().is_some_and(|it| it.digest == approval.plan));
    let candidate = Candidate {
        release: work.release.clone(),
        first_seen: memory.see(&policy.wanted, &work.release, now),
        paused_until: switch.paused_until,
        last_start: work.history.last_start(&work.release),
        lacks_approval: work.needs_approval && approval.is_none(),
    };
    let (obstacles, next) = match policy.schedule.may_start(&candidate, now) {
        Decision::Go { until } => {
            return Ok(Found::Work(Box::new(Work { go: Some(Go { at: now, until, approval }), ..work })));
        }
        Decision::Wait { obstacles, next } => (obstacles, next),
    };
    let waiting = Outlook::waiting(&policy.schedule, &obstacles, next).about(&work.release);
    if obstacles.iter().any(|obstacle| matches!(obstacle, Obstacle::Paused { .. })) {
        return Ok(Found::Rest(waiting));
    }
    if memory.refusal.is_some() {
        return Ok(Found::Work(Box::new(work)));
    }
    // Nobody approves at night, so people get the plan as soon as the release is old enough.
    if !candidate.lacks_approval || obstacles.iter().any(|obstacle| matches!(obstacle, Obstacle::TooYoung { .. })) {
        return Ok(Found::Later(with_failed_attempt(waiting, &work), Box::new(work)));
    }
    let Some(Proposal { id, to, .. }) = &memory.proposal else { return Ok(Found::Work(Box::new(work))) };
    let next = vec![
        format!("read the plan: belay plan show {}", auto.plan_path(id).display()),
        format!("read its risks: belay check --to {to}"),
        format!("approve it: belay approve {id}"),
    ];
    let mut says = waiting.says.clone();
    if !policy.approval {
        says +=
            &format!(". It needs an approval because Belay does not know what Kubernetes {} removes", to.minor_name());
    }
    Ok(Found::Rest(Outlook { state: State::NeedsApproval, says, run: Some(id.clone()), next, ..waiting }))
}

/// A run that failed before it stopped K3s gets another attempt. Until then the cluster must not look as if all were well.
fn with_failed_attempt(waiting: Outlook, work: &Work) -> Outlook {
    let Some((run, why)) = work.history.failed_attempt(&work.release) else { return waiting };
    let says = format!("run {} failed ({why}). Another attempt {}", run.id, waiting.says);
    let next = vec![format!("read more: belay report {}", run.id)];
    Outlook { state: State::Blocked, says, run: Some(run.id.clone()), next, ..waiting }
}

/// `release` is `target`, or a rung of the way there.
pub fn outlook_if_went_back(
    history: &History,
    release: &K3sVersion,
    target: &K3sVersion,
    running: &[K3sVersion],
) -> Option<Outlook> {
    let (run, given_up) = history.went_back(release, running)?;
    let outlook = if given_up == target { "so Belay waits for another release" } else { "and the way leads over it" };
    let says = format!("{given_up} went back (run {}), {outlook}", run.id);
    let next =
        vec![format!("read why: belay report {}", run.id), format!("to try it again: belay upgrade --to {given_up}")];
    Some(Outlook { run: Some(run.id.clone()), next, ..Outlook::new(State::WentBack, says) })
}

async fn running_releases(without: &[String]) -> Result<Vec<K3sVersion>, CommandError> {
    let unanswered = |why: String| {
        CommandError::refused(format!("the cluster does not say which release it runs: {why}"))
            .with_hint("on a server, type: belay check")
    };
    let (_link, api) = open_api("this node", None).await.map_err(unanswered)?;
    let running = api.running_releases(without).await.map_err(|error| unanswered(error.to_string()))?;
    if running.is_empty() { Err(unanswered("no node reports a version of K3s".to_owned())) } else { Ok(running) }
}

/// Unlike `--to`, this never falls back on Belay's own table: the channel may have withdrawn that release.
async fn wanted_release(context: &Context, wanted: &Wanted) -> Result<K3sVersion, CommandError> {
    match wanted {
        Wanted::Release(tag) => Ok(tag.clone()),
        Wanted::Patch(first) => Ok(context.known()?.knowledge.releases.newest_build(first)),
        Wanted::Channel(name) => {
            let server = std::env::var("BELAY_CHANNELS").unwrap_or_else(|_| CHANNELS.to_owned());
            resolve_channel(&server, name).await.map_err(|error| {
                CommandError::refused(error)
                    .with_hint("check the name of the channel, and BELAY_CHANNELS in /etc/default/belay")
            })
        }
    }
}
