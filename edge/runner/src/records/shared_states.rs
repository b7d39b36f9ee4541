//! The state that the nodes of one run share with each other.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use belay_engine::{
    ClusterEnd, Command, EndState, NodeStates, Permit, Proofs, RestoreDecision, RollbackSlots, RunState, cluster_end,
    has_passed_gates, is_upgraded_soon, must_finish, permit,
};
use belay_plan::{Moving, NodePlan, Plan, StepKind};
use belay_steps::stored::UnreadableProof;
use tokio::sync::watch;

/// The states of all nodes of one run. Every recorder adds its own after each record.
#[derive(Clone)]
pub struct SharedStates {
    plan: Arc<Plan>,
    states: Arc<Mutex<NodeStates>>,
    /// The nodes whose runs were left unfinished. No other node may keep waiting for them.
    unfinished_nodes: Arc<Mutex<BTreeSet<String>>>,
    restore_decision: Arc<Mutex<RestoreDecision>>,
    /// Limits how many nodes roll back at the same time. Each of them holds a rollback slot.
    rollback_slots: Arc<Mutex<RollbackSlots>>,
    /// The pods that each node's drain has evicted.
    drains: Arc<Mutex<BTreeMap<String, Moving>>>,
    /// Counts the records after which a waiting node may be able to continue.
    changes: Arc<watch::Sender<u64>>,
}

impl SharedStates {
    #[must_use]
    pub fn new(plan: Plan) -> Self {
        let states = plan.nodes.iter().map(|node| (node.node().to_owned(), RunState::default())).collect();
        Self {
            plan: Arc::new(plan),
            states: Arc::new(Mutex::new(states)),
            unfinished_nodes: Arc::default(),
            restore_decision: Arc::default(),
            rollback_slots: Arc::default(),
            drains: Arc::default(),
            changes: Arc::default(),
        }
    }

    pub(crate) fn set_state(&self, node: &str, state: &RunState) {
        self.lock().insert(node.to_owned(), state.clone());
    }

    /// Wakes the nodes that wait.
    pub(crate) fn wake_waiting_nodes(&self) {
        self.changes.send_modify(|count| *count += 1);
    }

    pub(crate) fn changes(&self) -> watch::Receiver<u64> {
        self.changes.subscribe()
    }

    pub(crate) fn must_wait(&self, node: &str) -> bool {
        let states = self.lock();
        permit(&self.plan, &states, node).must_wait()
            || self.rollback_slots.lock().unwrap_or_else(PoisonError::into_inner).must_wait(&self.plan, &states, node)
    }

    /// Registers this node's drain, or returns the nodes that it must wait for. Their pods may have no other node to
    /// run on until those nodes are available again.
    pub(crate) fn begin_drain(&self, node: &str, moving: Moving, ready: &BTreeMap<String, u32>) -> Result<(), String> {
        let states = self.lock();
        let mut drains = self.drains.lock().unwrap_or_else(PoisonError::into_inner);
        let is_unavailable =
            |name: &str| states.get(name).is_some_and(|it| it.end().is_none() && !has_passed_gates(name, it));
        drains.retain(|name, _| name != node && is_unavailable(name));
        // `drains` exists only in memory, so it lacks the nodes that an earlier process has drained.
        let is_drained =
            |name: &&String| states.get(*name).is_some_and(|it| it.is_done(&format!("{name}.{}", StepKind::Drain)));
        if let Some(other) =
            states.keys().filter(is_drained).find(|it| *it != node && is_unavailable(it) && !drains.contains_key(*it))
        {
            return Err(format!("{other}, which was drained before the run was interrupted"));
        }
        if let Some(why) = moving.clash(&drains.values().collect::<Vec<_>>(), ready) {
            return Err(format!("{}, because {why}", drains.keys().cloned().collect::<Vec<_>>().join(", ")));
        }
        drains.insert(node.to_owned(), moving);
        Ok(())
    }

    /// Whether this node may continue.
    pub(crate) fn permit(&self, node: &str) -> Permit {
        permit(&self.plan, &self.lock(), node)
    }

    /// Whether this node is about to be next in the upgrade order.
    pub(crate) fn is_upgraded_soon(&self, node: &str) -> bool {
        is_upgraded_soon(&self.plan, &self.lock(), node)
    }

    pub(crate) fn must_finish(&self, node: &str) -> bool {
        must_finish(&self.plan, &self.lock(), node)
    }

    /// Servers that are restored together decide one at a time.
    pub(crate) fn restore_decision(&self) -> MutexGuard<'_, RestoreDecision> {
        self.restore_decision.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn read_proofs(&self, plan: &NodePlan, own: &RunState) -> Result<Proofs, UnreadableProof> {
        let states = self.lock();
        let in_order = self.plan.order.iter().flat_map(|group| &group.nodes);
        let all: Vec<_> = in_order.filter_map(|node| Some((node.as_str(), states.get(node)?))).collect();
        Proofs::read(plan, own, &all)
    }

    pub(crate) fn has_any_done(&self, kind: StepKind) -> bool {
        self.lock().iter().any(|(node, state)| state.is_done(&format!("{node}.{kind}")))
    }

    pub(crate) fn has_any_server_begun(&self, kind: StepKind) -> bool {
        let states = self.lock();
        let mut servers = self.plan.nodes.iter().filter(|plan| plan.has_api()).map(NodePlan::node);
        servers.any(|node| states.get(node).is_some_and(|state| state.has_begun(&format!("{node}.{kind}"))))
    }

    pub(crate) fn are_all_done_without_intervention(&self) -> bool {
        let states = self.lock();
        let mut next = self.plan.nodes.iter().filter_map(|plan| Some(states.get(plan.node())?.next(plan)));
        next.all(|next| matches!(next, Command::End { state, .. } | Command::Finished { state } if state != EndState::NeedsHuman))
    }

    /// How the entire run ended, or `None` while it is unfinished on any node.
    pub(crate) fn end(&self) -> Option<ClusterEnd> {
        cluster_end(&self.lock())
    }

    /// Marks a node's run as left unfinished, so that the others do not wait for it.
    pub(crate) fn leave(&self, node: &str) {
        self.unfinished_nodes.lock().unwrap_or_else(PoisonError::into_inner).insert(node.to_owned());
        self.wake_waiting_nodes();
    }

    /// Whether this node would wait in vain. A node that is rolling back keeps waiting while a node that is still
    /// active holds a rollback slot.
    pub(crate) fn is_left_for(&self, node: &str) -> bool {
        let unfinished_nodes = self.unfinished_nodes.lock().unwrap_or_else(PoisonError::into_inner).clone();
        let states = self.lock();
        if unfinished_nodes.is_empty() {
            let needs_human = states.values().any(|state| state.end() == Some(EndState::NeedsHuman));
            return needs_human && must_finish(&self.plan, &states, node);
        }
        let is_rolling_back = states.get(node).is_some_and(|state| state.rollback_decision().is_some());
        if !is_rolling_back {
            return true;
        }
        let others =
            self.rollback_slots.lock().unwrap_or_else(PoisonError::into_inner).waits_for(&self.plan, &states, node);
        !others.is_empty() && others.iter().all(|other| unfinished_nodes.contains(*other))
    }

    fn lock(&self) -> MutexGuard<'_, NodeStates> {
        self.states.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
