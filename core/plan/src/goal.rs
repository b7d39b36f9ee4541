use belay_facts::{Mutant, RollbackMode, mutated};
use belay_steps::Run;
use serde::{Deserialize, Serialize};

use crate::StepKind;

/// What a plan is for. The goal determines the steps.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Goal {
    /// Replaces the K3s version.
    #[default]
    Upgrade,
    /// Takes a verified backup and does not touch K3s.
    Backup,
    /// Restores an earlier state of the server: its data and its version. Also used for a rollback after the commit.
    Restore,
    /// Tests an upgrade and its rollback on a clone.
    Rehearse,
    /// Tests only the rollback on a clone.
    Drill,
    /// Reboots the machine, after a system update if the user wants one. K3s keeps its version.
    Reboot,
}

impl Goal {
    #[expect(clippy::trivially_copy_pass_by_ref, reason = "serde requires this signature")]
    pub(crate) fn is_upgrade(&self) -> bool {
        *self == Self::Upgrade
    }

    /// Whether the run acts on a clone. Such a run always rolls back, and never touches the live K3s.
    #[must_use]
    pub const fn is_on_clone(self) -> bool {
        matches!(self, Self::Rehearse | Self::Drill)
    }

    /// The kinds of all steps on a node for this goal and rollback mode, in order. Optional steps are included only if they are in
    /// `wanted`.
    #[must_use]
    pub fn steps(self, rollback_mode: RollbackMode, wanted: &[StepKind]) -> Vec<StepKind> {
        let run = match self {
            // A node without data of its own is rolled back in the same way as it is upgraded: only its binary is replaced.
            Self::Upgrade | Self::Restore if rollback_mode == RollbackMode::Swap => Run::BinaryOnly,
            Self::Upgrade | Self::Restore if rollback_mode.has_shared_datastore() => Run::Member,
            Self::Upgrade => Run::Upgrade,
            // A rollback that keeps the data is an upgrade to the earlier binary.
            Self::Restore if rollback_mode == RollbackMode::Binary => Run::Upgrade,
            Self::Restore if rollback_mode == RollbackMode::Aside => Run::RestoreAside,
            Self::Restore => Run::Restore,
            Self::Backup => Run::Backup,
            Self::Rehearse => Run::Rehearsal,
            Self::Drill => Run::Drill,
            Self::Reboot => Run::Reboot,
        };
        let mut kinds = run.steps(rollback_mode, wanted);
        if self == Self::Restore && rollback_mode == RollbackMode::Binary && !wanted.contains(&StepKind::Baseline) {
            // The newer K3s may not run at all.
            kinds.retain(|kind| *kind != StepKind::Baseline);
        }
        apply_mutants(&mut kinds);
        kinds
    }
}

/// Swaps two steps in test builds that inject such a bug.
fn apply_mutants(kinds: &mut [StepKind]) {
    use StepKind::{Commit, ProveBackup, SaveRollbackCopy, Soak, Stop, Swap};
    for (mutant, one, other) in [
        (Mutant::SwapBeforeKeep, SaveRollbackCopy, Swap),
        (Mutant::StopBeforeProof, ProveBackup, Stop),
        (Mutant::CommitBeforeSoak, Soak, Commit),
    ] {
        let position_of = |kind| kinds.iter().position(|it| *it == kind);
        if mutated(mutant)
            && let (Some(one), Some(other)) = (position_of(one), position_of(other))
        {
            kinds.swap(one, other);
        }
    }
}
