//! Decides what the policy requires of the cluster now.

use belay_checks::{Candidate, Obstacle, Releases};
use belay_facts::{ErrorCode, K3sVersion};
use jiff::Timestamp;
use jiff::tz::TimeZone;

use crate::{Approval, ChannelFile, History, Memory, PolicyStatus, State, Switch, UpgradePolicy, enters_unknown_minor};

/// The input for the decision of a reconciliation when there is no unfinished run.
#[derive(Clone, Debug)]
pub struct Situation {
    pub policy: UpgradePolicy,
    pub switch: Switch,
    pub approval: Option<Approval>,
    pub history: History,
    /// The release that the policy names.
    pub release: K3sVersion,
    /// The channel file that names it, if the policy follows one.
    pub channel: Option<ChannelFile>,
    /// The releases of the nodes, the oldest first.
    pub running: Vec<K3sVersion>,
    /// The path of the plan that is waiting for approval, if that file exists.
    pub proposed_plan: Option<String>,
    pub now: Timestamp,
}

#[derive(Clone, Debug)]
pub enum Decision {
    /// There is nothing to do now. The status explains why.
    Rest(PolicyStatus),
    /// The upgrade is only waiting for its start time. The release can be downloaded in the meantime.
    Later(PolicyStatus, Box<Work>),
    /// The upgrade may start, or it needs a plan, either for approval or to check whether it is still refused.
    Work(Box<Work>),
}

/// An upgrade that the policy wants.
#[derive(Clone, Debug)]
pub struct Work {
    pub situation: Situation,
    /// The equivalent options of `belay upgrade`.
    pub options: Vec<String>,
    pub needs_approval: bool,
    /// `None` while it must not start.
    pub permission: Option<Permission>,
}

/// The decision that an upgrade may start.
#[derive(Clone, Debug)]
pub struct Permission {
    pub at: Timestamp,
    pub until: Option<Timestamp>,
    pub approval: Option<Approval>,
}

/// Makes the decision, and updates `memory`.
pub fn decide(situation: Situation, releases: &Releases, memory: &mut Memory) -> Decision {
    let Situation { policy, switch, approval, history, release, running, proposed_plan, now, .. } = situation.clone();
    let Some(wanted) = &policy.wanted else {
        memory.proposal = None;
        memory.refusal = None;
        return Decision::Rest(PolicyStatus::new(
            State::UpToDate,
            "the policy specifies only backups, no upgrades".to_owned(),
        ));
    };
    if let Some(oldest) = running.first().filter(|oldest| **oldest >= release) {
        memory.proposal = None;
        memory.refusal = None;
        let newer = if *oldest > release { format!(", which is newer than {release}") } else { String::new() };
        let left_out = if policy.without.is_empty() { "" } else { "; excluded: " };
        let says = format!("up to date: the cluster runs {oldest}{newer}{left_out}{}", policy.without.join(", "));
        return Decision::Rest(PolicyStatus::new(State::UpToDate, says).about(&release));
    }
    if let Some(status) = situation.rolled_back_status(&release) {
        return Decision::Rest(status);
    }
    if let Some((run, regression)) = history.worse_since_upgrade() {
        let id = &run.id;
        let says =
            format!("{release} is on hold, because a follow-up of run {} found a regression: {regression}", run.id);
        let next = vec![
            format!("see the regressions: belay check --since {id}"),
            format!("accept it: belay auto approve {id}"),
        ];
        return Decision::Rest(PolicyStatus {
            run: Some(id.clone()),
            next,
            ..PolicyStatus::new(State::Blocked, says).about(&release).with_code(ErrorCode::Regression)
        });
    }
    let options =
        [vec![format!("--to={release}")], policy.upgrade_options(now.to_zoned(TimeZone::UTC).date())].concat();
    let needs_approval = policy.approval || enters_unknown_minor(releases, &running, &release);
    // Forget a proposed plan or a refusal that no longer matches the policy or the cluster.
    memory
        .proposal
        .take_if(|it| !needs_approval || it.options != options || it.running != running || proposed_plan.is_none());
    memory.refusal.take_if(|refusal| refusal.options != options);
    let approval = approval.filter(|approval| memory.proposal.as_ref().is_some_and(|it| it.digest == approval.plan));
    let candidate = Candidate {
        release: release.clone(),
        first_seen: memory.see(wanted, &release, now),
        paused_until: switch.paused_until,
        last_start: history.last_start(&release),
        lacks_approval: needs_approval && approval.is_none(),
    };
    let work = |permission| Box::new(Work { situation, options, needs_approval, permission });
    let (obstacles, next) = match policy.schedule.may_start(&candidate, now) {
        belay_checks::Decision::Go { until } => {
            return Decision::Work(work(Some(Permission { at: now, until, approval })));
        }
        belay_checks::Decision::Wait { obstacles, next } => (obstacles, next),
    };
    let waiting = PolicyStatus::waiting(&policy.schedule, &obstacles, next).about(&release);
    if obstacles.iter().any(|obstacle| matches!(obstacle, Obstacle::Paused { .. })) {
        return Decision::Rest(waiting);
    }
    if memory.refusal.is_some() {
        return Decision::Work(work(None));
    }
    // Wait, unless a plan needs approval: that plan is proposed before the maintenance window, so that it can be approved by day.
    if !candidate.lacks_approval || obstacles.iter().any(|obstacle| matches!(obstacle, Obstacle::TooYoung { .. })) {
        return Decision::Later(with_failed_attempt(waiting, &history, &release), work(None));
    }
    let Some((proposal, file)) = memory.proposal.as_ref().zip(proposed_plan) else { return Decision::Work(work(None)) };
    let id = &proposal.id;
    let to = &proposal.to;
    let mut says = waiting.says.clone();
    let next = vec![
        format!("review the plan: belay plan show {file}"),
        format!("review its risks: belay check --to {to}"),
        format!("approve it: belay auto approve {id}"),
    ];
    if !policy.approval {
        says += &format!(". It needs approval because Belay does not know what Kubernetes {} removes", to.minor_name());
    }
    Decision::Rest(PolicyStatus { state: State::NeedsApproval, says, run: Some(id.clone()), next, ..waiting })
}

/// A run that failed before it stopped K3s is retried. Until then, the status must not suggest that everything is fine.
fn with_failed_attempt(waiting: PolicyStatus, history: &History, release: &K3sVersion) -> PolicyStatus {
    let Some((run, why)) = history.failed_attempt(release) else { return waiting };
    let says = format!("run {} failed ({why}). The retry is {}", run.id, waiting.says);
    let next = vec![format!("see the details: belay report {}", run.id)];
    PolicyStatus { state: State::Blocked, code: run.code, says, run: Some(run.id.clone()), next, ..waiting }
}

impl Situation {
    /// The status to report if an earlier upgrade to `hop` was rolled back.
    /// `hop` is the target release of the policy, or a release on the upgrade path to it.
    fn rolled_back_status(&self, hop: &K3sVersion) -> Option<PolicyStatus> {
        let (run, rolled_back) = self.history.went_back(hop, &self.running)?;
        let consequence = if *rolled_back == self.release {
            "so Belay is waiting for another release"
        } else {
            "and the upgrade path includes it"
        };
        let status = PolicyStatus::new(
            State::WentBack,
            format!("{rolled_back} was rolled back (run {}), {consequence}", run.id),
        );
        let next =
            vec![format!("see why: belay report {}", run.id), format!("to retry: belay upgrade --to {rolled_back}")];
        Some(PolicyStatus {
            code: run.code.or(status.code),
            run: Some(run.id.clone()),
            next,
            ..status.about(&self.release)
        })
    }
}

impl Work {
    /// Why the policy does not upgrade to this hop next, even though a user could do so manually.
    #[must_use]
    pub fn refuse_hop(&self, hop: &K3sVersion, releases: &Releases) -> Option<PolicyStatus> {
        // Only an accepted risk lets the next hop skip a minor.
        let is_new = self.situation.running.iter().all(|running| running.minor < hop.minor);
        let skips_to_unknown_minor = is_new && releases.is_later_minor(hop.minor) && !self.needs_approval;
        let why = "a policy never skips a minor version to reach one that is unknown to Belay";
        let next = vec!["set the policy to the next minor version first".to_owned()];
        self.situation.rolled_back_status(hop).or_else(|| skips_to_unknown_minor.then(|| self.blocked(why, next)))
    }

    #[must_use]
    pub fn blocked(&self, why: &str, next: Vec<String>) -> PolicyStatus {
        let says = format!("the upgrade to {} cannot start: {why}", self.situation.release);
        PolicyStatus { next, ..PolicyStatus::new(State::Blocked, says).about(&self.situation.release) }
    }

    /// The status while facts are missing. Nothing is known to be wrong, so users are notified only if it persists.
    #[must_use]
    pub fn waits_for_facts(&self, next: Vec<String>) -> PolicyStatus {
        let says = format!(
            "the upgrade to {} is waiting: some facts could not be read, and the next reconciliation will retry",
            self.situation.release
        );
        PolicyStatus { next, ..PolicyStatus::new(State::NoAnswer, says).about(&self.situation.release) }
    }
}

impl Decision {
    /// The status of the policy if no further action is taken.
    #[must_use]
    pub fn status(self, memory: &Memory) -> PolicyStatus {
        let work = match (self, &memory.refusal) {
            (Self::Rest(status) | Self::Later(status, _), _) => return status,
            (Self::Work(_), Some(refusal)) => return refusal.status.clone(),
            (Self::Work(work), None) => work,
        };
        let release = &work.situation.release;
        let says = match work.permission {
            Some(_) => format!("the upgrade to {release} is due and starts at the next reconciliation"),
            None => format!("the next reconciliation creates a plan for {release}, for you to approve"),
        };
        PolicyStatus {
            next_start: work.permission.as_ref().map(|it| it.at),
            ..PolicyStatus::new(State::Due, says).about(release)
        }
    }
}
