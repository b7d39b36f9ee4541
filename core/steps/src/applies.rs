//! Defines which steps each kind of run includes.

use belay_facts::RollbackMode;

use crate::StepKind;

/// The kinds of runs on a single node. Each kind has its own set of steps.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Run {
    /// Upgrades a server that does not share its datastore with other servers.
    Upgrade,
    /// Replaces the binary of a node whose data is stored elsewhere, such as an agent.
    BinaryOnly,
    /// Replaces the binary of a server that shares its datastore with other servers. There is no rollback copy.
    Member,
    /// A restore runs no health checks before the stop, because the server may be too broken to respond.
    Restore,
    /// A restore that keeps the current data only as files, and therefore cannot be rolled back. It is used when the current data is
    /// unreadable, or when several servers are restored together.
    RestoreAside,
    /// A reboot cannot be rolled back, so it has no watchdog.
    Reboot,
    Backup,
    /// Runs on a clone, which needs neither a backup nor a watchdog. The run never commits: it rolls back after the last step.
    Rehearsal,
    /// Only brings a clone into a state that requires a rollback.
    Drill,
}

/// The conditions under which a plan includes a step.
#[derive(Clone, Copy, Debug)]
pub struct Applies {
    pub runs: &'static [Run],
    /// Whether a plan with this rollback mode includes the step only if the user or the cluster needs it.
    pub is_optional: fn(RollbackMode) -> bool,
    /// Whether the step is missing from plans that earlier versions of Belay stored.
    pub is_added: bool,
}

impl Applies {
    /// A step that no run has among its forward steps.
    pub(crate) const ONLY_IN_ROLLBACK: Self = Self::always(&[]);

    pub(crate) const fn always(runs: &'static [Run]) -> Self {
        Self { runs, is_optional: |_| false, is_added: false }
    }

    pub(crate) const fn if_wanted(runs: &'static [Run]) -> Self {
        Self { runs, is_optional: |_| true, is_added: false }
    }

    /// A step that every new plan for these runs includes, but that older stored plans lack.
    pub(crate) const fn added(runs: &'static [Run]) -> Self {
        Self { is_added: true, ..Self::always(runs) }
    }
}

impl Run {
    pub(crate) const ALL: &[Self] = {
        use Run::*;
        &[Upgrade, BinaryOnly, Member, Restore, RestoreAside, Reboot, Backup, Rehearsal, Drill]
    };

    /// Returns the steps of this run in order. An optional step is included only if it is in `wanted`.
    #[must_use]
    pub fn steps(self, rollback_mode: RollbackMode, wanted: &[StepKind]) -> Vec<StepKind> {
        let mut kinds = StepKind::ALL.to_vec();
        kinds.retain(|kind| {
            let Applies { runs, is_optional, .. } = kind.declaration().applies;
            runs.contains(&self) && (!is_optional(rollback_mode) || wanted.contains(kind))
        });
        if self == Self::Reboot {
            // Place `spare-pods` after the drain: the update determines whether a reboot follows, and the drain may already move
            // CoreDNS.
            kinds.sort_by_key(|&kind| if kind == StepKind::SparePods { (StepKind::Drain, 1) } else { (kind, 0) });
        }
        kinds
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Stored plans are checked against this order whenever they are read.
    #[test]
    fn the_steps_of_stored_plans_keep_their_order() {
        let stored = [
            (
                Run::Upgrade,
                "fence stage images backup prove-backup copy-backup kured storage baseline spare-pods hooks drain arm-guard stop keep swap start gate soak commit",
            ),
            (
                Run::BinaryOnly,
                "fence stage images kured storage baseline hooks drain arm-guard stop swap start gate soak commit",
            ),
            (
                Run::Member,
                "fence stage images backup prove-backup copy-backup kured storage baseline spare-pods hooks drain arm-guard quorum stop swap start gate soak commit",
            ),
            (
                Run::Restore,
                "fence stage backup prove-backup copy-backup rebuild arm-guard stop keep restore start gate soak commit",
            ),
            (
                Run::RestoreAside,
                "fence receive-backup stage backup prove-backup copy-backup rebuild load-rows stop hold exchange-rows restore start gate soak commit",
            ),
            (
                Run::Reboot,
                "fence backup prove-backup copy-backup kured storage baseline hooks update drain spare-pods quorum reboot gate soak commit",
            ),
            (Run::Backup, "fence backup prove-backup boot-backup copy-backup commit"),
            (Run::Rehearsal, "clone fence stage baseline stop keep swap start gate soak stay"),
            (Run::Drill, "clone fence baseline stop keep crash"),
        ];
        for (run, names) in stored {
            let is_stored = |name: &&str| stored.iter().any(|(_, names)| names.split(' ').any(|it| it == *name));
            let steps = run.steps(RollbackMode::Keep, StepKind::ALL).into_iter().map(StepKind::name).filter(is_stored);
            assert_eq!(steps.collect::<Vec<_>>().join(" "), names, "{run:?}");
        }
    }
}
