//! Decides which nodes may continue in a run with several nodes.
//!
//! Each node has its own [`RunState`] and its own loop, as if it were the only node. This module only decides when a node must wait for
//! others: all nodes are prepared before the first one is stopped, and no further node starts after one has rolled back.
//!
//! After its preparation, a node needs one of the `at_once` concurrency slots of its group to stop K3s. [`RunState::rollback_decision`] is unrelated
//! to that order: it is the node's decision to roll back.

use std::collections::BTreeMap;

use belay_facts::{Mutant, mutated};
use belay_plan::{Goal, Group, NodePlan, Plan, RollbackMode, StepKind};

pub use self::end::{ClusterEnd, cluster_end, end_of_all};
pub use self::rollback_slots::RollbackSlots;
use crate::{EndState, Halt, RunState};

mod end;
mod rollback_slots;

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
    let (Some(node_plan), Some(state)) = (plan.node(node), states.get(node)) else { return Permit::Wait };
    if must_finish(plan, states, node) && state.end().is_none() && comes_after_others(plan, states, node_plan) {
        return Permit::Wait;
    }
    let is_only_node = plan.nodes.len() == 1;
    // From `arm-guard` on, the node's watchdog may act on its own, so the node continues to the end without waiting.
    let must_continue = has_begun(node_plan, state, StepKind::ArmGuard)
        || state.has_begun_reboot(node_plan)
        || must_finish(plan, states, node);
    if is_only_node || must_continue || is_rolling_back(state) || state.end().is_some() {
        return Permit::Go;
    }
    if let Some(why) = find_reason_to_halt(plan, states) {
        return if node_plan.can_roll_back_from(state.reached(node_plan)) {
            Permit::GoBack { why }
        } else {
            Permit::Go
        };
    }
    if node_plan.is_restored_together() && has_stopped_k3s(node_plan, state) {
        return permit_of_stopped_server(plan, states, node_plan);
    }
    if state.has_left_preparation(node) {
        // The node has already received its slot.
        return Permit::Go;
    }
    if !is_prepared(node_plan, state) {
        let has_to_stage = has_step(node_plan, StepKind::Stage) && !has_begun(node_plan, state, StepKind::Stage);
        return if has_to_stage && must_wait_to_stage(plan, states, node_plan) { Permit::Wait } else { Permit::Go };
    }
    let current_group = plan.order.iter().find(|group| group.nodes.iter().any(|name| !has_committed(states, name)));
    let Some(group) = current_group else { return Permit::Wait };
    if !group.nodes.iter().any(|name| name == node) {
        return Permit::Wait;
    }
    let has_free_slot = count_taken_slots(group, states, node) < group.at_once;
    let may_stop_k3s = (has_free_slot || mutated(Mutant::NoTurns)) && are_all_prepared(plan, states);
    if may_stop_k3s { Permit::Go } else { Permit::Wait }
}

/// Why no further node may start, if some node has begun to roll back or has ended without a commit.
fn find_reason_to_halt(plan: &Plan, states: &NodeStates) -> Option<Halt> {
    let has_given_up =
        |state: &RunState| is_rolling_back(state) || state.end().is_some_and(|end| end != EndState::Committed);
    if !states.values().any(has_given_up) {
        return None;
    }
    let all_nodes = || plan.nodes.iter().filter_map(|other| Some((other, states.get(other.node())?)));
    // Prefer a node on which a step failed. A node that rolled back only because another one did does not know the cause.
    let failed_nodes = all_nodes().filter(|(_, state)| has_failed_step(state));
    failed_nodes.chain(all_nodes()).find_map(|(other, state)| halt_caused_by(other, state))
}

/// Decides for a server that is restored together with others, once its K3s is stopped. No server discards its data before all are
/// stopped. Until then, K3s can be restarted unchanged on all of them.
fn permit_of_stopped_server(plan: &Plan, states: &NodeStates, server: &NodePlan) -> Permit {
    if comes_after_others(plan, states, server) {
        return Permit::Wait;
    }
    // Only servers with an external database have `hold`, and `comes_after_others` fully decides their order.
    if has_step(server, StepKind::Hold) {
        return Permit::Go;
    }
    let mut restored_servers = plan.nodes.iter().filter(|other| other.is_restored_together());
    let are_all_stopped =
        restored_servers.all(|other| states.get(other.node()).is_some_and(|state| has_stopped_k3s(other, state)));
    if are_all_stopped || mutated(Mutant::RestoreBeforeAllStopped) { Permit::Go } else { Permit::Wait }
}

/// How many slots of the group are in use, or reserved for waiting nodes that precede `node`. Following the order of the plan gives
/// consistent answers to two nodes that ask at the same time.
fn count_taken_slots(group: &Group, states: &NodeStates, node: &str) -> usize {
    let mut count = 0;
    let mut precedes_node = true;
    for name in &group.nodes {
        if name == node {
            precedes_node = false;
        }
        let Some(state) = states.get(name) else { continue };
        if has_committed(states, name) {
            continue;
        }
        let takes_slot = if state.has_left_preparation(name) {
            // In a group that overlaps, a node releases its slot when only its soak is left.
            let has_released_slot = group.overlaps && has_passed_gates(name, state);
            !has_released_slot
        } else {
            precedes_node
        };
        if takes_slot {
            count += 1;
        }
    }
    count
}

/// Whether every node has finished its preparation, or has ended its run.
fn are_all_prepared(plan: &Plan, states: &NodeStates) -> bool {
    // A node can commit only after all nodes were prepared, so one commit is enough evidence.
    if plan.nodes.iter().any(|node| has_committed(states, node.node())) {
        return true;
    }
    plan.nodes
        .iter()
        .all(|node| states.get(node.node()).is_none_or(|state| state.end().is_some() || is_prepared(node, state)))
}

/// Whether this node must wait for earlier nodes in the plan that are still being prepared. Servers are prepared one at a time, because
/// etcd tolerates one slow member, and servers often share a host.
fn must_wait_to_stage(plan: &Plan, states: &NodeStates, node_plan: &NodePlan) -> bool {
    let Some(position) = plan.nodes.iter().rposition(|other| other.node() == node_plan.node()) else { return false };
    let earlier_nodes = plan.nodes.iter().take(position);
    let is_preparing =
        |other: &&NodePlan| states.get(other.node()).is_some_and(|it| it.end().is_none() && !is_prepared(other, it));
    let preparing_nodes: Vec<&NodePlan> = earlier_nodes.filter(is_preparing).take(PREPARED_AT_ONCE).collect();
    preparing_nodes.len() == PREPARED_AT_ONCE || is_server(node_plan) && preparing_nodes.into_iter().any(is_server)
}

/// Whether the agent before this node runs its new version, so that this node is upgraded soon. A preceding server does not count: its
/// rollback would report what this node has written in the meantime as lost.
#[must_use]
pub fn is_upgraded_soon(plan: &Plan, states: &NodeStates, node: &str) -> bool {
    let Some(previous) = previous_node(plan, node) else { return false };
    let has_started = |state: &RunState| state.is_done(&format!("{}.{}", previous.node(), StepKind::Start));
    !is_server(previous) && states.get(previous.node()).is_some_and(has_started)
}

/// The node right before this one in the order of the plan.
fn previous_node<'a>(plan: &'a Plan, node: &str) -> Option<&'a NodePlan> {
    let names: Vec<&str> = plan.order.iter().flat_map(|group| &group.nodes).map(String::as_str).collect();
    let position = names.iter().rposition(|name| *name == node)?;
    let previous_name = names.get(position.checked_sub(1)?).copied()?;
    plan.node(previous_name)
}

/// Whether a stopped server that is restored together with others must let them go first.
fn comes_after_others(plan: &Plan, states: &NodeStates, server: &NodePlan) -> bool {
    let has_yet_to_do = |node: &NodePlan, kind| {
        has_step(node, kind)
            && states.get(node.node()).is_none_or(|state| !state.is_done(&format!("{}.{kind}", node.node())))
    };
    let mut others = plan.nodes.iter().filter(|other| other.is_restored_together() && other.node() != server.node());
    if has_step(server, StepKind::ExchangeRows) {
        // This server can verify that no kine is connected only when K3s is kept stopped on all others.
        others.any(|other| has_yet_to_do(other, StepKind::Hold))
    } else if has_step(server, StepKind::Hold) {
        // Once K3s is kept stopped here, this server waits until another one has replaced the rows in the database.
        !has_yet_to_do(server, StepKind::Hold) && others.any(|other| has_yet_to_do(other, StepKind::ExchangeRows))
    } else {
        // K3s on a control-plane-only server exits at startup if no etcd server responds.
        let has_etcd = |node: &NodePlan| node.preconditions.touched.iter().any(|it| it.datastore.is_embedded());
        let is_unfinished = |node: &NodePlan| states.get(node.node()).is_none_or(|state| state.end().is_none());
        !has_etcd(server)
            && others.any(|other| has_etcd(other) && is_unfinished(other) && has_yet_to_do(other, StepKind::Start))
    }
}

/// Whether the etcd-only servers must be rolled back although they have committed. This is the case if the new version failed on a node
/// and no API server runs it, so that their kubelets are one minor version ahead. Kubernetes does not allow that skew.
#[must_use]
pub fn has_etcd_ahead(plan: &Plan, states: &NodeStates) -> bool {
    let is_committed = |node: &&NodePlan| has_committed(states, node.node());
    let has_failure = states.values().any(has_failed_step);
    let is_api_of_minor_upgrade = |node: &NodePlan| node.has_api() && node.from.minor < node.to.minor;
    cluster_end(states) == Some(ClusterEnd::Halted)
        && has_failure
        && plan.nodes.iter().any(is_api_of_minor_upgrade)
        && plan.nodes.iter().filter(is_committed).all(NodePlan::has_only_etcd)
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
    let has_discarded_data = |other: &NodePlan| {
        states
            .get(other.node())
            .is_some_and(|state| STEPS_THAT_DISCARD_DATA.iter().any(|kind| has_begun(other, state, *kind)))
    };
    plan.node(node).is_some_and(NodePlan::is_restored_together) && plan.nodes.iter().any(has_discarded_data)
}

/// Why no other node may start after this one: it rolled back, or it did not get the new version.
fn halt_caused_by(plan: &NodePlan, state: &RunState) -> Option<Halt> {
    let node = plan.node();
    let (summary, cause) = match (state.end(), state.rollback_decision()) {
        (Some(EndState::Committed), _) | (None, None) => return None,
        (None | Some(EndState::Unchanged), Some((_, cause))) if plan.goal == Goal::Reboot => {
            (format!("{node} was not rebooted"), Some(cause))
        }
        // The other nodes ask as soon as this node starts to roll back, so the result of the rollback is not known yet.
        (_, Some((_, cause))) => {
            (format!("{node} did not complete the change to {}", plan.to), has_failed_step(state).then_some(cause))
        }
        (Some(end), None) => (format!("the run on {node} ended with the result {end}"), None),
    };
    Some(Halt::OtherNode { summary, cause: cause.cloned().map(Box::new) })
}

/// Whether everything is done that does not touch K3s: the node is locked for this run, and has a verified binary.
fn is_prepared(plan: &NodePlan, state: &RunState) -> bool {
    plan.steps().take_while(|step| !ends_preparation(step.kind)).all(|step| state.is_done(&step.id))
}

/// Whether the node has decided to roll back. This stays true after the rollback has ended.
const fn is_rolling_back(state: &RunState) -> bool {
    state.rollback_decision().is_some()
}

/// Whether the node rolls back because one of its steps failed, and not because of a request or another node.
fn has_failed_step(state: &RunState) -> bool {
    state.rollback_decision().is_some_and(|(_, cause)| cause.step.is_some())
}

fn has_committed(states: &NodeStates, node: &str) -> bool {
    states.get(node).and_then(RunState::end) == Some(EndState::Committed)
}

/// Every agent has the rollback mode `Swap`, and no server has it.
fn is_server(plan: &NodePlan) -> bool {
    plan.way_back.class != RollbackMode::Swap
}

fn has_stopped_k3s(plan: &NodePlan, state: &RunState) -> bool {
    plan.steps().any(|step| step.kind == StepKind::Stop && state.is_done(&step.id))
}

/// Whether a node may have to wait for others before this step.
pub(crate) fn may_wait_before(kind: StepKind) -> bool {
    ends_preparation(kind) || matches!(kind, StepKind::Stage | StepKind::Restore | StepKind::Hold)
}

/// Servers that are restored together discard their data with the first of these steps.
pub(crate) const STEPS_THAT_DISCARD_DATA: [StepKind; 2] = [StepKind::ExchangeRows, StepKind::Restore];

/// The steps that can end a node's preparation. The first of them in the plan comes right before the stop. A restore runs no health
/// checks beforehand, so it has no `baseline`; one that cannot be rolled back has no `arm-guard` either.
pub(crate) const STEPS_THAT_END_PREPARATION: [StepKind; 5] =
    [StepKind::Kured, StepKind::Storage, StepKind::Baseline, StepKind::ArmGuard, StepKind::Stop];

fn ends_preparation(kind: StepKind) -> bool {
    STEPS_THAT_END_PREPARATION.contains(&kind)
}

fn has_begun(plan: &NodePlan, state: &RunState, kind: StepKind) -> bool {
    plan.steps().any(|step| step.kind == kind && state.has_begun(&step.id))
}

fn has_step(plan: &NodePlan, kind: StepKind) -> bool {
    plan.steps().any(|step| step.kind == kind)
}
