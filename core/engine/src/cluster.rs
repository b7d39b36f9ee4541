//! Decides which nodes may continue in a run with several nodes, and how such a run ends.
//!
//! Each node has its own [`RunState`] and its own loop, as if it were the only node. This module only decides when a node must wait for
//! others: all nodes are prepared before the first one is stopped, and no further node starts after one has rolled back.

use std::collections::{BTreeMap, BTreeSet};

use belay_facts::{Mutant, mutated};
use belay_plan::{Goal, NodePlan, Plan, Reached, RollbackMode, StepKind};

use crate::{EndState, Halt, RunState};

/// What the run of one node may do now.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Permit {
    Go,
    /// Other nodes must go first.
    Wait,
    /// K3s on this node has not been touched, and stays unchanged because of what happened on another node.
    GoBack {
        why: Halt,
    },
}

impl Permit {
    /// Whether the node must not start a step that other nodes have to take first.
    ///
    /// This is also true for `GoBack`, because the node may not have acted on it: it may have read an earlier permit when it checked
    /// for a reason to halt, or a [`crate::RestoreDecision`] may overrule the halt.
    #[must_use]
    pub fn must_wait(&self) -> bool {
        *self != Self::Go
    }
}

/// How many nodes receive their binary and images at the same time. They share the coordinator's bandwidth, and the deadline of a step
/// does not grow with their number.
const PREPARED_AT_ONCE: usize = 4;

/// The state of the run on each node, by its name.
pub type NodeStates = BTreeMap<String, RunState>;

/// Decides whether the run may continue on this node.
#[must_use]
pub fn permit(plan: &Plan, states: &NodeStates, node: &str) -> Permit {
    let (Some(own), Some(state)) = (plan.node(node), states.get(node)) else { return Permit::Wait };
    let is_alone = plan.nodes.len() == 1;
    if must_finish(plan, states, node) && state.end().is_none() && comes_after_others(plan, states, own) {
        return Permit::Wait;
    }
    // From `arm-guard` on, the node's watchdog may act on its own, so the node continues to the end without waiting.
    let is_bound =
        has_begun(own, state, StepKind::ArmGuard) || state.has_begun_reboot(own) || must_finish(plan, states, node);
    if is_alone || is_bound || state.turn().is_some() || state.end().is_some() {
        return Permit::Go;
    }
    let others = || plan.nodes.iter().filter_map(|other| Some((other, states.get(other.node())?)));
    // A node that rolled back only because another one did does not know the cause.
    let at_fault = others().filter(|(_, state)| state.turn().is_some_and(|(_, cause)| cause.step.is_some()));
    let has_stopped =
        |state: &RunState| state.turn().is_some() || state.end().is_some_and(|end| end != EndState::Committed);
    if states.values().any(has_stopped)
        && let Some(why) = at_fault.chain(others()).find_map(|(other, state)| why_stopped(other, state))
    {
        return if own.can_go_back_from(state.reached(own)) { Permit::GoBack { why } } else { Permit::Go };
    }
    if own.is_restored_together() && is_stopped(own, state) {
        // No server discards its data before all are stopped. Until then, K3s can be restarted unchanged on all of them.
        if comes_after_others(plan, states, own) {
            return Permit::Wait;
        } else if has_step(own, StepKind::Hold) {
            return Permit::Go;
        }
        let mut together = plan.nodes.iter().filter(|other| other.is_restored_together());
        let all = together.all(|other| states.get(other.node()).is_some_and(|state| is_stopped(other, state)));
        return if all || mutated(Mutant::RestoreBeforeAllStopped) { Permit::Go } else { Permit::Wait };
    }
    if state.has_begun_turn(node) {
        return Permit::Go;
    } else if !is_prepared(own, state) {
        let has_to_stage = has_step(own, StepKind::Stage) && !has_begun(own, state, StepKind::Stage);
        return if has_to_stage && must_wait_to_stage(plan, states, own) { Permit::Wait } else { Permit::Go };
    }
    let is_committed = |name: &String| states.get(name).is_some_and(|state| state.end() == Some(EndState::Committed));
    let group = plan.order.iter().find(|group| !group.nodes.iter().all(is_committed));
    let Some(group) = group.filter(|group| group.nodes.iter().any(|name| name == node)) else { return Permit::Wait };
    // Use the order of the plan, so that two nodes that ask at the same time get consistent answers.
    let mut is_before = true;
    let takes_place = |name: &&String| {
        is_before &= *name != node;
        let Some(state) = states.get(*name).filter(|_| !is_committed(name)) else { return false };
        if state.has_begun_turn(name) { !(group.overlaps && has_passed_gates(name, state)) } else { is_before }
    };
    let is_next = group.nodes.iter().filter(takes_place).take(group.at_once).count() < group.at_once;
    // A node can commit only after all nodes were prepared, so one commit is enough evidence.
    let all_prepared = || {
        plan.nodes.iter().any(|other| states.get(other.node()).is_some_and(|it| it.end() == Some(EndState::Committed)))
            || others().all(|(other, state)| state.end().is_some() || is_prepared(other, state))
    };
    if (is_next || mutated(Mutant::NoTurns)) && all_prepared() { Permit::Go } else { Permit::Wait }
}

/// Whether this node must wait for earlier nodes in the plan that are still being prepared. Servers are prepared one at a time, because
/// etcd tolerates one slow member, and servers often share a host.
fn must_wait_to_stage(plan: &Plan, states: &NodeStates, own: &NodePlan) -> bool {
    let earlier = plan.nodes.iter().rev().skip_while(|other| other.node() != own.node()).skip(1);
    let is_at_work =
        |other: &&NodePlan| states.get(other.node()).is_some_and(|it| it.end().is_none() && !is_prepared(other, it));
    let at_work: Vec<&NodePlan> = earlier.filter(is_at_work).take(PREPARED_AT_ONCE).collect();
    let is_server = |node: &NodePlan| node.way_back.class != RollbackMode::Swap;
    at_work.len() == PREPARED_AT_ONCE || is_server(own) && at_work.into_iter().any(is_server)
}

/// Whether the agent before this node runs its new version, so that this node is upgraded soon. A preceding server does not count: its
/// rollback would report what this node has written in the meantime as lost.
#[must_use]
pub fn is_turn_near(plan: &Plan, states: &NodeStates, node: &str) -> bool {
    let mut earlier = plan.order.iter().flat_map(|group| &group.nodes).rev().skip_while(|name| *name != node).skip(1);
    let Some(last) = earlier.next().and_then(|name| plan.node(name)) else { return false };
    let has_started = |state: &RunState| state.is_done(&format!("{}.{}", last.node(), StepKind::Start));
    last.way_back.class == RollbackMode::Swap && states.get(last.node()).is_some_and(has_started)
}

/// Whether a stopped server that is restored together with others must let them go first.
fn comes_after_others(plan: &Plan, states: &NodeStates, own: &NodePlan) -> bool {
    let lacks = |node: &NodePlan, kind| {
        has_step(node, kind)
            && states.get(node.node()).is_none_or(|state| !state.is_done(&format!("{}.{kind}", node.node())))
    };
    let mut others = plan.nodes.iter().filter(|other| other.is_restored_together() && other.node() != own.node());
    if has_step(own, StepKind::ExchangeRows) {
        // This server can verify that no kine is connected only when K3s is kept stopped on all others.
        others.any(|other| lacks(other, StepKind::Hold))
    } else if has_step(own, StepKind::Hold) {
        !lacks(own, StepKind::Hold) && others.any(|other| lacks(other, StepKind::ExchangeRows))
    } else {
        // K3s on a control-plane-only server exits at startup if no etcd server responds.
        let has_etcd = |node: &NodePlan| node.preconditions.touched.iter().any(|it| it.datastore.is_embedded());
        let is_open = |node: &NodePlan| states.get(node.node()).is_none_or(|state| state.end().is_none());
        !has_etcd(own) && others.any(|other| has_etcd(other) && is_open(other) && lacks(other, StepKind::Start))
    }
}

/// Whether the etcd-only servers must be rolled back although they have committed. This is the case if the new version failed on a node
/// and no API server runs it, so that their kubelets are one minor version ahead. Kubernetes does not allow that skew.
#[must_use]
pub fn has_etcd_ahead(plan: &Plan, states: &NodeStates) -> bool {
    let is_committed = |node: &&NodePlan| states.get(node.node()).and_then(RunState::end) == Some(EndState::Committed);
    let is_refused = states.values().any(|state| state.turn().is_some_and(|(_, cause)| cause.step.is_some()));
    let stays_behind = |node: &NodePlan| node.has_api() && node.from.minor < node.to.minor;
    cluster_end(states) == Some(ClusterEnd::Halted)
        && is_refused
        && plan.nodes.iter().any(stays_behind)
        && plan.nodes.iter().filter(is_committed).all(NodePlan::has_only_etcd)
}

/// The agents that may roll back now, even if the journal does not show that yet.
///
/// An agent in a wave releases its concurrency slot when its health checks have passed. If its soak fails, it needs a slot again to
/// roll back.
#[derive(Clone, Debug, Default)]
pub struct RollbackSlots(BTreeSet<String>);

impl RollbackSlots {
    /// Whether this node must wait before its rollback stops K3s. If it need not wait, this call assigns it a slot.
    pub fn must_wait(&mut self, plan: &Plan, states: &NodeStates, node: &str) -> bool {
        let must_wait = !self.waits_for(plan, states, node).is_empty() && !mutated(Mutant::BackWithoutPlace);
        if !must_wait && states.get(node).is_some_and(|own| own.turn().is_some()) {
            self.0.insert(node.to_owned());
        }
        must_wait
    }

    /// The agents that hold the concurrency slots, if this node needs a slot for its rollback.
    #[must_use]
    pub fn waits_for<'a>(&self, plan: &'a Plan, states: &NodeStates, node: &str) -> Vec<&'a String> {
        let needs_place = states.get(node).is_some_and(|own| own.turn().is_some() && !self.has_place(node, own));
        let mut groups = plan.order.iter().filter(|group| needs_place && group.overlaps);
        let Some(group) = groups.find(|group| group.nodes.iter().any(|name| name == node)) else { return Vec::new() };
        let is_away = |name: &&String| {
            states.get(*name).is_some_and(|state| {
                // The health checks of a rollback may need a pod on the node that is waiting, so the slot is free once K3s has started.
                let is_over = state.end().is_some()
                    || state.turn().is_some_and(|(reached, _)| *reached == Reached::Prepared)
                    || state.is_done(&format!("{name}.back.{}", StepKind::Start));
                state.has_begun_turn(name) && !is_over && self.has_place(name, state)
            })
        };
        let away: Vec<&String> = group.nodes.iter().filter(is_away).collect();
        if away.len() >= group.at_once { away } else { Vec::new() }
    }

    fn has_place(&self, node: &str, state: &RunState) -> bool {
        !has_passed_gates(node, state)
            || self.0.contains(node)
            || state.has_begun(&format!("{node}.back.{}", StepKind::Stop))
    }
}

/// Whether the new version is up on the node, and only its soak is left.
#[must_use]
pub fn has_passed_gates(node: &str, state: &RunState) -> bool {
    state.is_done(&format!("{node}.{}", StepKind::Gate))
}

/// Whether this node must continue even if it is asked to roll back, because it is restored together with a server that has already
/// discarded its data. If it kept its own data, the servers would belong to two different clusters.
#[must_use]
pub fn must_finish(plan: &Plan, states: &NodeStates, node: &str) -> bool {
    let gave_up = |other: &NodePlan| {
        states.get(other.node()).is_some_and(|state| GIVE_UP_DATA.iter().any(|kind| has_begun(other, state, *kind)))
    };
    plan.node(node).is_some_and(NodePlan::is_restored_together) && plan.nodes.iter().any(gave_up)
}

/// How the run of a cluster has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClusterEnd {
    /// The cluster as a whole has one of the end states of a single-node run.
    Whole(EndState),
    /// Some nodes have the new version and some the old one, and all are healthy.
    Halted,
}

impl ClusterEnd {
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Whole(end) => end.name(),
            Self::Halted => "halted",
        }
    }

    /// The exit code of `belay`. `asked` means that the user requested the rollback.
    #[must_use]
    pub const fn exit_code(self, asked: bool) -> u8 {
        match self {
            Self::Whole(end) => end.exit_code(asked),
            Self::Halted => 3,
        }
    }
}

/// How the run of a cluster has ended. `None` while the run of a node is open.
#[must_use]
pub fn cluster_end(states: &NodeStates) -> Option<ClusterEnd> {
    end_of_all(states.values().map(RunState::end))
}

/// How the run of a cluster has ended, given the end state of each node.
pub fn end_of_all(ends: impl Iterator<Item = Option<EndState>>) -> Option<ClusterEnd> {
    let ends: Vec<EndState> = ends.collect::<Option<_>>()?;
    let any = |state| ends.contains(&state);
    let all = |state| ends.iter().all(|end| *end == state);
    Some(ClusterEnd::Whole(match () {
        () if any(EndState::NeedsHuman) => EndState::NeedsHuman,
        () if any(EndState::Abandoned) => EndState::Abandoned,
        () if all(EndState::Committed) => EndState::Committed,
        () if any(EndState::Committed) => return Some(ClusterEnd::Halted),
        () if any(EndState::Restored) => EndState::Restored,
        () => EndState::Unchanged,
    }))
}

/// Why no other node may start after this one: it rolled back, or it did not get the new version.
fn why_stopped(plan: &NodePlan, state: &RunState) -> Option<Halt> {
    let node = plan.node();
    let (summary, cause) = match (state.end(), state.turn()) {
        (Some(EndState::Committed), _) | (None, None) => return None,
        (None | Some(EndState::Unchanged), Some((_, cause))) if plan.goal == Goal::Reboot => {
            (format!("{node} was not rebooted"), Some(cause))
        }
        // The other nodes ask as soon as this node starts to roll back, so the result of the rollback is not known yet.
        (_, Some((_, cause))) => {
            (format!("{node} did not complete the change to {}", plan.to), cause.step.is_some().then_some(cause))
        }
        (Some(end), None) => (format!("the run on {node} ended with the result {end}"), None),
    };
    Some(Halt::OtherNode { summary, cause: cause.cloned().map(Box::new) })
}

/// Whether everything is done that does not touch K3s: the node is fenced, and holds a verified binary.
fn is_prepared(plan: &NodePlan, state: &RunState) -> bool {
    plan.steps().take_while(|step| !ends_preparation(step.kind)).all(|step| state.is_done(&step.id))
}

fn is_stopped(plan: &NodePlan, state: &RunState) -> bool {
    plan.steps().any(|step| step.kind == StepKind::Stop && state.is_done(&step.id))
}

/// Whether a node may have to wait for others before this step.
pub(crate) fn may_wait_before(kind: StepKind) -> bool {
    ends_preparation(kind) || matches!(kind, StepKind::Stage | StepKind::Restore | StepKind::Hold)
}

/// Servers that are restored together discard their data with the first of these steps.
pub(crate) const GIVE_UP_DATA: [StepKind; 2] = [StepKind::ExchangeRows, StepKind::Restore];

/// The steps that can end a node's preparation. The first of them in the plan comes right before the stop. A restore runs no health
/// checks beforehand, so it has no `baseline`; one that cannot be rolled back has no `arm-guard` either.
pub(crate) const FIRST_OF_TURN: [StepKind; 5] =
    [StepKind::Kured, StepKind::Storage, StepKind::Baseline, StepKind::ArmGuard, StepKind::Stop];

fn ends_preparation(kind: StepKind) -> bool {
    FIRST_OF_TURN.contains(&kind)
}

fn has_begun(plan: &NodePlan, state: &RunState, kind: StepKind) -> bool {
    plan.steps().any(|step| step.kind == kind && state.has_begun(&step.id))
}

fn has_step(plan: &NodePlan, kind: StepKind) -> bool {
    plan.steps().any(|step| step.kind == kind)
}
