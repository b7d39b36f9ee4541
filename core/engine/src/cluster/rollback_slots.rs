//! Limits how many agents are down at once while some of them roll back.

use std::collections::BTreeSet;

use belay_facts::{Mutant, mutated};
use belay_plan::{Plan, Reached, StepKind};

use super::{NodeStates, has_passed_gates, is_rolling_back};
use crate::RunState;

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
        if !must_wait && states.get(node).is_some_and(is_rolling_back) {
            self.0.insert(node.to_owned());
        }
        must_wait
    }

    /// The agents that hold the concurrency slots, if this node needs a slot for its rollback.
    #[must_use]
    pub fn waits_for<'a>(&self, plan: &'a Plan, states: &NodeStates, node: &str) -> Vec<&'a String> {
        let needs_slot = states.get(node).is_some_and(|state| is_rolling_back(state) && !self.has_slot(node, state));
        if !needs_slot {
            return Vec::new();
        }
        let mut groups = plan.order.iter().filter(|group| group.overlaps);
        let Some(group) = groups.find(|group| group.nodes.iter().any(|name| name == node)) else { return Vec::new() };
        let holds_slot = |name: &&String| {
            states.get(*name).is_some_and(|state| {
                // The health checks of a rollback may need a pod on the node that is waiting, so the slot is free once K3s has started.
                let has_released_slot = state.end().is_some()
                    || state.rollback_decision().is_some_and(|(reached, _)| *reached == Reached::Prepared)
                    || state.is_done(&format!("{name}.back.{}", StepKind::Start));
                state.has_left_preparation(name) && !has_released_slot && self.has_slot(name, state)
            })
        };
        let slot_holders: Vec<&String> = group.nodes.iter().filter(holds_slot).collect();
        if slot_holders.len() >= group.at_once { slot_holders } else { Vec::new() }
    }

    /// Whether the node still has the slot of its upgrade, or has received one for its rollback.
    fn has_slot(&self, node: &str, state: &RunState) -> bool {
        !has_passed_gates(node, state)
            || self.0.contains(node)
            || state.has_begun(&format!("{node}.back.{}", StepKind::Stop))
    }
}
