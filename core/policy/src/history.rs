//! What earlier runs mean for the next upgrade. It comes from their journals, so no power cut can make Belay forget it.

use std::collections::BTreeMap;

use belay_engine::{
    ClusterEnd, EndState, FaultKind, FollowUps, Halt, NodeStates, OpenKind, RunState, TurnCause, cluster_end,
};
use belay_facts::{BackupReason, Digest, K3sVersion, Since, UnhealthyObject};
use belay_plan::{Goal, Plan, Reached};
use belay_steps::Soak;
use jiff::Timestamp;

use crate::{Allowance, Switch};

/// Follow-ups of earlier versions have stored this finding as worse. It only informs.
const NEW_ERRORS: &str = "K3s logs errors that the old version never logged";

/// Titles that released versions have stored in accepted findings, and those of the same rules today.
const RETITLED: [(&str, &str); 2] = [
    ("K3s has ended by itself since the upgrade", "K3s has exited unexpectedly since the upgrade"),
    ("A site does not answer any more", "An Ingress route no longer responds"),
];

/// A finding without its details, which are in brackets.
fn title(finding: &str) -> &str {
    let title = finding.split(" (").next().unwrap_or(finding);
    RETITLED.iter().find(|(earlier, _)| *earlier == title).map_or(title, |(_, today)| today)
}

/// A run of this cluster, whoever began it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PastRun {
    pub id: String,
    pub goal: Goal,
    /// The newest release that one of its nodes had before.
    pub from: K3sVersion,
    pub to: K3sVersion,
    pub end: Option<ClusterEnd>,
    /// Whether any node needs a human, even if the run of another one is open.
    pub needs_human: bool,
    /// The release that a node gave up in this run.
    pub gave_up: Option<K3sVersion>,
    /// Which step has failed and why, if one has.
    pub failure: Option<String>,
    pub allowance: Option<Allowance>,
    /// The digest of the binary that the run has left on its nodes, by processor.
    pub binaries: BTreeMap<String, Digest>,
    /// Whether it is a regular backup of the policy.
    pub is_regular: bool,
    /// Whether all of K3s' add-ons had arrived at its last server. `None` if it has not looked.
    pub has_add_ons: Option<bool>,
    /// The APIServices and GitOps objects that it has left unhealthy, in the form of a follow-up's finding.
    pub left_unhealthy: Option<String>,
    /// What it has left unhealthy after a change by its owner.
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
}

impl PastRun {
    #[must_use]
    pub fn new(plan: &Plan, states: &NodeStates, allowance: Option<Allowance>, aftermath: Aftermath) -> Option<Self> {
        let (goal, end) = (plan.nodes.first()?.goal, cluster_end(states));
        let gave_up = match goal {
            Goal::Upgrade => states.values().any(gave_up_release).then(|| plan.to.clone()),
            Goal::Restore => plan.nodes.iter().filter(|node| node.from > node.to).map(|node| node.from.clone()).max(),
            Goal::Backup | Goal::Rehearse | Goal::Drill | Goal::Reboot => None,
        };
        let needs_human = states.values().any(|node| node.end() == Some(EndState::NeedsHuman));
        let mut causes = states.values().filter_map(RunState::turn).map(|(_, cause)| cause);
        let failure =
            causes.find(|it| it.step.is_some() && Halt::from_cause(&it.why).is_none()).map(|it| it.why.clone());
        let with_states = || plan.nodes.iter().filter_map(|node| Some((node, states.get(node.node())?)));
        let committed = with_states().filter(|(_, state)| state.end() == Some(EndState::Committed));
        let binaries = committed.flat_map(|(node, _)| &node.artifacts).map(|it| (it.arch.clone(), it.sha256)).collect();
        let is_regular = plan.nodes.iter().any(|node| node.reason == Some(BackupReason::Regular));
        let in_order = plan.order.iter().flat_map(|group| &group.nodes);
        let has_add_ons = in_order.clone().rev().find_map(|node| match states.get(node)?.proof::<Soak>(node) {
            Ok(proof) => Some(proof?.impact.left_open?.iter().all(|it| it.what != OpenKind::AddOn)),
            // A proof that cannot be read vouches for nothing.
            Err(_) => Some(false),
        });
        let changed =
            in_order.clone().rev().find_map(|node| states.get(node)?.proof::<Soak>(node).ok()??.impact.changed);
        let left_open = in_order.rev().find_map(|node| states.get(node)?.proof::<Soak>(node).ok()??.impact.left_open);
        let objects: Vec<String> =
            left_open.into_iter().flatten().filter(|it| it.what == OpenKind::Object).map(|it| it.says).collect();
        let left_unhealthy =
            (!objects.is_empty()).then(|| format!("{} ({})", Since::UNHEALTHY_OBJECTS, objects.join(", ")));
        let (id, to) = (plan.id.clone(), plan.to.clone());
        Some(Self {
            id,
            goal,
            from: plan.nodes.iter().map(|node| &node.from).max()?.clone(),
            to,
            end,
            needs_human,
            gave_up,
            failure,
            allowance,
            binaries,
            is_regular,
            has_add_ons,
            left_unhealthy,
            left_changed: changed.unwrap_or_default(),
            aftermath,
        })
    }

    /// What its follow-ups have found worse, and nobody has accepted. The details of a finding, in brackets, change with time.
    pub fn worse(&self) -> impl Iterator<Item = &str> {
        let follow_ups = &self.aftermath.follow_ups.done;
        // A follow-up compares the same objects again.
        let at_end = self.left_unhealthy.iter().filter(|_| follow_ups.is_empty());
        let found = at_end.chain(follow_ups.iter().flat_map(|done| &done.worse)).map(String::as_str);
        found
            .filter(|finding| !finding.starts_with(NEW_ERRORS))
            .filter(move |finding| self.aftermath.accepted.iter().all(|accepted| title(accepted) != title(finding)))
    }

    /// The names of what was unhealthy after a change by its owner when Belay last looked, and nobody has accepted. They delay
    /// the publication of the release, but no upgrade of this cluster.
    pub fn changed(&self) -> impl Iterator<Item = &str> {
        self.last_changed().iter().filter(|it| !self.aftermath.accepted.contains(&it.name)).map(|it| it.name.as_str())
    }

    /// The same with the details, and with what was accepted.
    #[must_use]
    pub fn last_changed(&self) -> &[UnhealthyObject] {
        self.aftermath.follow_ups.done.last().map_or(&self.left_changed, |done| &done.changed)
    }

    /// Whether a node has kept another K3s from it.
    pub(crate) fn has_changed_k3s(&self) -> bool {
        !self.binaries.is_empty()
    }

    /// Whether a pass finishes this run. A restore gives up data, so it stays with the user who began it. So does every run of a
    /// user during a pause, or if the switch is damaged.
    #[must_use]
    pub fn is_for_a_pass(&self, switch: Option<&Switch>, now: Timestamp) -> bool {
        let is_active = switch.is_some_and(|switch| switch.paused_until.is_none_or(|until| until <= now));
        !self.needs_human && self.goal != Goal::Restore && (self.allowance.is_some() || self.is_regular || is_active)
    }

    pub(crate) fn has_committed(&self) -> bool {
        self.end == Some(ClusterEnd::Whole(EndState::Committed))
    }
}

/// A release gets another attempt only if it was never started, and no step failed while K3s was down.
fn gave_up_release(node: &RunState) -> bool {
    let went_back = node.turn().is_some_and(|(reached, cause)| match reached {
        Reached::Prepared => false,
        Reached::Stopped => cause.step.is_some() && !is_refused_stop(cause),
        Reached::Started | Reached::SwappedBack => true,
    });
    went_back || node.end() == Some(EndState::Abandoned)
}

/// K3s was not touched then, for example because another server was away.
fn is_refused_stop(cause: &TurnCause) -> bool {
    cause.step.as_ref().is_some_and(|step| step.ends_with(".stop"))
        && cause.fault.as_ref().is_some_and(|fault| fault.kind == FaultKind::Refused)
}

/// The runs of a cluster, the oldest first.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct History(pub Vec<PastRun>);

impl History {
    /// The run that keeps every other one from beginning.
    #[must_use]
    pub fn unfinished(&self) -> Option<&PastRun> {
        // A later commit proves that the nodes were free again, even if that happened from another machine.
        let mut since_commit = self.0.iter().rev().take_while(|run| !run.has_committed());
        since_commit.find(|run| run.end.is_none() || run.needs_human)
    }

    /// The run in which this release, or a hop of the way to it, went back, and which of them it was. `running` has
    /// the version of each node.
    #[must_use]
    pub fn went_back(&self, release: &K3sVersion, running: &[K3sVersion]) -> Option<(&PastRun, &K3sVersion)> {
        self.0.iter().rev().find_map(|run| {
            // A user may have gone back by hand, or from another machine.
            let is_undone =
                run.goal == Goal::Upgrade && run.has_committed() && running.iter().all(|version| *version < run.to);
            let given_up = run.gave_up.as_ref().or(is_undone.then_some(&run.to))?;
            let leads_there = given_up == release || run.allowance.as_ref().is_some_and(|it| it.target == *release);
            (leads_there && running.iter().any(|version| version < given_up)).then_some((run, given_up))
        })
    }

    /// A run that has brought the present release, if a follow-up has found something worse since, and what.
    #[must_use]
    pub fn worse_since_upgrade(&self) -> Option<(&PastRun, &str)> {
        let is_way_back = |run: &PastRun| run.goal == Goal::Restore && run.gave_up.is_some() && run.has_committed();
        let upgrades = || self.0.iter().rev().take_while(|run| !is_way_back(run)).filter(|run| run.has_changed_k3s());
        let present = &upgrades().next()?.to;
        upgrades().filter(|run| run.to == *present).find_map(|run| Some((run, run.worse().next()?)))
    }

    /// The last upgrade and why it failed, if it was an attempt of the policy at this release.
    #[must_use]
    pub fn failed_attempt(&self, release: &K3sVersion) -> Option<(&PastRun, &str)> {
        let run = self.0.iter().rfind(|run| run.goal == Goal::Upgrade)?;
        (run.allowance.as_ref()?.target == *release).then_some((run, run.failure.as_deref()?))
    }

    /// When the policy last began a hop, or an attempt at this release.
    #[must_use]
    pub fn last_start(&self, release: &K3sVersion) -> Option<Timestamp> {
        let mut upgrades = self.0.iter().rev().filter(|run| run.goal == Goal::Upgrade);
        let (run, allowance) = upgrades.find_map(|run| Some((run, run.allowance.as_ref()?)))?;
        (run.to == *release || run.to != allowance.target).then_some(allowance.given)
    }
}
