//! The tasks that remain after a run has ended on all its nodes (ADR 0046).

use belay_plan::{Goal, NodePlan, Plan};
use serde::{Deserialize, Serialize};

use crate::{ClusterEnd, EndState, NodeStates, cluster_end, has_etcd_ahead};

/// A task that follows the end of a run. Each task is safe to repeat.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, derive_more::Display)]
#[serde(rename_all = "kebab-case")]
pub enum ClosingTask {
    #[display("update the channel file")]
    Withdraw,
    #[display("roll back the etcd-only servers")]
    RollBackEtcd,
}

/// A record in the journal of a run's closing tasks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", tag = "ev")]
pub enum ClosingEvent {
    /// Written durably before the run can end. How the run ends determines whether the task is due.
    Intent {
        task: ClosingTask,
    },
    Done {
        task: ClosingTask,
    },
    Failed {
        task: ClosingTask,
        why: String,
    },
}

impl ClosingTask {
    /// Other clusters may start upgrading to the release at any moment, so withdrawing it comes first.
    const ALL: [Self; 2] = [Self::Withdraw, Self::RollBackEtcd];

    /// The tasks that this plan may need, depending on how it ends. `publishes` means that the cluster has a channel file.
    #[must_use]
    pub fn of_plan(plan: &Plan, publishes: bool) -> Vec<Self> {
        let applies = |task: &Self| match task {
            Self::Withdraw => publishes && matches!(plan.goal(), Goal::Upgrade | Goal::Restore),
            Self::RollBackEtcd => plan.goal() == Goal::Upgrade && plan.nodes.iter().any(NodePlan::has_only_etcd),
        };
        Self::ALL.into_iter().filter(applies).collect()
    }

    /// Whether the task must be carried out. A manual rollback counts from its start, because the user has already rejected the
    /// release.
    #[must_use]
    pub fn is_due(self, plan: &Plan, states: &NodeStates) -> bool {
        let is_committed_or_unchanged =
            matches!(cluster_end(states), Some(ClusterEnd::Whole(EndState::Committed | EndState::Unchanged)));
        match self {
            Self::Withdraw => plan.goal() == Goal::Restore || !is_committed_or_unchanged,
            Self::RollBackEtcd => has_etcd_ahead(plan, states),
        }
    }

    /// The tasks that have no outcome yet. Only a user retries a failed task, so those are included only if `with_failed` is set.
    #[must_use]
    pub fn unfinished(events: &[ClosingEvent], with_failed: bool) -> Vec<Self> {
        let is_unfinished = |wanted_task: &Self| {
            let last = events.iter().rev().find_map(|event| match event {
                ClosingEvent::Intent { task } => (task == wanted_task).then_some(true),
                ClosingEvent::Done { task } => (task == wanted_task).then_some(false),
                ClosingEvent::Failed { task, .. } => (task == wanted_task).then_some(with_failed),
            });
            last == Some(true)
        };
        Self::ALL.into_iter().filter(is_unfinished).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::ClosingEvent::{Done, Failed, Intent};
    use super::ClosingTask::{self, RollBackEtcd, Withdraw};

    #[test]
    fn the_last_record_of_a_task_decides() {
        let failed = Failed { task: RollBackEtcd, why: "no API".into() };
        let events = [
            Intent { task: RollBackEtcd },
            Intent { task: Withdraw },
            Done { task: Withdraw },
            failed,
            Intent { task: Withdraw },
        ];
        let after = |records, with_failed| ClosingTask::unfinished(&events[..records], with_failed);
        assert_eq!(after(0, true), []);
        assert_eq!(after(2, false), [Withdraw, RollBackEtcd]);
        assert_eq!(after(3, false), [RollBackEtcd]);
        assert_eq!((after(4, false), after(4, true)), (vec![], vec![RollBackEtcd]));
        assert_eq!(after(5, false), [Withdraw], "a run that needed a human was resumed");
    }
}
