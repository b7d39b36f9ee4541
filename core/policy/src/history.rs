//! What earlier runs imply for the next upgrade. The history is derived from their journals, so it survives a power failure.

use std::collections::BTreeMap;

use belay_engine::{
    ClusterEnd, EndState, FaultKind, FollowUps, NodeStates, OpenKind, Regression, RollbackCause, RunState, cluster_end,
    code_of_run,
};
use belay_facts::{BackupReason, Digest, ErrorCode, K3sVersion, Since, UnhealthyObject};
use belay_plan::{Goal, Plan, Reached};
use belay_steps::{Soak, legacy};
use jiff::Timestamp;

use crate::{Allowance, Switch};

/// A run of this cluster, regardless of who started it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PastRun {
    pub id: String,
    pub goal: Goal,
    /// The newest release that one of its nodes had before.
    pub from: K3sVersion,
    pub to: K3sVersion,
    pub end: Option<ClusterEnd>,
    /// Whether any node needs manual intervention, even if the run is still unfinished on another node.
    pub needs_human: bool,
    /// The release that a node rolled back from in this run.
    pub gave_up: Option<K3sVersion>,
    /// Which step has failed and why, if one has.
    pub failure: Option<String>,
    /// Why the run did not reach its goal.
    pub code: Option<ErrorCode>,
    pub allowance: Option<Allowance>,
    /// The digest of the binary that the run installed on its nodes, by architecture.
    pub binaries: BTreeMap<String, Digest>,
    /// Whether the run is a scheduled backup of the policy.
    pub is_regular: bool,
    /// Whether all of K3s' add-ons were rolled out when the run finished its last server. `None` if the run did not check.
    pub has_add_ons: Option<bool>,
    /// The APIServices and GitOps objects that it has left unhealthy, in the form of a follow-up's finding.
    pub left_unhealthy: Option<String>,
    /// The objects that the run left unhealthy after their owners changed them.
    pub left_changed: Vec<UnhealthyObject>,
    pub aftermath: Aftermath,
}

/// What has happened since a run.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Aftermath {
    /// The time of its last record.
    pub ended: Option<Timestamp>,
    pub follow_ups: FollowUps,
    /// The findings of its follow-ups that somebody has accepted.
    pub accepted: Vec<String>,
    /// The IDs of those findings, unless an earlier version stored them.
    pub accepted_ids: Vec<String>,
}

impl Aftermath {
    /// What identifies the accepted regressions: their IDs, or their texts if an earlier version stored no IDs.
    #[must_use]
    pub fn accepted_regressions(&self) -> &[String] {
        if self.accepted_ids.is_empty() { &self.accepted } else { &self.accepted_ids }
    }

    fn is_accepted(&self, found: Regression<'_>) -> bool {
        self.accepted_regressions().iter().any(|accepted| legacy::is_same_regression(accepted, found.id, found.says))
    }
}

impl PastRun {
    #[must_use]
    pub fn new(plan: &Plan, states: &NodeStates, allowance: Option<Allowance>, aftermath: Aftermath) -> Option<Self> {
        let goal = plan.nodes.first()?.goal;
        let end = cluster_end(states);
        let gave_up = match goal {
            Goal::Upgrade => states.values().any(rules_out_retry).then(|| plan.to.clone()),
            Goal::Restore => plan.nodes.iter().filter(|node| node.from > node.to).map(|node| node.from.clone()).max(),
            Goal::Backup | Goal::Rehearse | Goal::Drill | Goal::Reboot => None,
        };
        let needs_human = states.values().any(|node| node.end() == Some(EndState::NeedsHuman));
        let mut causes = states.values().filter_map(RunState::rollback_decision).map(|(_, cause)| cause);
        let failure = causes.find(|it| it.step.is_some() && !it.code.is_halt()).map(|it| it.why.clone());
        let with_states = || plan.nodes.iter().filter_map(|node| Some((node, states.get(node.node())?)));
        let committed = with_states().filter(|(_, state)| state.end() == Some(EndState::Committed));
        let binaries = committed.flat_map(|(node, _)| &node.artifacts).map(|it| (it.arch.clone(), it.sha256)).collect();
        let is_regular = plan.nodes.iter().any(|node| node.reason == Some(BackupReason::Regular));
        // The soak of the last node that has a result shows the state in which the run left the cluster.
        let in_order = plan.order.iter().flat_map(|group| &group.nodes);
        let has_add_ons = in_order.clone().rev().find_map(|node| match states.get(node)?.proof::<Soak>(node) {
            Ok(proof) => Some(proof?.impact.left_open?.iter().all(|it| it.what != OpenKind::AddOn)),
            // An unreadable result does not count as success.
            Err(_) => Some(false),
        });
        let changed =
            in_order.clone().rev().find_map(|node| states.get(node)?.proof::<Soak>(node).ok()??.impact.changed);
        let left_open = in_order.rev().find_map(|node| states.get(node)?.proof::<Soak>(node).ok()??.impact.left_open);
        let objects: Vec<String> =
            left_open.into_iter().flatten().filter(|it| it.what == OpenKind::Object).map(|it| it.says).collect();
        let left_unhealthy =
            (!objects.is_empty()).then(|| format!("{} ({})", Since::UNHEALTHY_OBJECTS, objects.join(", ")));
        Some(Self {
            id: plan.id.clone(),
            goal,
            from: plan.nodes.iter().map(|node| &node.from).max()?.clone(),
            to: plan.to.clone(),
            end,
            needs_human,
            gave_up,
            failure,
            code: code_of_run(states.values().map(|node| (node.end(), node.rollback_code()))),
            allowance,
            binaries,
            is_regular,
            has_add_ons,
            left_unhealthy,
            left_changed: changed.unwrap_or_default(),
            aftermath,
        })
    }

    /// The regressions that follow-ups have found and nobody has accepted. An acceptance covers all findings of the same rule, because
    /// their details change over time.
    pub fn regressions(&self) -> impl Iterator<Item = Regression<'_>> {
        let follow_ups = &self.aftermath.follow_ups.done;
        // A follow-up compares the same objects again.
        let left_unhealthy = if follow_ups.is_empty() { self.left_unhealthy.as_deref() } else { None };
        let at_end = left_unhealthy.map(|says| Regression { id: Since::UNHEALTHY_OBJECTS_RULE, says });
        let found = at_end.into_iter().chain(follow_ups.iter().flat_map(|done| done.regressions()));
        // Earlier versions stored new errors in the log as a regression, but they are only informational.
        found.filter(|found| found.id != Since::NEW_ERRORS_RULE && !self.aftermath.is_accepted(*found))
    }

    /// The descriptions of those regressions.
    pub fn worse(&self) -> impl Iterator<Item = &str> {
        self.regressions().map(|found| found.says)
    }

    /// The names of the objects that were unhealthy at the last check after their owners changed them, except accepted ones. They delay
    /// the publication of the release, but not an upgrade of this cluster.
    pub fn changed(&self) -> impl Iterator<Item = &str> {
        self.last_changed().iter().filter(|it| !self.aftermath.accepted.contains(&it.name)).map(|it| it.name.as_str())
    }

    /// The same objects with their details, including the accepted ones.
    #[must_use]
    pub fn last_changed(&self) -> &[UnhealthyObject] {
        self.aftermath.follow_ups.done.last().map_or(&self.left_changed, |done| &done.changed)
    }

    /// Whether the run left a different K3s binary on any node.
    pub(crate) fn has_changed_k3s(&self) -> bool {
        !self.binaries.is_empty()
    }

    /// Whether a reconciliation may finish this run. A restore discards data, so it is left to the user who started it. So is any run
    /// that a user started, if the policy is paused or its switch is unreadable.
    #[must_use]
    pub fn may_be_resumed_by_policy(&self, switch: Option<&Switch>, now: Timestamp) -> bool {
        let is_active = switch.is_some_and(|switch| switch.paused_until.is_none_or(|until| until <= now));
        !self.needs_human && self.goal != Goal::Restore && (self.allowance.is_some() || self.is_regular || is_active)
    }

    pub(crate) fn has_committed(&self) -> bool {
        self.end == Some(ClusterEnd::Whole(EndState::Committed))
    }
}

/// Whether the run on this node prevents the policy from trying the release again.
/// A release is retried only if it never started, and no step failed while K3s was down.
fn rules_out_retry(node: &RunState) -> bool {
    let release_failed = node.rollback_decision().is_some_and(|(reached, cause)| match reached {
        Reached::Prepared => false,
        Reached::Stopped => cause.step.is_some() && !is_refused_stop(cause),
        Reached::Started | Reached::SwappedBack => true,
    });
    release_failed || node.end() == Some(EndState::Abandoned)
}

/// Whether the stop was refused, for example because another server was down. K3s was not touched in that case.
fn is_refused_stop(cause: &RollbackCause) -> bool {
    cause.step.as_ref().is_some_and(|step| step.ends_with(".stop"))
        && cause.fault.as_ref().is_some_and(|fault| fault.kind == FaultKind::Refused)
}

/// The runs of a cluster, the oldest first.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct History(pub Vec<PastRun>);

impl History {
    /// The run that prevents any other run from starting.
    #[must_use]
    pub fn unfinished(&self) -> Option<&PastRun> {
        // A later commit shows that the nodes were unlocked again, even if that was done from another machine.
        let mut since_commit = self.0.iter().rev().take_while(|run| !run.has_committed());
        since_commit.find(|run| run.end.is_none() || run.needs_human)
    }

    /// Finds the run in which this release, or a hop on its upgrade path, was rolled back. Returns the run and the release that was
    /// rolled back. `running` contains the version of each node.
    #[must_use]
    pub fn went_back(&self, release: &K3sVersion, running: &[K3sVersion]) -> Option<(&PastRun, &K3sVersion)> {
        self.0.iter().rev().find_map(|run| {
            // A user may have rolled back manually, or from another machine.
            let is_undone =
                run.goal == Goal::Upgrade && run.has_committed() && running.iter().all(|version| *version < run.to);
            let rolled_back = run.gave_up.as_ref().or(is_undone.then_some(&run.to))?;
            let is_on_upgrade_path =
                rolled_back == release || run.allowance.as_ref().is_some_and(|it| it.target == *release);
            (is_on_upgrade_path && running.iter().any(|version| version < rolled_back)).then_some((run, rolled_back))
        })
    }

    /// Returns a run that installed the current release and a regression that its follow-ups have found, if there is one.
    #[must_use]
    pub fn worse_since_upgrade(&self) -> Option<(&PastRun, &str)> {
        let is_manual_rollback =
            |run: &PastRun| run.goal == Goal::Restore && run.gave_up.is_some() && run.has_committed();
        let upgrades =
            || self.0.iter().rev().take_while(|run| !is_manual_rollback(run)).filter(|run| run.has_changed_k3s());
        let current_release = &upgrades().next()?.to;
        upgrades().filter(|run| run.to == *current_release).find_map(|run| Some((run, run.worse().next()?)))
    }

    /// The last upgrade and why it failed, if it was the policy's attempt to upgrade to this release.
    #[must_use]
    pub fn failed_attempt(&self, release: &K3sVersion) -> Option<(&PastRun, &str)> {
        let run = self.0.iter().rfind(|run| run.goal == Goal::Upgrade)?;
        (run.allowance.as_ref()?.target == *release).then_some((run, run.failure.as_deref()?))
    }

    /// When the policy last started a hop, or an attempt to upgrade to this release.
    #[must_use]
    pub fn last_start(&self, release: &K3sVersion) -> Option<Timestamp> {
        let mut upgrades = self.0.iter().rev().filter(|run| run.goal == Goal::Upgrade);
        let (run, allowance) = upgrades.find_map(|run| Some((run, run.allowance.as_ref()?)))?;
        (run.to == *release || run.to != allowance.target).then_some(allowance.given)
    }
}
